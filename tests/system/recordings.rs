//! Tests of `--record` and of `quired replay`, `quired lint` and `quired matrix`.

use crate::{FreshServer, directory};
use quire_bson::{Document, ObjectId, doc};
use quire_harness::{Connection, DaemonLaunch, FinishedProcess, TestLogin};
use quire_protocol::MessageFlags;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const TEST_COMMANDS: [&str; 2] = ["--setParameter", "enableTestCommands=1"];

fn newer() -> Document {
    doc! { "aggregate": "orders", "pipeline": [{ "$project": { "s": { "$sigmoid": "$sheets" } } }], "cursor": {} }
}

/// Runs a driver-like workload: sessions, client and server ObjectIds, cursors, retryable and
/// unacknowledged writes.
fn run_shop_workload(client: &mut Connection) {
    let session = client.ok("admin", doc! { "startSession": 1 });
    let lsid = doc! { "id": session.get_document("id").expect("one").get("id").expect("a UUID") };
    let documents: Vec<Document> =
        (0..5).map(|sheets| doc! { "_id": ObjectId::new(), "sheets": sheets }).collect();
    let insert =
        doc! { "insert": "orders", "documents": documents, "lsid": lsid, "txnNumber": 1_i64 };
    client.ok("shop", insert);
    let upsert =
        doc! { "q": { "item": "ink" }, "u": { "$currentDate": { "at": true } }, "upsert": true };
    let made = client.ok("shop", doc! { "update": "orders", "updates": [upsert] });
    let made = made.get_array("upserted").expect("one")[0].as_document().expect("it").clone();
    let id = made.get_object_id("_id").expect("made by the server");
    let found = client.documents("shop", doc! { "find": "orders", "filter": { "_id": id } });
    assert_eq!(found.len(), 1);
    let sorted = doc! { "find": "orders", "sort": { "sheets": 1 }, "batchSize": 2 };
    assert_eq!(client.documents("shop", sorted).len(), 6);
    let delete = doc! { "delete": "orders", "deletes": [{ "q": { "sheets": 4 }, "limit": 1 }] };
    client.send("shop", delete, MessageFlags::MORE_TO_COME, None).expect("taken");
    let count = client.ok("shop", doc! { "count": "orders" });
    assert_eq!(count.get_i32("n").ok(), Some(5));
}

fn recordings(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("readable");
    entries.map(|entry| entry.expect("readable").path()).collect()
}

fn record(commands: &[Document]) -> TempDir {
    let kept = directory();
    let path = kept.path().to_str().expect("UTF-8");
    let fresh = FreshServer::with(&[&TEST_COMMANDS[..], &["--record", path]].concat());
    let mut client = fresh.daemon.connect();
    run_shop_workload(&mut client);
    for command in commands {
        client.reply("shop", command.clone());
    }
    kept
}

fn tool(args: &[&str], recordings: &Path) -> FinishedProcess {
    DaemonLaunch::bare(args).with(&[recordings]).finish()
}

#[test]
fn replay_matches_recording_every_time() {
    let kept = record(&[]);
    for _ in 0..2 {
        let finished = tool(&["replay"], kept.path());
        assert_eq!((finished.code, finished.stderr.as_str()), (Some(0), ""), "{finished:#?}");
        assert!(finished.stdout.contains("8.0 matches the recording on all"), "{finished:#?}");
    }
    // Replay twice on one server, which assigns different session ids each time.
    let fresh = FreshServer::with(&TEST_COMMANDS);
    let address = format!("127.0.0.1:{}", fresh.daemon.port());
    for _ in 0..2 {
        let finished = tool(&["replay", "--against", &address], kept.path());
        assert_eq!(finished.code, Some(0), "{finished:#?}");
        fresh.daemon.connect().ok("shop", doc! { "dropDatabase": 1 });
    }
}

#[test]
fn lint_reports_version_differences() {
    let scalars = doc! { "insert": "orders", "documents": [{ "lines": [1] }] };
    let of_null = doc! { "find": "orders", "filter": { "lines.code": null } };
    let missing = doc! { "drop": "nothing" };
    let kept = record(&[missing, newer(), scalars, of_null]);
    let finished = tool(&["lint", "--versions", "6.0,7.0,8.1,8.2"], kept.path());
    assert_eq!(finished.code, Some(2), "8.1 cannot be emulated: {finished:#?}");
    let finished = tool(&["lint", "--versions", "6.0,7.0,8.2,9.0"], kept.path());
    assert_eq!(finished.code, Some(1), "{finished:#?}");
    let output = &finished.stdout;
    assert!(output.contains("6.0 differs from 8.0 on 1 of"), "{output}");
    assert!(output.contains("shop.nothing drop {}"), "{output}");
    assert!(output.contains("7.0 matches 8.0 on all"), "{output}");
    assert!(
        output.contains("8.2 differs from 8.0 on 1 of") && output.contains("$sigmoid"),
        "{output}"
    );
    assert!(output.contains("9.0 differs from 8.0 on 2 of"), "{output}");
    assert!(output.contains("shop.orders find { filter: { lines.code: null } }"), "{output}");
    assert!(output.contains("cursor.firstBatch: 5 items from 8.0, 6 items from 9.0"), "{output}");
    let finished = tool(&["replay", "--emulateVersion", "8.2"], kept.path());
    assert_eq!(finished.code, Some(1), "{finished:#?}");
    assert!(finished.stdout.contains("$sigmoid"), "{finished:#?}");
}

