//! Health, readiness, console and metrics of replica set members on the admin port.

use quire_bson::doc;
use quire_harness::{TestReplicaSet, get};

#[test]
fn admin_pages_reflect_member_state() {
    let set = TestReplicaSet::uninitiated(3, &["--httpPort", "0"]);
    for number in 0..3 {
        let admin = set.admin_address(number);
        assert_eq!(get(admin, "GET", "/healthz").status, 200);
        let ready = get(admin, "GET", "/readyz");
        assert_eq!(ready.status, 503);
        assert!(ready.body.contains("STARTUP"), "{}", ready.body);
        let page = get(admin, "GET", "/");
        assert_eq!(page.status, 200);
        assert!(page.head.contains("text/html"), "{}", page.head);
        set.connect(number).ok("admin", doc! { "quireMetricsHistory": 1 });
    }

    let hosts = set.hosts();
    set.initiate(|_| ());
    let primary = set.wait_until_healthy();
    set.wait_until_quiescent();
    for number in 0..3 {
        let admin = set.admin_address(number);
        for path in ["/healthz", "/readyz"] {
            assert_eq!(get(admin, "GET", path).status, 200, "{path}");
        }
        let is_primary = i64::from(number == primary);
        assert_eq!(set.metric(number, "quire_replica_set_is_primary"), is_primary);
        assert_eq!(set.metric(number, "quire_replica_set_is_writable"), is_primary);
        assert_eq!(set.metric(number, "quire_replica_set_state"), 2 - is_primary);
        let metrics = get(admin, "GET", "/metrics").body;
        for host in &hosts {
            let up = format!("quire_replica_set_member_up{{member=\"{host}\"}} 1");
            assert!(metrics.contains(&up), "{metrics}");
            let lag = format!("quire_replica_set_member_lag_seconds{{member=\"{host}\"}} ");
            assert!(metrics.contains(&lag), "{metrics}");
        }
        // A new replica set has a short oplog window.
        let window = set.metric(number, "quire_oplog_window_seconds");
        assert!((0..3_600).contains(&window), "{window}");
    }
    let last = set.metric(primary, "quire_log_last_index");
    for host in &hosts {
        for position in ["durable", "applied"] {
            let name = format!("quire_replica_set_member_{position}_index{{member=\"{host}\"}}");
            let shown = set.metric(primary, &name);
            assert!(shown > 0 && shown >= last - 1, "{name} {shown}, and the log ends at {last}");
        }
    }
}
