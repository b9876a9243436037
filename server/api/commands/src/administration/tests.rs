use quire_bson::{Bson, Document, doc};
use quire_execution::wait::{Either, race};
use quire_in_process::{Rig, answer, block_on, request};
use std::time::Duration;

#[test]
fn set_parameter_returns_old_value() {
    let rig = Rig::new();
    let reply = rig.ok("admin", doc! {"setParameter": 1, "ttlMonitorSleepSecs": 5});
    assert_eq!(reply, doc! {"was": 60, "ok": 1.0});
    assert_eq!(rig.server.parameters().ttl_monitor_sleep(), Duration::from_secs(5));
    let again = rig.ok("admin", doc! {"setParameter": 1, "ttlMonitorSleepSecs": 6.0});
    assert_eq!(again.get("was"), Some(&Bson::Int32(5)));
}

#[test]
fn invalid_set_parameter_changes_nothing() {
    let rig = Rig::new();
    let cases = [
        (
            doc! {"quiet": true, "foo": 1},
            72,
            "attempted to set unrecognized parameter [foo], use help:true to see options ",
        ),
        (doc! {}, 72, "no option found to set, use help:true to see options "),
        (
            doc! {"enableTestCommands": 1},
            20,
            "not allowed to change [enableTestCommands] at runtime",
        ),
        (
            doc! {"cursorTimeoutMillis": 0},
            2,
            "Invalid value for parameter cursorTimeoutMillis: 0 is not greater than or equal to 1",
        ),
        (
            doc! {"logComponentVerbosity": {"storage": {"nonesuch": 1}}},
            2,
            "Invalid component name specified: storage.nonesuch",
        ),
    ];
    for (settings, code, message) in cases {
        let mut command = doc! {"setParameter": 1};
        command.extend(settings);
        assert_eq!(rig.rejected("admin", command), (code, message.to_owned()));
    }
    assert!(!rig.server.parameters().quiet());
}

#[test]
fn component_verbosity_is_merged() {
    let rig = Rig::new();
    let set = doc! {"setParameter": 1, "logComponentVerbosity": {"storage": {"journal": 2}}};
    rig.ok("admin", set);
    let all = rig.ok("admin", doc! {"getParameter": 1, "logComponentVerbosity": 1});
    let tree = all.get_document("logComponentVerbosity").unwrap();
    let storage = tree.get_document("storage").unwrap();
    assert_eq!(storage.get_document("journal").unwrap(), &doc! {"verbosity": 2});
    assert_eq!(storage.get_document("recovery").unwrap(), &doc! {"verbosity": -1});
    assert!(tree.contains_key("network"));
}

#[test]
fn shutdown_is_passed_to_host() {
    let rig = Rig::new();
    rig.ok("admin", doc! {"shutdown": 1, "force": true, "timeoutSecs": 1});
    let shutdown = rig.host.shutdown.lock().expect("a request");
    assert!(shutdown.force && shutdown.timeout == Duration::from_secs(1));
    assert_eq!(rig.rejected("test", doc! {"shutdown": 1}).0, 13);
    assert_eq!(rig.rejected("admin", doc! {"shutdown": 1, "force": 1}).0, 14);
}

#[test]
fn fsync_lock_blocks_writes_until_unlock() {
    let rig = Rig::new();
    let locked = rig.ok("admin", doc! {"fsync": 1, "lock": true});
    assert_eq!(locked.get_i64("lockCount").unwrap(), 1);
    assert!(rig.ok("admin", doc! {"currentOp": 1}).get_bool("fsyncLock").unwrap());
    let insert = request("test", doc! {"insert": "c", "documents": [{"_id": 1}]}, &[]);
    let other = rig.connect();
    let mut waiting = Box::pin(quire_dispatch::run(&other.server, &other.client, &insert));
    let timer = quire_request::host::Host::sleep(rig.host.as_ref(), Duration::from_millis(30));
    assert!(matches!(block_on(race(waiting.as_mut(), timer)), Either::Second(())));
    assert!(rig.stored("test", "c").is_empty());
    rig.ok("admin", doc! {"fsyncUnlock": 1});
    let reply = answer(block_on(waiting)).body.as_raw().to_document();
    assert_eq!(reply.get_i32("n").unwrap(), 1, "{reply}");
    let refused = rig.rejected("admin", doc! {"fsyncUnlock": 1});
    assert_eq!(refused, (20, "fsyncUnlock called when not locked".to_owned()));
    let flushed = doc! {"numFiles": 1, "ok": 1.0};
    assert_eq!(rig.ok("admin", doc! {"fsync": 1, "lock": 0, "unheard": 1}), flushed);
}

