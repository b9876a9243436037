//! Audit log tests: acknowledged operations are recorded across log rotation and restarts.

use crate::directory;
use quire_bson::doc;
use quire_harness::{Daemon, DaemonLaunch, HANG_TIMEOUT};
use serde_json::{Value, json};
use std::path::Path;
use std::time::{Duration, Instant};

fn read_events(path: &Path) -> Vec<(String, Value)> {
    let text = std::fs::read_to_string(path).expect("an audit log");
    let record = |line: &str| {
        let record: Value = serde_json::from_str(line).expect(line);
        assert!(
            record["ts"]["$date"].is_string() && record["uuid"]["$binary"].is_string(),
            "{line}"
        );
        (record["atype"].as_str().expect(line).to_owned(), record["param"].clone())
    };
    text.lines().map(record).collect()
}

fn create(daemon: &Daemon, collection: &str) {
    daemon.connect().ok("test", doc! { "create": collection });
}

#[test]
fn audit_events_survive_rotation_and_restart() {
    let data = directory();
    let file = data.path().join("audit.json");
    let launch = DaemonLaunch::on(data.path())
        .with(&["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath"])
        .with(&[&file]);
    let daemon = launch.start();
    let created =
        |name: &str| ("createCollection".to_owned(), json!({ "ns": format!("test.{name}") }));
    create(&daemon, "a");
    assert_eq!(read_events(&file), [created("a")]);

    daemon.connect().ok("admin", doc! { "logRotate": "audit" });
    create(&daemon, "b");
    let rotated =
        ("logRotate".to_owned(), json!({ "ns": "admin", "args": { "logRotate": "audit" } }));
    assert_eq!(read_events(&file), [rotated.clone(), created("b")]);
    let names = std::fs::read_dir(data.path()).expect("readable");
    let names =
        names.map(|entry| entry.expect("an entry").file_name().into_string().expect("a name"));
    let old: Vec<String> = names.filter(|name| name.starts_with("audit.json.")).collect();
    assert_eq!(old.len(), 1, "{old:?}");
    assert_eq!(read_events(&data.path().join(&old[0])), [created("a")]);

    assert_eq!(daemon.stop(), Some(0));
    let ended = ("shutdown".to_owned(), json!({}));
    assert_eq!(read_events(&file), [rotated.clone(), created("b"), ended.clone()]);
    let daemon = launch.start();
    daemon.connect().ok("admin", doc! { "logApplicationMessage": "deployed" });
    let said = ("applicationMessage".to_owned(), json!({ "msg": "deployed" }));
    assert_eq!(read_events(&file), [rotated, created("b"), ended, said]);
}

#[test]
fn time_limit_does_not_hide_events_from_a_filter() {
    let data = directory();
    let file = data.path().join("audit.json");
    // The filter takes longer than the time limit.
    let filter = r#"{ atype: "dropCollection", $expr: { $sum: { $map: {
        input: { $range: [0, { $add: [1000000, "$result"] }] }, in: "$$this" } } } }"#;
    let daemon = DaemonLaunch::on(data.path())
        .with(&["--auditDestination", "file", "--auditFormat", "JSON", "--auditFilter", filter])
        .with(&[Path::new("--auditPath"), &file])
        .start();
    let mut client = daemon.connect();

    for limit in 1..40 {
        let name = format!("c{limit}");
        create(&daemon, &name);
        let drop = doc! { "op": "c", "ns": "test.$cmd", "o": { "drop": &name } };
        client.reply("admin", doc! { "applyOps": [drop], "maxTimeMS": limit });

        let exists = client.reply("test", doc! { "listIndexes": &name }).contains_key("cursor");
        let event = ("dropCollection".to_owned(), json!({ "ns": format!("test.{name}") }));
        assert!(exists || read_events(&file).contains(&event), "{name}");
    }
}

#[test]
fn creation_is_audited_despite_a_race_or_a_time_limit() {
    let data = directory();
    let file = data.path().join("audit.json");
    let daemon = DaemonLaunch::on(data.path())
        .with(&["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath"])
        .with(&[&file])
        .start();
    let mut dropper = daemon.connect();
    let mut writer = daemon.connect();

    for round in 0..60 {
        let name = format!("c{round}");
        create(&daemon, &name);
        let write = match round % 3 {
            0 => doc! { "create": &name },
            1 => doc! { "insert": &name, "documents": [{}] },
            _ => doc! { "insert": &name, "documents": [{}], "maxTimeMS": 1 },
        };
        std::thread::scope(|scope| {
            scope.spawn(|| dropper.ok("test", doc! { "drop": &name }));
            std::thread::sleep(Duration::from_micros(round * 20));
            writer.reply("test", write);
        });

        // This write waits for any pending creation.
        writer.ok("test", doc! { "insert": "other", "documents": [{}] });
        let exists = writer.reply("test", doc! { "listIndexes": &name }).contains_key("cursor");
        let event = ("createCollection".to_owned(), json!({ "ns": format!("test.{name}") }));
        let creations = read_events(&file).iter().filter(|logged| **logged == event).count();
        assert_eq!(creations, 1 + usize::from(exists), "{name}");
    }
}

#[test]
fn invalid_audit_settings_fail_startup() {
    let data = directory();
    let path = data.path().join("nonesuch/audit.json");
    let path = path.to_str().expect("a name");
    for (args, says) in [
        (&["--auditDestination", "file", "--auditPath", path][..], "the audit log at"),
        (&["--auditDestination", "console", "--auditFilter", "{ a: }"], "auditLog.filter"),
        (&["--auditDestination", "syslog"], "only a file or standard output"),
        (&["--auditDestination", "file"], "requires auditLog.path"),
        (&["--auditPath", path], "requires auditLog.destination"),
    ] {
        let finished = DaemonLaunch::on(data.path()).with(args).finish();
        assert_eq!(finished.code, Some(2), "{args:?}: {finished:#?}");
        assert!(finished.stderr.contains(says), "{args:?}: {finished:#?}");
    }
}

/// Checks `--redactClientLogData` on slow query log lines, which contain the most client data.
#[test]
fn redact_client_log_data_hides_values() {
    let data = directory();
    let launch = DaemonLaunch::on(data.path()).with(&["--redactClientLogData", "--slowms", "0"]);
    let daemon = launch.start();
    let mut connection = daemon.connect();
    // The space keeps the value from matching a port or a process id in the log.
    connection.ok("test", doc! { "insert": "c", "documents": [{ "card": "4111 1111" }] });
    connection.ok("admin", doc! { "setParameter": 1, "redactClientLogData": false });
    connection.ok("test", doc! { "insert": "c", "documents": [{ "card": "4222" }] });
    let says = |text: &str| daemon.log().lines().iter().any(|line| line.contains(text));
    let deadline = Instant::now() + HANG_TIMEOUT;
    while !says(r#""card":"4222""#) {
        assert!(Instant::now() < deadline, "{}", daemon.log().tail());
        std::thread::sleep(Duration::from_millis(5));
    }
    assert!(says("\"card\":\"###\"") && !says("4111 1111"), "{}", daemon.log().tail());
}
