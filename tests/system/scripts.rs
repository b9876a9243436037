//! Server-side JavaScript that never finishes must not block other clients, and stops when its
//! client disconnects.

use crate::FreshServer;
use quire_bson::{Document, doc};
use quire_protocol::MessageFlags;
use quire_tests::{Connection, Daemon, HANG_TIMEOUT};
use std::fs;
use std::time::Instant;

/// The number of endless scripts to run at once, chosen to exceed the server's number of connection
/// threads.
const SPINNING: usize = 8;

fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + HANG_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::yield_now();
    }
}

fn finds(connection: &mut Connection) -> usize {
    let reply = connection.ok("admin", doc! {"currentOp": 1, "command.find": "c"});
    reply.get_array("inprog").expect("a list").len()
}

fn threads(daemon: &Daemon) -> usize {
    let tasks = fs::read_dir(format!("/proc/{}/task", daemon.process_id())).expect("threads");
    let names =
        tasks.flatten().filter_map(|task| fs::read_to_string(task.path().join("comm")).ok());
    names.filter(|name| name.trim() == "script").count()
}

fn scripted() -> FreshServer {
    let fresh = FreshServer::start();
    let documents: Vec<Document> = (0..3).map(|n| doc! {"_id": n, "a": n}).collect();
    fresh.daemon.connect().ok("db", doc! {"insert": "c", "documents": documents});
    fresh
}

#[test]
fn endless_scripts_yield_and_stop_on_disconnect() {
    let fresh = scripted();
    let mut other = fresh.daemon.connect();
    let spinning: Vec<Connection> = (0..SPINNING)
        .map(|n| {
            let script = if n % 2 == 0 { "while (true) {}" } else { "sleep(1000000)" };
            let mut connection = fresh.daemon.connect();
            let find = doc! {"find": "c", "filter": {"$where": script}};
            connection.send("db", find, MessageFlags::NONE, None).expect("a request");
            connection
        })
        .collect();
    // An operation is listed before its script thread has started.
    eventually("all scripts to start", || threads(&fresh.daemon) == SPINNING);
    assert_eq!(finds(&mut other), SPINNING);
    for n in 10..20 {
        other.ok("db", doc! {"insert": "c", "documents": [{"_id": n}]});
        let found = other.documents("db", doc! {"find": "c", "filter": {"_id": n}});
        assert_eq!(found.len(), 1);
    }
    drop(spinning);
    eventually("all scripts to end", || finds(&mut other) == 0);
    eventually("the script threads to exit", || threads(&fresh.daemon) == 0);
}

#[test]
fn shutdown_interrupts_scripts() {
    let fresh =
        FreshServer::with(&["--setParameter", "shutdownTimeoutMillisForSignaledShutdown=1"]);
    let mut other = fresh.daemon.connect();
    other.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
    let mut spinning = fresh.daemon.connect();
    let find = doc! {"find": "c", "filter": {"$where": "while (true) {}"}};
    spinning.send("db", find, MessageFlags::NONE, None).expect("a request");
    eventually("the script to start", || finds(&mut other) == 1);
    assert_eq!(fresh.daemon.stop(), Some(0));
}

#[test]
fn scripting_can_be_disabled() {
    let scripted = doc! {"find": "c", "filter": {"$where": "true"}};
    FreshServer::start().daemon.connect().ok("db", scripted.clone());
    let directory = crate::directory();
    let file = directory.path().join("quired.conf");
    fs::write(&file, "security:\n  javascriptEnabled: false\n").expect("a file");
    let file = ["--config", file.to_str().expect("UTF-8")];
    for off in [&["--noscripting"][..], &file] {
        let (code, message) = FreshServer::with(off).daemon.connect().fails("db", scripted.clone());
        assert_eq!(code, 6_108_304, "{message}");
    }
}