#[test]
fn credentials_are_never_recorded() {
    let kept = directory();
    let path = kept.path().to_str().expect("UTF-8");
    let fresh = FreshServer::with(&[&TEST_COMMANDS[..], &["--record", path]].concat());
    let mut client = fresh.daemon.connect();
    let user = doc! { "createUser": "clerk", "pwd": "paper and ink", "roles": ["root"] };
    client.ok("admin", user);
    client.ok("admin", doc! { "usersInfo": "clerk", "showCredentials": true });
    assert_eq!(client.documents("admin", doc! { "find": "system.users" }).len(), 1);
    let credentials = doc! { "$match": { "credentials.SCRAM-SHA-256.storedKey": "x" } };
    let aggregate = doc! { "aggregate": "system.users", "pipeline": [credentials], "cursor": {} };
    assert!(client.documents("admin", aggregate).is_empty());
    let login = TestLogin::of_user("clerk", "paper and ink");
    fresh.daemon.connect().log_in(login).expect("the right password");
    client.ok("shop", doc! { "insert": "c", "documents": [{ "text": "recorded" }] });
    let [file]: [PathBuf; 1] = recordings(kept.path()).try_into().expect("one file");
    let bytes = fs::read(file).expect("readable");
    let holds = |text: &str| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    assert!(holds("recorded"));
    for secret in ["paper and ink", "storedKey", "serverKey", "payload", "signature"] {
        assert!(!holds(secret), "{secret}");
    }
}

#[test]
fn recording_requires_test_commands_and_is_bounded() {
    let kept = directory();
    let finished = tool(
        &["--nounixsocket", "--port", "0", "--storageEngine", "inMemory", "--record"],
        kept.path(),
    );
    assert_eq!(finished.code, Some(2), "{finished:#?}");
    assert!(finished.stderr.contains("enableTestCommands"), "{finished:#?}");

    let path = kept.path().to_str().expect("UTF-8");
    let args = [&TEST_COMMANDS[..], &["--record", path, "--recordSizeMB", "1"]].concat();
    let fresh = FreshServer::with(&args);
    let mut client = fresh.daemon.connect();
    for id in 0..3 {
        let text = "x".repeat(400_000);
        client.ok("shop", doc! { "insert": "c", "documents": [{ "_id": id, "text": text }] });
    }
    let [file]: [PathBuf; 1] = recordings(kept.path()).try_into().expect("one file");
    assert!(fs::metadata(&file).expect("there").len() <= (1 << 20) + 100);
    let finished = tool(&["replay"], &file);
    assert!(finished.stdout.contains("reached its size limit"), "{finished:#?}");
}

#[test]
fn matrix_runs_suite_against_each_version() {
    let directory = directory();
    let kept = directory.path().join("kept");
    // `quired matrix` needs a test suite to run, so give it a script that replays a recording.
    let recorded = record(&[newer()]);
    let program = quire_harness::binary();
    let script = r#"address=${MONGODB_URI#mongodb://}; "$0" replay --against "${address%/}" "$1""#;
    for at_once in [false, true] {
        let kept = kept.join(at_once.to_string());
        let mut args = vec!["matrix", "--versions", "8.0,8.2"];
        args.extend(at_once.then_some("--atOnce"));
        let launch = DaemonLaunch::bare(&args).with(&["--record"]).with(&[&kept]);
        let launch = launch.with(&["--", "sh", "-c", script]).with(&[&program]);
        let finished = launch.with(&[recorded.path()]).finish();
        assert_eq!(finished.code, Some(1), "{finished:#?}");
        assert!(finished.stderr.contains("failed on these versions: 8.2"), "{finished:#?}");
        let output = &finished.stdout;
        assert!(output.contains("8.0: passed") && output.contains("8.2: failed"), "{output}");
        assert!(
            output.contains("8.2 differs from 8.0 on 1 of") && output.contains("$sigmoid"),
            "{output}"
        );
        assert_eq!(recordings(&kept).len(), 2);
    }
}
