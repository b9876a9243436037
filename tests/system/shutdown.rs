//! Shutdown behaviour and the data found after a restart.

use crate::{FreshServer, directory, listing};
use quire_bson::{Document, doc};
use quire_harness::{Connection, Daemon, DaemonLaunch, TestReplicaSet, failure, members_of};
use quire_protocol::MessageFlags;
use rustix::process::Signal;
use std::time::{Duration, Instant};

fn insert(daemon: &Daemon, id: i32) {
    let command = doc! { "insert": "kept", "documents": [{ "_id": id }] };
    daemon.connect().ok("test", command);
}

fn ids(daemon: &Daemon) -> Vec<i32> {
    let command = doc! { "find": "kept", "sort": { "_id": 1 } };
    let found: Vec<Document> = daemon.connect().documents("test", command);
    found.iter().map(|document| document.get_i32("_id").expect("a number")).collect()
}

#[test]
fn data_survives_every_termination_signal() {
    let data = directory();
    let mut expected = Vec::new();
    for (id, signal) in [(1, Signal::TERM), (2, Signal::INT), (3, Signal::KILL)] {
        let daemon = DaemonLaunch::on(data.path()).start();
        eprintln!("start {id} took {:?}", daemon.started_in);
        assert_eq!(ids(&daemon), expected);
        insert(&daemon, id);
        expected.push(id);
        daemon.signal(signal);
        let finished = daemon.finish();
        if signal == Signal::KILL {
            assert_eq!(finished.code, None);
            continue;
        }
        assert_eq!(finished.code, Some(0), "{finished:#?}");
        assert!(finished.stdout.contains("\"id\":23138,"), "{finished:#?}");
        let lock = std::fs::read(data.path().join("mongod.lock")).expect("the lock file");
        assert_eq!(lock, b"", "a clean shutdown empties the lock file");
    }
    let daemon = DaemonLaunch::on(data.path()).start();
    assert_eq!(ids(&daemon), expected);
}

#[test]
fn awaiting_monitors_do_not_delay_shutdown() {
    let fresh =
        FreshServer::with(&["--setParameter", "shutdownTimeoutMillisForSignaledShutdown=600000"]);
    let mut monitor = fresh.daemon.connect();
    let first = monitor.ok("admin", doc! { "hello": 1 });
    let version = first.get_document("topologyVersion").expect("a version").clone();
    let wait = doc! { "hello": 1, "topologyVersion": version, "maxAwaitTimeMS": 600_000 };
    monitor.send("admin", wait, MessageFlags::EXHAUST_ALLOWED, None).expect("taken");
    fresh.daemon.connect().ok("admin", doc! { "ping": 1 });
    fresh.daemon.signal(Signal::TERM);
    let finished = fresh.daemon.finish();
    assert_eq!(finished.code, Some(0), "{finished:#?}");
}

#[test]
fn quiesce_mode_is_reported_while_operations_run() {
    let set = TestReplicaSet::started_with(1, &["--setParameter", "enableTestCommands=1"], |_| ());
    let primary = set.wait_until_healthy();
    let mut busy = set.connect(primary);
    let sleep = doc! { "sleep": 1, "secs": 600, "lock": "none" };
    busy.send("admin", sleep, MessageFlags::NONE, None).expect("taken");
    set.wait_until("the operation is running", |set| {
        let current = set.admin(primary, doc! { "currentOp": 1 });
        format!("{current}").contains("\"sleep\"")
    });
    set.connect(primary).ok("admin", doc! { "shutdown": 1, "force": true, "timeoutSecs": 600 });
    let left = set.wait_for("hello to report quiesce mode", |set| {
        let response = set.connect(primary).reply("admin", doc! { "hello": 1 });
        let is_leaving = failure(&response).is_some_and(|(code, _)| code == 91);
        is_leaving.then(|| response.get_i64("remainingQuiesceTimeMillis").expect("a time"))
    });
    assert!((1..=600_000).contains(&left), "{left}");
    set.connect(primary).ok("admin", doc! { "ping": 1 });
    drop(busy);
    set.wait_until("the server to exit", |set| {
        Connection::try_open(set.daemon(primary).port()).is_err()
    });
}

