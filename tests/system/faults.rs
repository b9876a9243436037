//! Fail points that inject faults in replication, storage and the network, on real processes.

use crate::FreshServer;
use quire_bson::{Bson, Document, doc};
use quire_harness::{Connection, DaemonLaunch, TestReplicaSet, failure};
use quire_protocol::MessageFlags;
use std::time::{Duration, Instant};

/// Without periodic no-ops, only a test's own writes advance the log.
const ARGS: [&str; 3] = [
    "--httpPort=0",
    "--setParameter=enableTestCommands=1",
    "--setParameter=writePeriodicNoops=false",
];

fn started() -> (TestReplicaSet, usize) {
    let set = TestReplicaSet::started_with(3, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..1, 3);
    (set, primary)
}

fn enable_fail_point(set: &TestReplicaSet, slot: usize, name: &str, data: Document) {
    let command = doc! { "configureFailPoint": name, "mode": "alwaysOn", "data": data };
    set.admin(slot, command);
}

fn disable_fail_point(set: &TestReplicaSet, slot: usize, name: &str) {
    set.admin(slot, doc! { "configureFailPoint": name, "mode": "off" });
}

fn others(set: &TestReplicaSet, primary: usize) -> [usize; 2] {
    let others: Vec<usize> = (0..set.count()).filter(|slot| *slot != primary).collect();
    others.try_into().expect("three members")
}

fn configure_fail_point(
    connection: &mut Connection,
    name: &str,
    mode: impl Into<Bson>,
    data: Document,
) {
    connection.ok("admin", doc! { "configureFailPoint": name, "mode": mode.into(), "data": data });
}

fn insert(id: i32) -> Document {
    doc! { "insert": "kept", "documents": [{ "_id": id }] }
}

#[test]
fn hung_step_down_keeps_connections_until_released() {
    const POINT: &str = "stepdownHangBeforePerformingPostMemberStateUpdateActions";
    let (set, old) = started();
    let mut client = set.connect(old);
    client.ok("test", insert(1));
    enable_fail_point(&set, old, POINT, doc! {});
    let mut admin_client = set.connect(old);
    let order = doc! { "replSetStepDown": 60, "force": true };
    admin_client.send("admin", order, MessageFlags::NONE, None).expect("sent");
    set.admin(old, doc! { "waitForFailPoint": POINT, "timesEntered": 1, "maxTimeMS": 30_000 });
    let rejected = client.reply("test", insert(2));
    assert_eq!(failure(&rejected).map(|(code, _)| code), Some(10107), "{rejected}");
    let new = set.primary();
    assert_ne!(new, old);
    set.connect(new).ok("test", insert(2));
    client.ok("admin", doc! { "ping": 1 });

    disable_fail_point(&set, old, POINT);
    assert!(admin_client.receive().is_none(), "the step-down connection is closed too");
    assert!(client.receive().is_none(), "an idle connection is closed");
    set.wait_for_count(old, 3);
    set.admin(old, doc! { "ping": 1 });
}

#[test]
fn partitioned_primary_steps_down_and_rejoins() {
    const POINT: &str = "quirePeerTraffic";
    let (set, old) = started();
    enable_fail_point(&set, old, POINT, doc! { "action": "cut" });
    let new = set.wait_for("another primary", |set| {
        let leads = |slot: &usize| set.hello(*slot).get_bool("isWritablePrimary").unwrap_or(false);
        others(set, old).into_iter().find(leads)
    });
    set.wait_for_state(old, "SECONDARY");
    set.insert(new, 1..2, 2);
    assert_eq!(set.count_on(old), 1, "the partitioned member received no entries");
    disable_fail_point(&set, old, POINT);
    set.wait_for_count(old, 2);
    set.insert(set.primary(), 2..3, 3);
}

