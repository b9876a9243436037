use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, first_batch};

#[test]
fn build_info_reports_emulated_version() {
    let info = Rig::new().ok("test", doc! {"buildinfo": 1});
    assert_eq!(info.get_str("version").ok(), Some("8.0.4"));
    assert_eq!(info.get_array("versionArray").unwrap().len(), 4);
}

#[test]
fn get_parameter_lists_all_parameters() {
    let rig = Rig::new();
    for target in [Bson::from("*"), Bson::from(doc! {"allParameters": true})] {
        let all = rig.ok("admin", doc! {"getParameter": target});
        assert_eq!(all.get_bool("enableTestCommands").ok(), Some(false));
        assert!(all.contains_key("authenticationMechanisms"));
    }
    let some = rig.ok("admin", doc! {"getParameter": {"setAt": "runtime"}});
    assert!(some.contains_key("quiet") && !some.contains_key("enableTestCommands"));
}

#[test]
fn get_parameter_by_name() {
    let rig = Rig::new();
    let shell = doc! {"getParameter": 1, "featureCompatibilityVersion": 1};
    let expected = doc! {"featureCompatibilityVersion": {"version": "8.0"}, "ok": 1.0};
    assert_eq!(rig.ok("admin", shell), expected);
    let details = doc! {"getParameter": {"showDetails": true}, "ttlMonitorSleepSecs": 1};
    let shown = rig.ok("admin", details);
    assert_eq!(
        shown.get_document("ttlMonitorSleepSecs").unwrap(),
        &doc! {"value": 60, "settableAtRuntime": true, "settableAtStartup": true}
    );
}

#[test]
fn unknown_parameter_error_matches_shell() {
    let refused = Rig::new().rejected("admin", doc! {"getParameter": "foo"});
    assert_eq!(refused, (72, "no option found to get".to_owned()));
}

#[test]
fn type_error_lists_accepted_types() {
    let rig = Rig::new();
    for option in ["showDetails", "allParameters"] {
        let refused = rig.rejected("admin", doc! {"getParameter": {option: "1"}, "quiet": 1});
        let text = format!(
            "BSON field 'getParameter.{option}' is the wrong type 'string', expected types \
             '[bool, long, int, decimal, double]'"
        );
        assert_eq!(refused, (14, text));
    }
}

#[test]
fn server_status_has_monitoring_fields() {
    let rig = Rig::new();
    let status = rig.ok("admin", doc! {"serverStatus": 1});
    for path in ["connections.totalCreated", "opcounters.insert", "network.bytesIn", "mem.resident"]
    {
        let (section, field) = path.split_once('.').unwrap();
        assert!(status.get_document(section).unwrap().contains_key(field), "{path}");
    }
    let engine = status.get_document("storageEngine").unwrap();
    assert_eq!(engine.get_str("name").ok(), Some("inMemory"));
    assert_eq!(engine.get_bool("persistent").ok(), Some(false));
    // A command's counters appear in `serverStatus` even before the command is first run.
    let commands = status.get_document("metrics").unwrap().get_document("commands").unwrap();
    let never = doc! {"failed": 0_i64, "total": 0_i64};
    assert_eq!(commands.get_document("compact").unwrap(), &never);
}

#[test]
fn server_status_sections_can_be_excluded() {
    let rig = Rig::new();
    let status = rig.ok("admin", doc! {"serverStatus": 1, "metrics": 0, "repl": 0});
    assert!(!status.contains_key("metrics") && status.contains_key("opcounters"));
    let status = rig.ok("admin", doc! {"serverStatus": 1, "none": 1, "mem": 1});
    assert!(status.contains_key("mem") && !status.contains_key("opcounters"));
}

#[test]
fn get_cmd_line_opts_requires_admin_database() {
    let rig = Rig::new();
    let shown = rig.ok("admin", doc! {"getCmdLineOpts": 1});
    assert_eq!(shown, doc! {"argv": ["quired"], "parsed": {}, "ok": 1.0});
    let (code, message) = rig.rejected("test", doc! {"getCmdLineOpts": 1});
    assert_eq!(code, 13);
    assert_eq!(message, "getCmdLineOpts may only be run against the admin database.");
}

#[test]
fn connection_status_without_authentication() {
    let rig = Rig::new();
    let status = rig.ok("admin", doc! {"connectionStatus": 1, "showPrivileges": true});
    let info = status.get_document("authInfo").unwrap();
    assert_eq!(info.get_array("authenticatedUserPrivileges").unwrap().len(), 0);
    assert_eq!(rig.rejected("admin", doc! {"connectionStatus": 1, "foo": 1}).0, 40415);
}

#[test]
fn get_log_by_name() {
    let rig = Rig::new();
    let names = rig.ok("admin", doc! {"getLog": "*"});
    assert_eq!(names, doc! {"names": ["global", "startupWarnings"], "ok": 1.0});
    let log = rig.ok("admin", doc! {"getLog": "startupWarnings"});
    assert_eq!(log, doc! {"totalLinesWritten": 0, "log": [], "ok": 1.0});
    let refused = rig.rejected("admin", doc! {"getLog": "nonesuch"});
    assert_eq!(refused, (96, "No log named 'nonesuch'".to_owned()));
    assert_eq!(rig.rejected("admin", doc! {"getLog": 1}).0, 14);
}

#[test]
fn list_commands_includes_commands() {
    let listed = Rig::new().ok("admin", doc! {"listCommands": 1});
    let commands = listed.get_document("commands").unwrap();
    assert!(commands.contains_key("ping") && commands.contains_key("listCommands"));
}

#[test]
fn current_op_stage_lists_operations_and_cursors() {
    let rig = Rig::new();
    rig.ok("test", doc! {"insert": "c", "documents": [{"_id": 1}, {"_id": 2}]});
    rig.ok("test", doc! {"find": "c", "batchSize": 1});
    let list = |options: Document| {
        doc! {
            "aggregate": 1, "pipeline": [{"$currentOp": options}], "cursor": {},
        }
    };
    let types = |options: Document| -> Vec<String> {
        let reply = rig.ok("admin", list(options));
        let batch = reply.get_document("cursor").unwrap().get_array("firstBatch").unwrap();
        let kind = |shown: &Bson| shown.as_document().unwrap().get_str("type").unwrap().to_owned();
        batch.iter().map(kind).collect()
    };
    assert_eq!(types(doc! {}), ["op"]);
    assert_eq!(types(doc! {"idleCursors": true, "allUsers": true}), ["op", "idleCursor"]);
    let shown = doc! {"idleCursors": true, "allUsers": true};
    let shown = first_batch(&rig.ok("admin", list(shown)));
    let cursor = shown[1].get_document("cursor").unwrap();
    assert_eq!(cursor.get_i64("nDocsReturned").unwrap(), 1);
    assert_eq!(cursor.get_i64("nBatchesReturned").unwrap(), 1);
    assert_eq!(cursor.get("createdDate"), cursor.get("lastAccessDate"), "{cursor}");
    assert_eq!(rig.rejected("test", list(doc! {})).0, 73);
    assert_eq!(rig.rejected("admin", list(doc! {"foo": true})).0, 9);
}
