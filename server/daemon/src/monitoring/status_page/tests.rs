use super::*;
use quire_bson::Timestamp;
use quire_replset::{HostPort, MemberState, OpTime};
use std::time::Instant;

fn page<'a>(address: &'a str, set: Option<&'a ReplicaSetStats>) -> StatusPage<'a> {
    StatusPage {
        address,
        version: "8.0.4",
        uptime: Duration::from_secs(93_784),
        connections: 7,
        operations: 2,
        not_ready_reason: None,
        data_bytes: 5 << 20,
        disk: Some(DiskSpace { free: 3 << 30, total: 8 << 30 }),
        samples: &[],
        oplog: None,
        set,
    }
}

fn member(host: &str, state: MemberState, time: u32) -> MemberStats {
    MemberStats {
        host: HostPort::new(host, 27017),
        is_self: false,
        is_up: state != MemberState::Down,
        state,
        op_time: OpTime { ts: Timestamp { time, increment: 1 }, t: 3 },
        durable: None,
        applied: None,
    }
}

fn set(members: Vec<MemberStats>) -> ReplicaSetStats {
    ReplicaSetStats {
        name: "a & b".to_owned(),
        state: MemberState::Secondary,
        is_writable: false,
        term: 3,
        last: 12,
        committed: 11,
        members,
    }
}

fn assert_contains(page: &StatusPage<'_>, expected: &[&str]) {
    let text = page.to_string();
    for expected in expected {
        assert!(text.contains(expected), "{expected:?} is not in\n{text}");
    }
}

#[test]
fn standalone_page_shows_server_status() {
    let shown = page("host:27017", None);
    assert_contains(
        &shown,
        &[
            "<h1>host:27017</h1>",
            "8.0.4",
            "standalone",
            "1 d 02:03:04",
            "<td>7</td>",
            "<td>yes</td>",
            "<td>5.0 MB</td>",
            "<td>3.0 GB free of 8.0 GB</td>",
        ],
    );
    assert!(!shown.to_string().contains("Member"));
}

#[test]
fn member_page_shows_replica_set() {
    let mut own = member("one", MemberState::Secondary, 1_700_000_000);
    own.is_self = true;
    let others =
        [member("two", MemberState::Primary, 1_700_000_001), member("three", MemberState::Down, 0)];
    let stats = set([vec![own], others.to_vec()].concat());
    let mut shown = page("one:27017", Some(&stats));
    shown.not_ready_reason = Some("it <rests>");
    assert_contains(
        &shown,
        &[
            "<td>a &amp; b</td>",
            "<td>no: it &lt;rests&gt;</td>",
            "<td>last 12, committed 11</td>",
            "<tr><td>one:27017 (self)</td><td>SECONDARY</td><td>1 \
             s</td><td>2023-11-14T22:13:20.000+00:00<",
            "<tr><td>two:27017</td><td>PRIMARY</td><td>0 s</td><td>2023-11-14T22:13:21.000+00:00</td></tr>",
            "<tr><td>three:27017</td><td>not reachable</td><td>unknown</td><td>unknown</td></tr>",
        ],
    );
}

#[test]
fn external_text_is_escaped() {
    let stats = set(vec![member("<b>'\"&", MemberState::Primary, 1)]);
    let text = page("<script>", Some(&stats)).to_string();
    assert!(!text.contains("<script>") && !text.contains("<b>"), "{text}");
    assert!(text.contains("&lt;b&gt;&#39;&quot;&amp;:27017"), "{text}");
}

#[test]
fn page_reports_missing_configuration() {
    assert_contains(&page("one:27017", Some(&set(Vec::new()))), &["no configuration yet"]);
}

#[test]
fn recent_samples_are_plotted_inline() {
    let began = Instant::now();
    let sample = |seconds: u64, operations: u64| ServerSample {
        at: began + Duration::from_secs(seconds),
        operations,
        slow: 3,
        resident_bytes: 3 << 20,
        lag_seconds: None,
    };
    let samples = [sample(0, 10), sample(5, 30), sample(10, 40)];
    let mut shown = page("one:27017", None);
    shown.samples = &samples;
    assert_contains(
        &shown,
        &[
            "<td>2.0 per second, 40 total</td>",
            "Operations per second: <b>2.0</b>, peak 4.0<",
            "<polyline points=\"0.0,1.0 260.0,24.0 \"/>",
            "Memory: <b>3.0 MB</b>",
        ],
    );
    let text = shown.to_string();
    assert!(
        !text.contains("Maximum replication lag")
            && !text.contains("src=")
            && !text.contains("http:"),
        "{text}"
    );
}
