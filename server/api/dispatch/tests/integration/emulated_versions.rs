//! Tests each version-dependent behaviour in the versions before and after its change.

mod arguments;
mod older;

use quire_bson::{Document, doc};
use quire_in_process::{Rig, lsid};

fn before_and_since(versions: [&str; 2], ask: impl Fn(&Rig) -> Document) -> [Document; 2] {
    versions.map(|version| ask(&Rig::primary_as(version)))
}

fn code(reply: &Document) -> i32 {
    reply.get_i32("code").unwrap_or(0)
}

#[test]
fn commands_report_emulated_version() {
    let rig = Rig::primary_as("4.2");
    let info = rig.ok("admin", doc! {"buildInfo": 1});
    assert_eq!(info.get_str("version").unwrap(), "4.2.24");
    assert_eq!(info.get_array("versionArray").unwrap()[1].as_i32(), Some(2));
    let status = rig.ok("admin", doc! {"serverStatus": 1});
    assert_eq!(status.get_str("version").unwrap(), "4.2.24");
    let data = rig.ok("admin", doc! {"find": "system.version"});
    assert_eq!(quire_in_process::first_batch(&data)[0].get_str("version").unwrap(), "4.2");
    let hello = rig.ok("admin", doc! {"isMaster": 1});
    assert_eq!(hello.get_i32("maxWireVersion").unwrap(), 8);
    assert_eq!(hello.get_i32("minWireVersion").unwrap(), 0);
}

#[test]
fn hello_exists_since_4_2() {
    let [before, since] =
        before_and_since(["4.0", "4.2"], |rig| rig.run("admin", doc! {"hello": 1}));
    assert_eq!((code(&before), code(&since)), (59, 0));
    let request = doc! {"isMaster": 1, "helloOk": true};
    let [before, since] = before_and_since(["4.0", "4.2"], |rig| rig.ok("admin", request.clone()));
    assert!(before.get("helloOk").is_none());
    assert!(since.get_bool("helloOk").unwrap());
}

#[test]
fn step_down_closes_connections_before_4_2() {
    let [before, since] = ["4.0", "4.2"].map(|version| {
        let rig = Rig::primary_as(version);
        let reply = rig.try_run("admin", doc! {"replSetStepDown": 600, "force": true});
        (reply.is_some(), rig.host.closings.load(std::sync::atomic::Ordering::Relaxed))
    });
    assert!(!before.0 && before.1 > 0, "{before:?}");
    assert_eq!(since, (true, 0));
}