#[test]
fn deposed_primary_acknowledges_no_stale_result() {
    // The long election timeout keeps the isolated primary from stepping down.
    let set = TestReplicaSet::started_with(3, &ARGS, |config| {
        config.insert("settings", doc! { "electionTimeoutMillis": 60_000 });
    });
    let old = set.wait_until_healthy();
    set.wait_until_all_vote();
    set.insert(old, 0..1, 3);

    let [new, _] = others(&set, old);
    enable_fail_point(&set, old, "quirePeerTraffic", doc! { "action": "drop" });
    set.admin(new, doc! { "replSetStepUp": 1 });
    set.wait_for_state(new, "PRIMARY");

    // None of these changes anything, and the last two fail.
    for mut command in [
        doc! { "findAndModify": "kept", "query": { "_id": 1 }, "remove": true },
        doc! { "update": "kept", "updates": [{ "q": { "_id": 0 }, "u": { "$unset": { "x": 1 } } }] },
        doc! { "delete": "kept", "deletes": [{ "q": { "_id": 1 }, "limit": 0 }] },
        doc! { "drop": "missing" },
        insert(0),
        doc! { "collMod": "missing" },
    ] {
        let current = set.connect(new).reply("test", command.clone());
        assert!(!current.contains_key("writeConcernError"), "{current}");

        command.insert("writeConcern", doc! { "w": "majority", "wtimeout": 100 });
        let stale = set.connect(old).reply("test", command.clone());
        assert!(stale.contains_key("writeConcernError"), "{command}: {stale}");
    }

    // The new primary may have committed the transaction, so the driver must not run it again.
    let session = set.admin(old, doc! { "startSession": 1 });
    for name in ["abortTransaction", "commitTransaction"] {
        let command = doc! {
            name: 1,
            "lsid": session.get_document("id").expect("a session id"),
            "txnNumber": 1_i64,
            "autocommit": false,
            "writeConcern": { "w": "majority", "wtimeout": 100 },
        };
        let stale = set.connect(old).reply("admin", command);
        assert!(stale.contains_key("writeConcernError"), "{name}: {stale}");
        assert!(!stale.to_string().contains("TransientTransactionError"), "{name}: {stale}");
    }
}

#[test]
fn dropped_and_delayed_entries_are_delivered_eventually() {
    const POINT: &str = "quirePeerTraffic";
    let (set, primary) = started();
    let [deaf, other] = others(&set, primary);
    let lost = doc! {
        "action": "drop", "direction": "out", "peers": [set.host(deaf)], "kinds": ["entries"],
    };
    enable_fail_point(&set, primary, POINT, lost);
    set.insert(primary, 1..2, 2);
    set.wait_for_count(other, 2);
    assert_eq!(set.count_on(deaf), 1);
    disable_fail_point(&set, primary, POINT);
    set.wait_for_count(deaf, 2);

    let delay = Duration::from_millis(150);
    let late = doc! { "action": "delay", "delayMS": 150, "kinds": ["entries"] };
    enable_fail_point(&set, primary, POINT, late);
    let begun = Instant::now();
    set.insert(primary, 2..3, 2);
    assert!(begun.elapsed() >= delay, "{:?}", begun.elapsed());
    disable_fail_point(&set, primary, POINT);
    set.insert(set.primary(), 3..4, 3);
}

#[test]
fn stopped_secondary_blocks_only_w_all() {
    const POINT: &str = "stopReplProducer";
    let (set, primary) = started();
    let [stopped, _] = others(&set, primary);
    let term = set.metric(primary, "quire_replica_set_term");
    enable_fail_point(&set, stopped, POINT, doc! {});
    let mut waiting = insert(1);
    waiting.insert("writeConcern", doc! { "w": 3, "wtimeout": 2_500 });
    let (code, message) = set.connect(primary).fails("test", waiting);
    assert_eq!(code, 64, "{message}");
    assert_eq!(set.count_on(stopped), 1);
    // The member that stopped replicating still receives heartbeats, so it stays a secondary and
    // the term is unchanged.
    assert_eq!(set.state(stopped), "SECONDARY");
    assert_eq!(set.metric(primary, "quire_replica_set_term"), term);
    disable_fail_point(&set, stopped, POINT);
    set.wait_for_count(stopped, 2);
}