#[test]
fn blocked_operation_is_listed_and_killable() {
    let rig = Rig::new();
    rig.ok("admin", doc! {"fsync": 1, "lock": true});
    let insert = doc! {"insert": "c", "documents": [{"_id": 1}], "comment": "stuck"};
    let insert = request("test", insert, &[]);
    let other = rig.connect();
    let mut waiting = Box::pin(quire_dispatch::run(&other.server, &other.client, &insert));
    let timer = quire_request::host::Host::sleep(rig.host.as_ref(), Duration::from_millis(5));
    block_on(race(waiting.as_mut(), timer));
    let shown = rig.ok("admin", doc! {"currentOp": 1, "ns": "test.c", "$all": true});
    let operations = shown.get_array("inprog").unwrap();
    assert_eq!(operations.len(), 1, "{shown}");
    let operation = operations[0].as_document().unwrap();
    assert_eq!(operation.get_str("op").unwrap(), "insert");
    let command: &Document = operation.get_document("command").unwrap();
    assert_eq!(command.get_str("comment").unwrap(), "stuck");
    let id = operation.get_i32("opid").unwrap();
    let reply = rig.ok("admin", doc! {"killOp": 1, "op": id});
    assert_eq!(reply.get_str("info").unwrap(), "attempting to kill op");
    let reply = answer(block_on(waiting)).body.as_raw().to_document();
    assert_eq!(reply.get_i32("code").unwrap(), 11601, "{reply}");
    rig.ok("admin", doc! {"fsyncUnlock": 1});
    assert!(rig.stored("test", "c").is_empty());
}

#[test]
fn kill_op_requires_numeric_id() {
    let rig = Rig::new();
    for (command, code) in [
        (doc! {"killOp": 1}, 4),
        (doc! {"killOp": 1, "op": "x"}, 14),
        (doc! {"killOp": 1, "op": 1_i64 << 40}, 26823),
    ] {
        assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
    }
    rig.ok("admin", doc! {"killOp": 1, "op": 999_999});
}

#[test]
fn profiling_level_2_records_all_operations() {
    let rig = Rig::new();
    let reply = rig.ok("test", doc! {"profile": 2});
    assert_eq!(reply, doc! {"was": 0, "slowms": 100, "sampleRate": 1.0, "ok": 1.0});
    rig.ok("test", doc! {"insert": "c", "documents": [{"_id": 1}], "comment": "mine"});
    rig.ok("other", doc! {"insert": "c", "documents": [{"_id": 1}]});
    rig.ok("test", doc! {"profile": 0});
    rig.ok("test", doc! {"insert": "c", "documents": [{"_id": 2}]});
    let records = rig.stored("test", "system.profile");
    let inserts: Vec<&Document> =
        records.iter().filter(|record| record.get_str("op").ok() == Some("insert")).collect();
    assert_eq!(inserts.len(), 1, "{records:?}");
    let record = inserts[0];
    assert_eq!(record.get_str("ns").unwrap(), "test.c");
    assert_eq!(record.get_i64("ninserted").unwrap(), 1);
    assert_eq!(record.get_document("command").unwrap().get_str("comment").unwrap(), "mine");
    assert!(rig.stored("other", "system.profile").is_empty());
    let refused = rig.rejected("test", doc! {"insert": "system.profile", "documents": [{}]});
    assert_eq!(refused.0, 73);
}

#[test]
fn profiler_filter_selects_operations() {
    let rig = Rig::new();
    rig.ok("test", doc! {"profile": 1, "filter": {"ns": "test.wanted"}});
    rig.ok("test", doc! {"insert": "other", "documents": [{"_id": 1}]});
    rig.ok("test", doc! {"insert": "wanted", "documents": [{"_id": 1}]});
    let settings = rig.ok("test", doc! {"profile": -1});
    assert_eq!(settings.get_i32("was").unwrap(), 1);
    assert_eq!(settings.get_document("filter").unwrap(), &doc! {"ns": "test.wanted"});
    rig.ok("test", doc! {"profile": 0, "filter": "unset"});
    assert!(!rig.ok("test", doc! {"profile": -1}).contains_key("filter"));
    let records = rig.stored("test", "system.profile");
    assert_eq!(records.len(), 1, "{records:?}");
}

