//! Rate limits on requests.

use quire_bson::{Document, doc};
use quire_in_process::Rig;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const REMOTE_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

fn rig(settings: Document) -> Rig {
    let rig = Rig::new();
    let remote = SocketAddr::new(REMOTE_IP, 40_000);
    let mut command = doc! { "setParameter": 1 };
    command.extend(settings);
    rig.ok("admin", command);
    rig.connect_from(Some(remote))
}

fn three_per_second() -> Document {
    doc! {
        "ingressRequestAdmissionRatePerSec": 3,
        "ingressRequestAdmissionBurstCapacitySecs": 1.0,
        "ingressRequestRateLimiterEnabled": true,
    }
}

#[test]
fn excess_requests_are_rejected_before_execution() {
    let rig = rig(three_per_second());
    let insert = || rig.run("db", doc! { "insert": "c", "documents": [{}] });
    let refused = (0..10).map(|_| insert()).find(|reply| reply.contains_key("code")).unwrap();
    let labels: Vec<_> = refused.get_array("errorLabels").unwrap().iter().collect();
    assert_eq!(refused.get_i32("code").unwrap(), 462);
    assert_eq!(refused.get_str("codeName").unwrap(), "IngressRequestRateLimitExceeded");
    assert_eq!(labels, [&"SystemOverloadedError".into(), &"RetryableError".into()]);
    assert_eq!(rig.stored("db", "c").len(), 3);
}

#[test]
fn hello_and_unix_socket_bypass_request_limit() {
    let rig = rig(three_per_second());
    for _ in 0..20 {
        rig.ok("admin", doc! { "hello": 1 });
    }
    let rig = rig.connect();
    for _ in 0..20 {
        rig.ok("admin", doc! { "ping": 1 });
    }
    let status = rig.ok("admin", doc! { "serverStatus": 1 });
    let network = status.get_document("network").unwrap();
    let stats = network.get_document("ingressRequestRateLimiter").unwrap();
    assert_eq!(stats.get_i64("rejectedAdmissions").unwrap(), 0);
    assert!(stats.get_i64("exemptedAdmissions").unwrap() >= 40, "{stats}");
}

#[test]
fn commit_and_abort_bypass_request_limit() {
    let rig = rig(three_per_second());
    for name in ["commitTransaction", "abortTransaction"].repeat(10) {
        assert_eq!(
            rig.rejected("admin", doc! { name: 1 }).0,
            125,
            "expected a transaction error, not an overload error"
        );
    }
}

#[test]
fn exempt_addresses_bypass_request_limit() {
    let mut settings = three_per_second();
    settings.insert("ingressRequestRateLimiterExemptions", doc! { "ranges": ["192.0.2.0/24"] });
    let rig = rig(settings);
    for _ in 0..20 {
        rig.ok("admin", doc! { "ping": 1 });
    }
}