#[test]
fn lost_leadership_closes_connections_before_4_2() {
    let [before, since] = ["4.0", "4.2"].map(|version| {
        let rig = Rig::primary_as(version);
        // Simulate discovering another leader.
        rig.server.groups().replicated().replica().resign();
        for _ in 0..200 {
            let hello = rig.ok("admin", doc! {"isMaster": 1});
            if hello.get_bool("secondary").unwrap() {
                break;
            }
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        // Shut down to wait for the role change listeners, which run after the new role becomes
        // visible.
        rig.server.groups().replicated().replica().shut_down().unwrap();
        rig.host.closings.load(std::sync::atomic::Ordering::Relaxed)
    });
    assert_eq!((before, since), (1, 0));
}

#[test]
fn topology_version_exists_since_4_4() {
    let [before, since] =
        before_and_since(["4.2", "4.4"], |rig| rig.ok("admin", doc! {"isMaster": 1}));
    assert!(before.get("topologyVersion").is_none());
    assert!(since.get("topologyVersion").is_some());
    let refused = |rig: &Rig| {
        rig.step_down();
        rig.run("test", doc! {"insert": "c", "documents": [{}]})
    };
    let [before, since] = before_and_since(["4.2", "4.4"], refused);
    assert!(before.get("topologyVersion").is_none(), "{before}");
    assert!(since.get("topologyVersion").is_some(), "{since}");
}

fn rejected_write(rig: &Rig) -> Document {
    rig.step_down();
    rig.run("test", doc! {"insert": "c", "documents": [{}], "lsid": lsid(7), "txnNumber": 1_i64})
}

#[test]
fn error_labels_exist_since_4_4() {
    let [before, since] = before_and_since(["4.2", "4.4"], rejected_write);
    assert!(before.get("errorLabels").is_none(), "{before}");
    assert!(since.get("errorLabels").is_some(), "{since}");
}

#[test]
fn no_writes_performed_label_since_6_0() {
    let refused_after_a_write = |rig: &Rig| {
        rig.ok("test", doc! {"insert": "c", "documents": [{}]});
        rejected_write(rig)
    };
    let [before, since] = before_and_since(["5.0", "6.0"], refused_after_a_write);
    assert_eq!(before.get_array("errorLabels").unwrap().len(), 1, "{before}");
    assert_eq!(since.get_array("errorLabels").unwrap().len(), 2, "{since}");
}

#[test]
fn errors_say_primary_since_5_0() {
    let [before, since] = before_and_since(["4.4", "5.0"], rejected_write);
    assert_eq!((code(&before), code(&since)), (10107, 10107));
    assert_eq!(before.get_str("codeName").unwrap(), "NotMaster");
    assert_eq!(since.get_str("codeName").unwrap(), "NotWritablePrimary");
    assert!(before.get_str("errmsg").unwrap().starts_with("not master"), "{before}");
    assert!(since.get_str("errmsg").unwrap().starts_with("not primary"), "{since}");
}

#[test]
fn default_write_concern_is_majority_since_5_0() {
    let default = |rig: &Rig| rig.ok("admin", doc! {"getDefaultRWConcern": 1});
    let [before, since] = before_and_since(["4.4", "5.0"], default);
    let w = |reply: &Document| {
        reply.get_document("defaultWriteConcern").unwrap().get("w").unwrap().clone()
    };
    assert_eq!(w(&before), 1.into());
    assert_eq!(w(&since), "majority".into());
    let [before, since] =
        before_and_since(["4.2", "4.4"], |rig| rig.run("admin", doc! {"getDefaultRWConcern": 1}));
    assert_eq!((code(&before), code(&since)), (59, 0));
}

#[test]
fn indexes_include_namespace_before_4_4() {
    let indexes = |rig: &Rig| {
        rig.ok("test", doc! {"create": "c"});
        quire_in_process::first_batch(&rig.ok("test", doc! {"listIndexes": "c"})).remove(0)
    };
    let [before, since] = before_and_since(["4.2", "4.4"], indexes);
    assert_eq!(before.get_str("ns").unwrap(), "test.c");
    assert!(since.get("ns").is_none());
}

#[test]
fn disk_use_is_default_since_6_0() {
    let default =
        |rig: &Rig| rig.run("admin", doc! {"getParameter": 1, "allowDiskUseByDefault": 1});
    let [before, since] = before_and_since(["5.0", "6.0"], default);
    assert_ne!(code(&before), 0);
    assert!(since.get_bool("allowDiskUseByDefault").unwrap());
}

#[test]
fn dropping_missing_collection_succeeds_since_7_0() {
    let [before, since] =
        before_and_since(["6.0", "7.0"], |rig| rig.run("test", doc! {"drop": "c"}));
    assert_eq!((code(&before), code(&since)), (26, 0));
}

#[test]
fn set_fcv_requires_confirm_since_7_0() {
    let set = |rig: &Rig| {
        let own = rig.server.info().emulated_version.feature_compatibility_version();
        rig.run("admin", doc! {"setFeatureCompatibilityVersion": own})
    };
    let [before, since] = before_and_since(["6.0", "7.0"], set);
    assert_eq!((code(&before), code(&since)), (0, 7_369_100));
}

#[test]
fn merge_and_secondary_out_depend_on_version() {
    let pipeline = |stage: &str| {
        let stages = [doc! {stage: "target"}].to_vec();
        doc! {"aggregate": "c", "pipeline": stages, "cursor": {}}
    };
    let merged = before_and_since(["4.0", "4.2"], |rig| rig.run("db", pipeline("$merge")));
    assert_eq!(merged.map(|reply| code(&reply)), [40324, 0]);
    let [before, since] = before_and_since(["4.4", "5.0"], |rig| {
        rig.step_down();
        rig.run("db", pipeline("$out"))
    });
    assert_eq!((code(&before), code(&since)), (10107, 13435));
}

#[test]
fn new_expressions_require_versions_after_8_0() {
    let ask_both = |versions, expression: Document| {
        before_and_since(versions, |rig| {
            let stages = [doc! {"$documents": [{}]}, doc! {"$project": {"v": expression.clone()}}];
            rig.run("db", doc! {"aggregate": 1, "pipeline": stages.to_vec(), "cursor": {}})
        })
        .map(|reply| code(&reply))
    };
    let ask = |expression| ask_both(["8.0", "8.2"], expression);
    assert_eq!(ask(doc! {"$sigmoid": 0}), [31325, 0]);
    assert_eq!(ask(doc! {"$currentDate": {}}), [31325, 0]);
    assert_eq!(ask_both(["8.2", "8.3"], doc! {"$toArray": "[]"}), [31325, 0]);
    assert_eq!(ask(doc! {"$convert": {"input": 1, "to": "binData"}}), [241, 0]);
    assert_eq!(
        ask(doc! {"$replaceOne": {"input": 1, "find": "a", "replacement": "b"}}),
        [51746, 10_503_904]
    );
}