#[test]
fn primary_without_successor_shuts_down_immediately() {
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        let mut members = members_of(config);
        for member in &mut members[1..] {
            member.insert("priority", 0);
        }
        config.insert("members", members);
    });
    assert_eq!(set.wait_until_healthy(), 0);
    let since = Instant::now();
    set.stop(0);
    // The primary must not wait for another member to take over, which would take ten seconds.
    assert!(since.elapsed() < Duration::from_secs(8), "{:?}", since.elapsed());
}

#[test]
fn shutdown_command_exits_with_zero() {
    let commands =
        [doc! { "shutdown": 1 }, doc! { "shutdown": 1, "force": true, "timeoutSecs": 0 }];
    for command in commands {
        let fresh = FreshServer::start();
        let mut connection = fresh.daemon.connect();
        // The connection may close before the reply; only an error reply is a failure.
        if let Ok(reply) = connection.command("admin", command) {
            assert_eq!(failure(&reply), None, "{reply}");
        }
        let finished = fresh.daemon.finish();
        assert_eq!(finished.code, Some(0), "{finished:#?}");
    }
}

#[test]
fn shutdown_requires_admin_database() {
    let mut fresh = FreshServer::start();
    let (code, _) = fresh.daemon.connect().fails("test", doc! { "shutdown": 1 });
    assert_eq!(code, 13);
    fresh.daemon.assert_healthy("a rejected shutdown");
}

#[test]
fn in_memory_engines_persist_nothing() {
    for engine in ["inMemory", "ephemeralForTest"] {
        let data = directory();
        for _ in 0..2 {
            let launch = DaemonLaunch::on(data.path()).with(&["--storageEngine", engine]);
            let daemon = launch.start();
            eprintln!("start of {engine} took {:?}", daemon.started_in);
            assert_eq!(ids(&daemon), [0; 0]);
            insert(&daemon, 1);
            assert_eq!(ids(&daemon), [1]);
            assert_eq!(daemon.stop(), Some(0));
            assert_eq!(listing(data.path()), [""; 0]);
        }
    }
}

#[test]
fn in_memory_engine_needs_no_dbpath() {
    let parent = directory();
    let missing = parent.path().join("not here");
    let daemon = DaemonLaunch::on(&missing).with(&["--storageEngine", "ephemeralForTest"]).start();
    insert(&daemon, 1);
    assert_eq!(daemon.stop(), Some(0));
    assert!(!missing.exists());
}

#[test]
fn idle_connections_do_not_delay_shutdown() {
    let fresh = FreshServer::start();
    let mut connections: Vec<_> = (0..10).map(|_| fresh.daemon.connect()).collect();
    for connection in &mut connections {
        connection.ok("admin", doc! { "ping": 1 });
    }
    assert_eq!(fresh.daemon.stop(), Some(0));
    for connection in &mut connections {
        assert_eq!(connection.receive(), None, "the server closed it");
    }
}

#[test]
fn server_resumes_after_sigstop() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    connection.ok("test", doc! { "insert": "c", "documents": [{ "_id": 1 }] });
    fresh.daemon.pause();
    let insert = doc! { "insert": "c", "documents": [{ "_id": 2 }] };
    let sent = connection.send("test", insert, quire_protocol::MessageFlags::NONE, None);
    fresh.daemon.signal(Signal::CONT);
    let reply = connection.receive().expect("an answer");
    assert_eq!(reply.header().response_to, sent.expect("sent"));
    assert_eq!(failure(&reply.body().to_document()), None);
}

#[test]
fn end_with_input_exits_on_stdin_eof() {
    let data = directory();
    // The harness connects stdin to `/dev/null`, so it is at EOF.
    let finished = DaemonLaunch::on(data.path()).with(&["--endWithInput"]).finish();
    assert_eq!(finished.code, Some(0), "{finished:#?}");
    assert!(finished.stdout.contains("\"id\":7100112,"), "{finished:#?}");
}
