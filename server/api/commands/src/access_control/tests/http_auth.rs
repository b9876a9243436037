//! Tests for access control on the HTTP metrics endpoint.

use super::secured;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::doc;
use quire_in_process::{Rig, block_on};
use quire_security::access_control::authorize_http_request;

#[test]
fn metrics_require_server_status_privilege() {
    let (rig, root) = secured();
    for (user, roles) in [("collector", vec!["clusterMonitor"]), ("reader", vec![])] {
        root.ok("admin", doc! {"createUser": user, "pwd": "p:q", "roles": roles});
    }
    let admits = |rig: &Rig, header: Option<&str>| {
        block_on(authorize_http_request(rig.server.security(), None, header)).unwrap()
    };
    for (credentials, expected) in [
        ("collector:p:q", true),
        ("collector:p", false),
        ("reader:p:q", false),
        ("nobody:p:q", false),
        ("collector", false),
    ] {
        let header = format!("Basic {}", STANDARD.encode(credentials));
        assert_eq!(admits(&rig, Some(&header)), expected, "{credentials}");
    }
    for header in [None, Some(""), Some("Basic"), Some("Basic ?"), Some("Bearer YTpi")] {
        assert!(!admits(&rig, header), "{header:?}");
        assert!(admits(&Rig::new(), header), "no credentials are needed without access control");
    }
}
