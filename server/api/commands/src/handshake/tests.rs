//! Tests of `hello` argument validation and streaming monitoring.

use quire_bson::{Bson, doc};
use quire_execution::wait::{Either, race};
use quire_in_process::{Rig, answer, block_on, flagged_request};
use quire_protocol::MessageFlags;
use std::pin::pin;

#[test]
fn streaming_hello_reports_each_change_once() {
    let rig = Rig::primary();
    let hello = rig.ok("admin", doc! {"hello": 1});
    let version = hello.get_document("topologyVersion").unwrap().clone();
    let request = flagged_request(
        "admin",
        doc! {"hello": 1, "topologyVersion": version, "maxAwaitTimeMS": 1_000_000},
        &[],
        MessageFlags::EXHAUST_ALLOWED,
    );
    rig.server.topology().change();
    let first = rig.respond(&request);
    assert!(first.more, "the stream continues");
    let mut next = pin!(quire_dispatch::run(&rig.server, &rig.client, &request));
    let waited = block_on(race(&mut next, std::future::ready(())));
    assert!(matches!(waited, Either::Second(())), "the stream waits while nothing changes");
    rig.server.topology().change();
    assert!(answer(block_on(next)).more);
}

#[test]
fn invalid_hello_arguments_are_rejected() {
    let rig = Rig::new();
    for (name, value, code) in [
        ("saslSupportedMechs", Bson::from(doc! {"user": "u", "db": "admin"}), 0),
        ("saslSupportedMechs", "admin.u".into(), 0),
        ("saslSupportedMechs", "u".into(), 2),
        ("saslSupportedMechs", doc! {"user": "u"}.into(), 2),
        ("saslSupportedMechs", 1.into(), 2),
        ("compression", vec![Bson::from(1)].into(), 14),
        ("hostInfo", 1.into(), 14),
        ("loadBalanced", "yes".into(), 14),
        ("maxAwaitTimeMS", "1".into(), 14),
        ("maxAwaitTimeMS", (-1).into(), 2),
        ("maxAwaitTimeMS", 1.into(), 31368),
        ("unheard", 1.into(), 0),
    ] {
        let reply = rig.run("admin", doc! {"hello": 1, name: value.clone()});
        assert_eq!(reply.get_i32("code").unwrap_or(0), code, "{name}: {value}");
    }
}
