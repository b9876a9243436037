//! Connection-level behaviour of `failCommand` on the release binary.

use crate::FreshServer;
use quire_bson::{Document, doc};
use quire_harness::{failure, wait_until};
use quire_protocol::MessageFlags;
use std::time::{Duration, Instant};

const TEST_COMMANDS: &[&str] = &["--setParameter", "enableTestCommands=1"];

const BLOCK: Duration = Duration::from_millis(300);

fn blocking() -> Document {
    doc! { "blockConnection": true, "blockTimeMS": i64::try_from(BLOCK.as_millis()).unwrap_or(0) }
}

fn fail_once(fresh: &FreshServer, commands: &[&str], mut data: Document) {
    data.insert("failCommands", commands.to_vec());
    let mode = doc! { "times": 1 };
    let command = doc! { "configureFailPoint": "failCommand", "mode": mode, "data": data };
    fresh.daemon.connect().ok("admin", command);
}

fn handshake(command: &str, application: &str) -> Document {
    let os = doc! { "type": "Linux" };
    let driver = doc! { "name": "d", "version": "1" };
    let client = doc! { "application": { "name": application }, "driver": driver, "os": os };
    doc! { command: 1, "helloOk": true, "client": client }
}

#[test]
fn fail_points_require_test_commands() {
    let fresh = FreshServer::start();
    let command = doc! { "configureFailPoint": "failCommand", "mode": "off" };
    let rejected = fresh.daemon.connect().fails("admin", command);
    assert_eq!(rejected, (59, "no such command: 'configureFailPoint'".to_owned()));
}

#[test]
fn close_connection_affects_only_one_client() {
    let fresh = FreshServer::with(TEST_COMMANDS);
    let (mut victim, mut other) = (fresh.daemon.connect(), fresh.daemon.connect());
    fail_once(&fresh, &["insert"], doc! { "closeConnection": true });
    let insert = doc! { "insert": "c", "documents": [{ "_id": 1 }] };
    victim.ok("test", doc! { "ping": 1 });
    victim.send("test", insert.clone(), MessageFlags::NONE, None).expect("taken");
    assert_eq!(victim.read_to_end(), b"");
    other.ok("test", doc! { "ping": 1 });
    assert_eq!(other.documents("test", doc! { "find": "c" }), [], "nothing ran");

    // `closeConnection` also closes the connection for a request that expects no reply.
    fail_once(&fresh, &["insert"], doc! { "closeConnection": true });
    let mut silent = fresh.daemon.connect();
    silent.send("test", insert, MessageFlags::MORE_TO_COME, None).expect("taken");
    assert_eq!(silent.read_to_end(), b"");
}

#[test]
fn fail_command_applies_to_handshake_by_app_name() {
    let fresh = FreshServer::with(TEST_COMMANDS);
    for command in ["hello", "isMaster", "ismaster"] {
        let of_app = |more: Document| {
            let mut data = doc! { "appName": "app" };
            data.extend(more);
            fail_once(&fresh, &["hello", "isMaster"], data);
        };
        let hello = handshake(command, "app");
        of_app(doc! { "closeConnection": true });
        fresh.daemon.connect().ok("admin", handshake(command, "other"));
        let mut connection = fresh.daemon.connect();
        connection.send_query("admin", &hello).expect("taken");
        assert_eq!(connection.read_to_end(), b"", "{command}");

        of_app(doc! { "errorCode": 91 });
        let mut connection = fresh.daemon.connect();
        connection.send_query("admin", &hello).expect("taken");
        let reply = connection.receive().expect("an answer").body().to_document();
        assert_eq!(failure(&reply).map(|(code, _)| code), Some(91), "{reply}");
        // The failed handshake did not set the client metadata, so it can be sent again.
        connection.ok("admin", hello.clone());

        of_app(blocking());
        let begun = Instant::now();
        fresh.daemon.connect().ok("admin", hello.clone());
        assert!(begun.elapsed() >= BLOCK, "{command}");
    }
}

#[test]
fn block_connection_ends_on_disconnect() {
    let fresh = FreshServer::with(TEST_COMMANDS);
    fail_once(&fresh, &["find"], blocking());
    let mut blocked = fresh.daemon.connect();
    let begun = Instant::now();
    blocked.send("test", doc! { "find": "c" }, MessageFlags::NONE, None).expect("taken");
    fresh.daemon.connect().ok("test", doc! { "find": "c" });
    assert!(blocked.receive().is_some() && begun.elapsed() >= BLOCK);

    let hour = doc! { "blockConnection": true, "blockTimeMS": 3_600_000 };
    fail_once(&fresh, &["find"], hour);
    let mut blocked = fresh.daemon.connect();
    blocked.send("test", doc! { "find": "c" }, MessageFlags::NONE, None).expect("taken");
    let finds = |fresh: &FreshServer| {
        let current = fresh.daemon.connect().ok("admin", doc! { "currentOp": 1 });
        let running = current.get_array("inprog").expect("a list").clone();
        let commands = running.iter().filter_map(|operation| operation.as_document());
        commands.filter(|o| o.get_str("ns").is_ok_and(|ns| ns == "test.c")).count()
    };
    wait_until("the find to block", || finds(&fresh) > 0);
    drop(blocked);
    wait_until("the find to end", || finds(&fresh) == 0);
}

#[test]
fn streaming_hello_can_fail_midstream() {
    let fresh = FreshServer::with(TEST_COMMANDS);
    for (data, code) in
        [(doc! { "errorCode": 91 }, Some(91)), (doc! { "closeConnection": true }, None)]
    {
        let mut monitor = fresh.daemon.connect();
        let first = monitor.ok("admin", doc! { "hello": 1 });
        let version = first.get_document("topologyVersion").expect("a version").clone();
        let wait = doc! { "hello": 1, "topologyVersion": version, "maxAwaitTimeMS": 20 };
        monitor.send("admin", wait, MessageFlags::EXHAUST_ALLOWED, None).expect("taken");
        for _ in 0..2 {
            assert!(monitor.receive().expect("an answer").more_to_come());
        }
        fail_once(&fresh, &["hello"], data);
        let last = loop {
            match monitor.receive() {
                Some(reply) if reply.more_to_come() => {}
                last => break last,
            }
        };
        let actual_code =
            last.map(|reply| failure(&reply.body().to_document()).expect("a failure").0);
        assert_eq!(actual_code, code);
        if code.is_some() {
            monitor.ok("admin", doc! { "hello": 1 });
        }
    }
}

#[test]
fn fail_point_can_be_set_at_startup() {
    let point = r#"failpoint.failCommand={"mode": {"times": 1},
        "data": {"failCommands": ["ping"], "errorCode": 1234}}"#;
    let stapling = r#"failpoint.disableStapling={"mode": "alwaysOn"}"#;
    let args = [TEST_COMMANDS, &["--setParameter", point, "--setParameter", stapling]].concat();
    let fresh = FreshServer::with(&args);
    let mut connection = fresh.daemon.connect();
    assert_eq!(connection.fails("admin", doc! { "ping": 1 }).0, 1234);
    connection.ok("admin", doc! { "ping": 1 });
    let get = doc! { "getParameter": 1, "failpoint.disableStapling": 1 };
    let shown = connection.ok("admin", get);
    let stapling = shown.get_document("failpoint.disableStapling").expect("the point");
    assert_eq!(stapling, &doc! { "mode": 1, "data": {} });
}
