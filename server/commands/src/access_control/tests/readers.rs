//! Tests for access control on the HTTP status page.

use super::guarded;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::doc;
use quire_rig::Rig;
use quire_security::access::admit_reader;

#[test]
fn status_page_requires_server_status_privilege() {
    let (rig, root) = guarded();
    for (user, roles) in [("collector", vec!["clusterMonitor"]), ("reader", vec![])] {
        root.ok("admin", doc! {"createUser": user, "pwd": "p:q", "roles": roles});
    }
    let admits =
        |rig: &Rig, said: Option<&str>| admit_reader(rig.server.security(), None, said).is_ok();
    for (shown, expected) in [
        ("collector:p:q", true),
        ("collector:p", false),
        ("reader:p:q", false),
        ("nobody:p:q", false),
        ("collector", false),
    ] {
        let said = format!("Basic {}", STANDARD.encode(shown));
        assert_eq!(admits(&rig, Some(&said)), expected, "{shown}");
    }
    for said in [None, Some(""), Some("Basic"), Some("Basic ?"), Some("Bearer YTpi")] {
        assert!(!admits(&rig, said), "{said:?}");
        assert!(admits(&Rig::new(), said), "no credentials are needed without access control");
    }
}