#[test]
fn timed_out_writes_commit_later() {
    const POINT: &str = "stopReplProducer";
    let (set, primary) = started();
    let stopped = others(&set, primary);
    set.insert(primary, 1..4, 3);
    stopped.iter().for_each(|slot| enable_fail_point(&set, *slot, POINT, doc! {}));
    let update = |id: i32| doc! { "q": { "_id": id }, "u": { "$inc": { "n": 1 } } };
    let modify = doc! { "$inc": { "n": 1 } };
    let commands = [
        (insert(4), doc! { "n": 1 }),
        (doc! { "update": "kept", "updates": [update(1)] }, doc! { "n": 1, "nModified": 1 }),
        (
            doc! { "delete": "kept", "deletes": [{ "q": { "_id": 2 }, "limit": 1 }] },
            doc! { "n": 1 },
        ),
        (
            doc! { "findAndModify": "kept", "query": { "_id": 3 }, "update": modify },
            doc! { "value": { "_id": 3 } },
        ),
    ];
    let mut client = set.connect(primary);
    let lsid = client.ok("admin", doc! { "startSession": 1 }).get_document("id").cloned();
    let lsid = lsid.expect("a session");
    let concerns = [Bson::Int32(1), Bson::from("majority"), Bson::Int32(2), Bson::Int32(3)];
    let mut last = Document::new();
    for (number, ((mut command, expected), w)) in (1_i64..).zip(commands.into_iter().zip(concerns))
    {
        command.extend(doc! { "lsid": lsid.clone(), "txnNumber": number });
        command.insert("writeConcern", doc! { "w": w, "wtimeout": 200 });
        let reply = client.reply("test", command.clone());
        assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
        assert_eq!(failure(&reply).map(|(code, _)| code), Some(64), "{reply}");
        for (name, value) in &expected {
            assert_eq!(reply.get(name), Some(value), "{reply}");
        }
        last = command;
    }
    assert_eq!(set.count_on(primary), 4, "uncommitted writes are invisible");
    stopped.iter().for_each(|slot| disable_fail_point(&set, *slot, POINT));
    last.insert("writeConcern", doc! { "w": 3, "wtimeout": 60_000 });
    let retried = client.ok("test", last);
    assert_eq!(retried.get_i32("retriedStmtId").ok(), Some(0), "{retried}");
    let all = doc! { "find": "kept", "sort": { "_id": 1 } };
    let changed = |id: i32| doc! { "_id": id, "n": 1 };
    let stored_ids = [doc! { "_id": 0 }, changed(1), changed(3), doc! { "_id": 4 }];
    assert_eq!(client.documents("test", all), stored_ids);
}

#[test]
fn step_down_interrupts_write_concern_wait() {
    const POINT: &str = "stopReplProducer";
    let (set, primary) = started();
    let stopped = others(&set, primary);
    stopped.iter().for_each(|slot| enable_fail_point(&set, *slot, POINT, doc! {}));
    let mut client = set.connect(primary);
    let mut waiting = insert(1);
    waiting.insert("writeConcern", doc! { "w": "majority", "wtimeout": 100_000 });
    let before = set.metric(primary, "quire_log_last_index");
    client.send("test", waiting, MessageFlags::NONE, None).expect("sent");
    set.wait_until("the write is in the log", |set| {
        set.metric(primary, "quire_log_last_index") > before
    });
    let mut admin_client = set.connect(primary);
    let order = doc! { "replSetStepDown": 60, "force": true };
    admin_client.send("admin", order, MessageFlags::NONE, None).expect("sent");
    let reply = client.receive().expect("an answer").body().to_document();
    let (code, message) = failure(&reply).expect("an error");
    assert!([189, 10107, 11602].contains(&code), "{code}: {message}");
    stopped.iter().for_each(|slot| disable_fail_point(&set, *slot, POINT));
    set.primary();
}

#[test]
fn stopped_apply_replicates_but_serves_old_data() {
    const POINT: &str = "rsSyncApplyStop";
    let (set, primary) = started();
    let [stopped, _] = others(&set, primary);
    let before = set.wait_until_quiescent();
    enable_fail_point(&set, stopped, POINT, doc! {});
    set.insert(primary, 1..2, 2);
    set.wait_until("the entry is there and committed", |set| {
        let [last, committed, applied] = set.positions(stopped);
        last > before && committed > before && applied == before
    });
    assert_eq!((set.count_on(stopped), set.state(stopped).as_str()), (1, "SECONDARY"));
    disable_fail_point(&set, stopped, POINT);
    set.wait_for_count(stopped, 2);
}