#[test]
fn profiling_level_1_records_only_slow_operations() {
    let rig = Rig::new();
    rig.ok("test", doc! {"profile": 1, "slowms": 60_000, "sampleRate": 0.5});
    rig.ok("test", doc! {"insert": "c", "documents": [{"_id": 1}]});
    assert!(rig.stored("test", "system.profile").is_empty());
    let settings = rig.ok("test", doc! {"profile": -1});
    assert_eq!(settings.get_i32("slowms").unwrap(), 60_000);
    assert_eq!(settings.get_f64("sampleRate").unwrap(), 0.5);
    assert_eq!(rig.rejected("test", doc! {"profile": 1, "sampleRate": 2}).0, 2);
    assert_eq!(rig.rejected("test", doc! {"profile": "on"}).0, 14);
}

#[test]
fn top_counts_operations_by_type() {
    let rig = Rig::new();
    rig.ok("test", doc! {"insert": "c", "documents": [{"_id": 1}]});
    rig.ok("test", doc! {"insert": "c", "documents": [{"_id": 2}]});
    let top = rig.ok("admin", doc! {"top": 1, "unheard": true});
    let totals = top.get_document("totals").unwrap();
    let usage = totals.get_document("test.c").unwrap();
    for (field, count) in [("total", 2), ("insert", 2), ("writeLock", 2), ("queries", 0)] {
        assert_eq!(usage.get_document(field).unwrap().get_i64("count").unwrap(), count, "{field}");
    }
}

#[test]
fn standalone_rejects_replica_set_commands() {
    let rig = Rig::new();
    for name in ["replSetGetStatus", "replSetGetConfig", "replSetStepDown", "replSetFreeze"] {
        let refused = rig.rejected("admin", doc! {name: 1});
        assert_eq!(refused, (76, "not running with --replSet".to_owned()), "{name}");
    }
    assert_eq!(rig.rejected("admin", doc! {"replSetInitiate": {}}).0, 76);
    assert_eq!(rig.rejected("admin", doc! {"getDefaultRWConcern": 1}).0, 51300);
}

#[test]
fn disabled_search_fails_with_atlas_error() {
    let rig = Rig::new();
    rig.ok("admin", doc! {"setParameter": 1, "quireSearchEnabled": false});
    for command in [
        doc! {"createSearchIndexes": "c", "indexes": []},
        doc! {"aggregate": "c", "pipeline": [{"$listSearchIndexes": {}}], "cursor": {}},
        doc! {"aggregate": "c", "pipeline": [{"$vectorSearch": {}}], "cursor": {}},
    ] {
        let (code, message) = rig.rejected("test", command);
        assert!(code == 31082 && message.contains("Atlas"), "{code} {message}");
    }
    for (command, code) in [
        (doc! {"createSearchIndexes": "c"}, 40414),
        (doc! {"createSearchIndexes": "c", "indexes": [1]}, 14),
        (doc! {"createSearchIndexes": "c", "indexes": [{"name": "a"}]}, 40414),
        (doc! {"dropSearchIndex": "c", "name": 1}, 14),
        (doc! {"listSearchIndexes": "c", "nonesuch": 1}, 40415),
        (doc! {"updateSearchIndex": "c", "name": "a"}, 40414),
    ] {
        assert_eq!(rig.rejected("test", command.clone()).0, code, "{command}");
    }
}

#[test]
fn log_rotate_accepts_name_or_number() {
    let rig = Rig::new();
    rig.ok("admin", doc! {"logRotate": 1});
    rig.ok("admin", doc! {"logRotate": "server"});
    assert_eq!(rig.rejected("admin", doc! {"logRotate": "nonesuch"}).0, 4);
}

#[test]
fn set_fcv_accepts_only_confirmed_current_version() {
    let name = "setFeatureCompatibilityVersion";
    let rig = Rig::new();
    let table = [
        (doc! { name: "8.0" }, 7_369_100),
        (doc! { name: "7.0", "confirm": true }, 20),
        (doc! { name: "6.0", "confirm": true }, 4_926_900),
        (doc! { name: 8, "confirm": true }, 14),
        (doc! { name: "8.0", "confirm": true, "force": true }, 40_415),
    ];
    for (command, code) in table {
        assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
    }
    rig.ok("admin", doc! { name: "8.0", "confirm": true });
    let secondary = Rig::secondary();
    assert_eq!(secondary.rejected("admin", doc! { name: "8.0", "confirm": true }).0, 10_107);
}
