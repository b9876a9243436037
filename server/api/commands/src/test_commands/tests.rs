use quire_bson::{ObjectId, doc};
use quire_in_process::Rig;
use quire_request::command::Audience;
use std::time::{Duration, Instant};

#[test]
fn test_commands_are_disabled_by_default() {
    let rig = Rig::new();
    let all = rig.server.commands().all().into_iter();
    for command in all.filter(|command| command.audience == Audience::Tests) {
        let name = command.name;
        let refused = rig.rejected("admin", doc! { name: 1 });
        assert_eq!(refused, (59, format!("no such command: '{name}'")));
    }
    let listed = rig.ok("admin", doc! { "listCommands": 1 });
    assert!(!listed.get_document("commands").unwrap().contains_key("testVersion2"));
    rig.server.parameters().set("enableTestCommands", true.into());
    let listed = rig.ok("admin", doc! { "listCommands": 1 });
    let shown = listed.get_document("commands").unwrap().get_document("testVersion2").unwrap();
    assert_eq!(shown.get_array("apiVersions").unwrap(), &vec!["2".into()]);
}

fn rig() -> Rig {
    let rig = Rig::new();
    rig.server.parameters().set("enableTestCommands", true.into());
    rig
}

#[test]
fn sleep_waits_for_duration() {
    let began = Instant::now();
    rig().ok("admin", doc! { "sleep": 1, "millis": 30, "lock": "none" });
    assert!(began.elapsed() >= Duration::from_millis(30));
}

#[test]
fn sleep_rejects_invalid_options() {
    let table = [
        (doc! { "sleep": 1, "secs": 1, "seconds": 1 }, 51_153),
        (doc! { "sleep": 1, "millis": 1, "w": true, "lock": "w" }, 34_346),
        (doc! { "sleep": 1, "millis": 1, "lock": "x" }, 34_347),
        (doc! { "sleep": 1, "millis": -1 }, 2),
        (doc! { "sleep": 1, "hours": 1 }, 40_415),
    ];
    for (command, code) in table {
        assert_eq!(rig().rejected("admin", command.clone()).0, code, "{command}");
    }
}

#[test]
fn sleep_timeout_unblocks_writes() {
    let rig = rig();
    let asleep = doc! { "sleep": 1, "secs": 60, "w": true, "maxTimeMS": 20 };
    assert_eq!(rig.rejected("admin", asleep).0, 50);
    assert_eq!(rig.server.groups().replicated().sequencer.fsync_lock_count(), 0);
    rig.ok("db", doc! { "insert": "c", "documents": [{}] });
}

#[test]
fn captrunc_removes_newest_documents() {
    let rig = rig();
    rig.ok("db", doc! { "create": "c", "capped": true, "size": 4096 });
    let documents: Vec<_> = (0..6).map(|n| doc! { "_id": n }).collect();
    rig.ok("db", doc! { "insert": "c", "documents": documents });
    rig.ok("db", doc! { "captrunc": "c", "n": 2 });
    assert_eq!(rig.stored("db", "c").len(), 4);
    rig.ok("db", doc! { "captrunc": "c", "n": 1, "inc": true });
    assert_eq!(rig.stored("db", "c"), vec![doc! { "_id": 0 }, doc! { "_id": 1 }]);
    assert_eq!(rig.rejected("db", doc! { "captrunc": "c", "n": 2 }).0, 20);
    assert_eq!(rig.rejected("db", doc! { "captrunc": "none", "n": 0 }).0, 26);
}

#[test]
fn godinsert_bypasses_validator() {
    let rig = rig();
    rig.ok("db", doc! { "create": "c", "validator": { "a": 1 } });
    rig.ok("db", doc! { "godinsert": "c", "obj": { "_id": 1 } });
    assert_eq!(rig.stored("db", "c"), vec![doc! { "_id": 1 }]);
    assert_eq!(rig.rejected("db", doc! { "godinsert": "c", "obj": { "_id": 1 } }).0, 11_000);
}

#[test]
fn minor_test_commands_respond() {
    let rig = rig();
    let id = ObjectId::from_bytes([7; 12]);
    let reply = rig.ok("db", doc! { "driverOIDTest": id });
    assert_eq!(reply, doc! { "oid": id, "str": "070707070707070707070707", "ok": 1.0 });
    assert_eq!(rig.rejected("db", doc! { "driverOIDTest": 1 }), (2, "not oid".to_owned()));
    assert!(rig.ok("admin", doc! { "_isSelf": 1 }).get_object_id("id").is_ok());
    rig.ok("admin", doc! { "clearLog": "global" });
    assert_eq!(rig.rejected("admin", doc! { "clearLog": "startupWarnings" }).0, 72);
    let sample = rig.ok("admin", doc! { "getDiagnosticData": 1 });
    let status = sample.get_document("data").unwrap().get_document("serverStatus").unwrap();
    assert!(status.contains_key("connections"));
}