#[test]
fn election_fail_point_forces_and_forbids_candidacy() {
    const POINT: &str = "quireElection";
    let (set, primary) = started();
    let [one, other] = others(&set, primary);
    for slot in [one, other] {
        enable_fail_point(&set, slot, POINT, doc! { "action": "forbid" });
    }
    let (code, message) = set.connect(one).fails("admin", doc! { "replSetStepUp": 1 });
    assert_eq!(code, 125, "{message}");
    enable_fail_point(&set, other, POINT, doc! { "action": "force" });
    set.wait_for_state(other, "PRIMARY");
    disable_fail_point(&set, other, POINT);
    assert_eq!(set.state(one), "SECONDARY");
    set.insert(set.primary(), 1..2, 3);
}

#[test]
fn disk_fail_point_delays_and_fills_log() {
    const POINT: &str = "quireDisk";
    let fresh = FreshServer::with(&ARGS);
    let mut connection = fresh.daemon.connect();
    connection.ok("test", insert(1));
    let slow = doc! { "target": "log", "action": "delay", "delayMS": 200 };
    configure_fail_point(&mut connection, POINT, doc! { "times": 1 }, slow);
    let begun = Instant::now();
    connection.ok("test", insert(2));
    assert!(begun.elapsed() >= Duration::from_millis(200), "{:?}", begun.elapsed());

    let full = doc! { "target": "log", "action": "full" };
    configure_fail_point(&mut connection, POINT, doc! { "times": 1 }, full.clone());
    assert_eq!(connection.fails("test", insert(3)).0, 14031);

    // While the log's disk stays full, the server cannot remove the failed append from the log. The
    // write's outcome is then unknown, so the client gets no reply.
    configure_fail_point(&mut connection, POINT, "alwaysOn", full);
    let mut waiting = fresh.daemon.connect();
    waiting.send("test", insert(3), MessageFlags::NONE, None).expect("taken");
    connection.ok("admin", doc! { "waitForFailPoint": POINT, "timesEntered": 4 });
    assert_eq!(connection.documents("test", doc! { "find": "kept" }).len(), 2);
    configure_fail_point(&mut connection, POINT, "off", doc! {});
    let answer = waiting.receive().expect("an answer").body().to_document();
    assert_eq!(failure(&answer).map(|(code, _)| code), Some(14031), "{answer}");
    let since = Instant::now();
    while let Some((code, message)) = failure(&connection.reply("test", insert(3))) {
        assert!(code == 14031 && since.elapsed() < quire_harness::HANG_TIMEOUT, "{code} {message}");
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(connection.documents("test", doc! { "find": "kept" }).len(), 3);
    assert_eq!(fresh.daemon.stop(), Some(0));
}

fn stored_ids(connection: &mut Connection) -> Vec<i32> {
    let found = connection.documents("test", doc! { "find": "kept", "sort": { "_id": 1 } });
    found.iter().map(|document| document.get_i32("_id").expect("a number")).collect()
}

#[test]
fn failed_log_rejects_writes_until_restart() {
    const POINT: &str = "quireDisk";
    let FreshServer { daemon, directory } = FreshServer::with(&ARGS);
    let mut connection = daemon.connect();
    connection.ok("test", insert(1));
    configure_fail_point(
        &mut connection,
        POINT,
        doc! { "times": 1 },
        doc! { "target": "log", "action": "fail" },
    );
    for id in [2, 3] {
        let (code, message) = connection.fails("test", insert(id));
        assert!(code == 1 && message.contains("replication log failed"), "{code} {message}");
    }
    assert_eq!(stored_ids(&mut connection), [1], "acknowledged writes stay readable");
    assert_eq!(daemon.stop(), Some(0));
    let daemon = DaemonLaunch::on(directory.path()).start();
    let mut connection = daemon.connect();
    connection.ok("test", insert(4));
    let stored_ids = stored_ids(&mut connection);
    assert!(stored_ids.starts_with(&[1]) && stored_ids.ends_with(&[4]), "{stored_ids:?}");
}

#[test]
fn apply_resumes_after_data_disk_recovers() {
    const POINT: &str = "quireDisk";
    let fresh = FreshServer::with(&ARGS);
    let mut connection = fresh.daemon.connect();
    connection.ok("test", insert(0));
    let mut wanted = vec![0];
    // The error must not carry `topologyVersion`, which would make drivers look for a new primary.
    for (action, expected) in [("fail", 1), ("full", 14031)] {
        configure_fail_point(
            &mut connection,
            POINT,
            "alwaysOn",
            doc! { "target": "data", "action": action },
        );
        let (first, second) = (wanted.len(), wanted.len() + 1);
        for id in [first, second] {
            let rejected = connection.reply("test", insert(i32::try_from(id).expect("a few")));
            let code = failure(&rejected).map(|(code, _)| code);
            assert_eq!(code, Some(expected), "{rejected}");
            assert!(!rejected.contains_key("topologyVersion"), "{rejected}");
        }
        assert_eq!(stored_ids(&mut connection), wanted, "unapplied writes are invisible");
        configure_fail_point(&mut connection, POINT, "off", doc! {});
        wanted.extend([first, second].map(|id| i32::try_from(id).expect("a few")));
        let since = Instant::now();
        while stored_ids(&mut connection) != wanted {
            assert!(since.elapsed() < quire_harness::HANG_TIMEOUT);
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    assert_eq!(fresh.daemon.stop(), Some(0));
}

#[test]
fn log_failure_on_primary_causes_failover() {
    const POINT: &str = "quireDisk";
    let (mut set, old) = started();
    enable_fail_point(&set, old, POINT, doc! { "target": "log", "action": "fail" });
    let rejected = set.connect(old).reply("test", insert(1));
    assert!(failure(&rejected).is_some(), "{rejected}");
    let new = set.wait_for("another primary", |set| {
        let leads = |slot: &usize| set.hello(*slot).get_bool("isWritablePrimary").unwrap_or(false);
        others(set, old).into_iter().find(leads)
    });
    set.insert(new, 2..3, 2);
    set.stop(old);
    set.start(old);
    set.wait_for_count(old, set.count_on(new));
}

#[test]
fn only_truncated_requests_are_not_executed() {
    const POINT: &str = "quireClientBytes";
    let fresh = FreshServer::with(&ARGS);
    let mut admin_client = fresh.daemon.connect();
    for (direction, passed, id) in [("out", 20, 1), ("in", 0, 2)] {
        let data = doc! { "direction": direction, "dropAfterBytes": 20 };
        let mut client = fresh.daemon.connect();
        client.ok("admin", doc! { "ping": 1 });
        configure_fail_point(&mut admin_client, POINT, doc! { "times": 1 }, data);
        client.send("test", insert(id), MessageFlags::NONE, None).expect("taken");
        assert_eq!(client.read_to_end().len(), passed, "{direction}");
        let found = admin_client.documents("test", doc! { "find": "kept" });
        assert_eq!(found.len(), 1, "{direction}");
    }

    // `appName` limits the fault to one application.
    let os = doc! { "type": "Linux" };
    let driver = doc! { "name": "d", "version": "1" };
    let client = doc! { "application": { "name": "app" }, "driver": driver, "os": os };
    let mut of_app = fresh.daemon.connect();
    let hello = doc! { "hello": 1, "client": client };
    of_app.ok("admin", hello.clone());
    configure_fail_point(
        &mut admin_client,
        POINT,
        "alwaysOn",
        doc! { "delayMS": 150, "appName": "app" },
    );
    let begun = Instant::now();
    of_app.ok("admin", doc! { "ping": 1 });
    assert!(begun.elapsed() >= Duration::from_millis(300), "both ways: {:?}", begun.elapsed());
    let begun = Instant::now();
    fresh.daemon.connect().ok("admin", hello);
    assert!(begun.elapsed() >= Duration::from_millis(300), "handshake: {:?}", begun.elapsed());
    configure_fail_point(&mut admin_client, POINT, "alwaysOn", doc! { "dropAfterBytes": 0 });
    configure_fail_point(&mut admin_client, POINT, "off", doc! {});
    admin_client.ok("admin", doc! { "ping": 1 });
}

#[test]
fn proxy_test_splits_and_delays_reply() {
    let actions = [doc! { "sendBytes": 20 }, doc! { "delayMs": 200 }, doc! { "sendAll": true }];
    let ping = doc! { "ping": 1, "proxyTest": { "actions": actions } };
    let fresh = FreshServer::with(&ARGS);
    let mut connection = fresh.daemon.connect();
    let begun = Instant::now();
    connection.ok("admin", ping.clone());
    assert!(begun.elapsed() >= Duration::from_millis(200), "{:?}", begun.elapsed());
    connection.ok("admin", doc! { "ping": 1 });

    let rejected = FreshServer::start().daemon.connect().fails("admin", ping);
    assert_eq!(rejected.0, 40_415, "{rejected:?}");
}
