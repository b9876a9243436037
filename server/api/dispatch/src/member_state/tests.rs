use quire_bson::{Document, doc};
use quire_groups::LocalGroup;
use quire_in_process::{Rig, first_batch, lsid};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

const READ: fn() -> Document = || doc! {"find": "c"};

fn with_preference(mut command: Document) -> Document {
    command.insert("$readPreference", doc! {"mode": "secondaryPreferred"});
    command
}

fn codes(rig: &Rig) -> [i32; 4] {
    let code = |command: Document| rig.run("db", command).get_i32("code").unwrap_or(0);
    [
        code(with_preference(READ())),
        code(READ()),
        code(doc! {"insert": "c", "documents": [{}]}),
        code(doc! {"ping": 1}),
    ]
}

#[test]
fn member_state_determines_allowed_commands() {
    let rig = Rig::without_configuration();
    assert_eq!(codes(&rig), [13436, 13435, 10107, 0]);
    rig.ok("admin", doc! {"replSetInitiate": {}});
    assert_eq!(codes(&rig), [0, 0, 0, 0]);
    rig.step_down();
    assert_eq!(codes(&rig), [0, 13435, 10107, 0]);
    rig.ok("admin", doc! {"replSetMaintenance": true});
    assert_eq!(codes(&rig), [13436, 13435, 10107, 0]);
}

#[test]
fn writes_require_primary() {
    let rig = Rig::secondary();
    let commands = [
        doc! {"insert": "c", "documents": [{}]},
        doc! {"update": "c", "updates": [{"q": {}, "u": {"$set": {"a": 1}}}]},
        doc! {"delete": "c", "deletes": [{"q": {}, "limit": 1}]},
        doc! {"findAndModify": "c", "remove": true},
        doc! {"create": "c"},
        doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a"}]},
        doc! {"drop": "c"},
        doc! {"dropDatabase": 1},
        doc! {"dropIndexes": "c", "index": "*"},
        doc! {"collMod": "c"},
        doc! {"explain": {"delete": "c", "deletes": [{"q": {}, "limit": 1}]}},
    ];
    for command in commands {
        let refused = rig.rejected("db", with_preference(command.clone()));
        assert_eq!(refused, (10107, "not primary".to_owned()), "{command}");
    }
}

#[test]
fn local_database_is_readable_on_secondary() {
    let rig = Rig::secondary();
    rig.ok("local", READ());
    assert_eq!(rig.rejected("local", doc! {"insert": "c", "documents": [{}]}).0, 10107);
    rig.ok("db", doc! {"dbStats": 1});
}

fn marks(rig: &Rig) -> Vec<Document> {
    first_batch(&rig.ok("local", doc! {"find": "marks"}))
}

#[test]
fn local_database_is_writable_in_any_state() {
    let rig = Rig::with_local_group();
    assert!(marks(&rig).is_empty());
    rig.ok("local", doc! {"insert": "marks", "documents": [{"_id": 1}]});
    assert_eq!(rig.rejected("db", doc! {"insert": "c", "documents": [{}]}).0, 10107);

    rig.ok("admin", doc! {"replSetInitiate": {}});
    // Drivers send a `txnNumber` and `w: "majority"` even for `local`.
    let lsid = doc! {"id": quire_bson::Binary {
        subtype: quire_bson::BinarySubtype::Uuid, bytes: vec![7; 16],
    }};
    rig.ok(
        "local",
        doc! {
            "insert": "marks", "documents": [{"_id": 2}], "lsid": &lsid, "txnNumber": 1_i64,
            "writeConcern": {"w": "majority"},
        },
    );
    let statement = doc! {
        "find": "marks", "lsid": lsid, "txnNumber": 2_i64, "startTransaction": true, "autocommit": false,
    };
    assert_eq!(rig.rejected("local", statement).0, 263);

    rig.step_down();
    let index = doc! {"key": {"a": 1}, "name": "a"};
    let expiring = doc! {"key": {"at": 1}, "name": "at", "expireAfterSeconds": 0};
    rig.ok("local", doc! {"createIndexes": "marks", "indexes": [index, expiring]});
    let past = quire_bson::DateTime::from_millis(0);
    rig.ok("local", doc! {"insert": "marks", "documents": [{"_id": 3, "at": past}]});
    quire_in_process::block_on(rig.server.delete_expired()).unwrap();
    assert_eq!(marks(&rig).len(), 2, "the expired document must be deleted");
    let set = doc! {"q": {"_id": 2}, "u": {"$set": {"a": 5}}};
    rig.ok("local", doc! {"update": "marks", "updates": [set]});
    rig.ok("local", doc! {"delete": "marks", "deletes": [{"q": {"_id": 1}, "limit": 1}]});
    let by_index = doc! {"find": "marks", "filter": {"a": 5}, "hint": "a"};
    assert_eq!(first_batch(&rig.ok("local", by_index)), [doc! {"_id": 2, "a": 5}]);
    let listed = first_batch(&rig.ok("local", doc! {"listCollections": 1, "nameOnly": true}));
    let names: Vec<_> = listed.iter().map(|listed| listed.get_str("name").unwrap()).collect();
    assert!(names.contains(&"marks") && names.contains(&"oplog.rs"), "{names:?}");
    assert!(
        !rig.server.groups().replicated().documents.catalog().has_database("local"),
        "the local database must not be replicated"
    );
    rig.ok("local", doc! {"drop": "marks"});
    assert!(marks(&rig).is_empty());
}

#[test]
fn out_from_local_database_is_replicated() {
    let rig = Rig::with_local_group();
    rig.ok("admin", doc! {"replSetInitiate": {}});
    rig.ok("local", doc! {"insert": "marks", "documents": [{"_id": 1}]});
    let out = doc! {"$out": {"db": "db", "coll": "c"}};
    rig.ok("local", doc! {"aggregate": "marks", "pipeline": [out], "cursor": {}});
    assert_eq!(rig.stored("db", "c"), [doc! {"_id": 1}]);
    let rename = doc! {"renameCollection": "local.marks", "to": "db.marks"};
    assert_eq!(rig.rejected("admin", rename).0, 20);
    rig.ok("admin", doc! {"renameCollection": "local.marks", "to": "local.signs"});
    assert_eq!(first_batch(&rig.ok("local", doc! {"find": "signs"})).len(), 1);
}

#[test]
fn local_index_build_ignores_commit_quorum() {
    let rig = Rig::with_local_group();
    let index = doc! {"key": {"a": 1}, "name": "a"};
    let command =
        doc! {"createIndexes": "marks", "indexes": [index], "commitQuorum": "votingMembers"};
    rig.ok("local", command);
}

#[test]
fn out_from_local_database_is_not_forwarded() {
    let rig = Rig::with_local_group();
    rig.ok("admin", doc! {"replSetInitiate": {}});
    rig.ok("local", doc! {"insert": "marks", "documents": [{"_id": 1}]});
    rig.step_down();
    for stage in [
        doc! {"$out": {"db": "db", "coll": "c"}},
        doc! {"$merge": {"into": {"db": "db", "coll": "c"}}},
    ] {
        let command = doc! {"aggregate": "marks", "pipeline": [stage], "cursor": {}};
        assert_eq!(rig.rejected("local", with_preference(command)).0, 115);
    }
}

#[test]
fn fsync_lock_covers_local_database() {
    let rig = Rig::with_local_group();
    let insert = || doc! {"insert": "marks", "documents": [{}]};
    let holds = || {
        rig.server
            .groups()
            .all()
            .map(|group| group.sequencer.fsync_lock_count())
            .collect::<Vec<_>>()
    };
    rig.ok("admin", doc! {"fsync": 1, "lock": true});
    assert_eq!(rig.rejected("local", insert()).0, 24);
    rig.ok("admin", doc! {"fsyncUnlock": 1});
    rig.ok("local", insert());
    rig.ok("admin", doc! {"fsync": 1, "lock": true});
    assert_eq!(holds(), [1, 1]);
    rig.ok("admin", doc! {"fsyncUnlock": 1});
    assert_eq!(holds(), [0, 0]);
}

#[test]
fn replicated_local_database_stays_replicated() {
    let rig = Rig::with_local_group();
    rig.ok("admin", doc! {"replSetInitiate": {}});
    rig.create("local", "former", doc! {});
    rig.ok("local", doc! {"insert": "former", "documents": [{"_id": 1}]});
    assert_eq!(rig.stored("local", "former"), [doc! {"_id": 1}]);
    rig.step_down();
    assert_eq!(rig.rejected("local", doc! {"insert": "former", "documents": [{}]}).0, 10107);
}

#[test]
fn concurrent_first_writes_open_local_group_once() {
    static BLOCKING_CALLS: AtomicUsize = AtomicUsize::new(0);
    let begun = Arc::new(AtomicUsize::new(0));
    let (group, counted) = (Rig::new().server.groups().replicated().clone(), begun.clone());
    let open = move || {
        counted.fetch_add(1, Ordering::SeqCst);
        // Wait until the second thread is also blocked on opening the `local` database.
        let deadline = Instant::now() + Duration::from_secs(10);
        while BLOCKING_CALLS.load(Ordering::SeqCst) < 2 && Instant::now() < deadline {
            std::thread::yield_now();
        }
        Ok(group.clone())
    };
    let own = LocalGroup::new(open, |work| {
        BLOCKING_CALLS.fetch_add(1, Ordering::SeqCst);
        work();
    });
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| assert!(own.get_or_open(&|| Ok(())).is_ok()));
        }
    });
    assert_eq!((begun.load(Ordering::SeqCst), BLOCKING_CALLS.load(Ordering::SeqCst)), (1, 2));
}

#[test]
fn local_group_is_not_created_during_shutdown() {
    let rig = Rig::with_local_group();
    rig.server.topology().shut_down(Duration::from_secs(1));
    let insert = doc! {
        "insert": "marks", "documents": [{}], "lsid": lsid(7), "txnNumber": 1_i64,
    };
    let reply = rig.run("local", insert);
    assert_eq!(reply.get_i32("code").unwrap(), 11600, "{reply}");
    assert_eq!(rig.server.groups().all().count(), 1);
    // Writes to `local` keep no retry history, so their errors must not be labelled retryable.
    assert!(!reply.contains_key("errorLabels"), "{reply}");
}

#[test]
fn fsync_lock_waits_for_local_group_open() {
    let (group, (begins, begun)) =
        (Rig::new().server.groups().replicated().clone(), std::sync::mpsc::channel());
    let open = move || {
        begins.send(()).unwrap();
        std::thread::sleep(Duration::from_millis(50));
        Ok(group.clone())
    };
    let own = LocalGroup::new(open, |work| work());
    assert!(own.get_after_pending_open().is_none());
    std::thread::scope(|scope| {
        scope.spawn(|| assert!(own.get_or_open(&|| Ok(())).is_ok()));
        begun.recv().unwrap();
        assert!(own.get_after_pending_open().is_some());
    });
}

#[test]
fn replicated_local_database_takes_precedence() {
    let rig = Rig::with_local_group();
    rig.ok("local", doc! {"insert": "former", "documents": [{"_id": "own"}]});
    rig.ok("admin", doc! {"replSetInitiate": {}});
    // Simulate an initial sync that copies a replicated database named `local` from another member.
    rig.create("local", "former", doc! {});
    rig.ok("local", doc! {"insert": "former", "documents": [{"_id": 1}]});
    assert_eq!(rig.stored("local", "former"), [doc! {"_id": 1}]);
    assert_eq!(first_batch(&rig.ok("local", doc! {"find": "former"})), [doc! {"_id": 1}]);
}

#[test]
fn cursor_survives_step_down() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"insert": "c", "documents": [{}, {}, {}]});
    let reply = rig.ok("db", doc! {"find": "c", "batchSize": 1});
    let id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    rig.step_down();
    let reply = rig.ok("db", doc! {"getMore": id, "collection": "c", "batchSize": 1});
    let batch = reply.get_document("cursor").unwrap().get_array("nextBatch").unwrap().len();
    assert_eq!(batch, 1);
    rig.ok("db", doc! {"killCursors": "c", "cursors": [id]});
}

#[test]
fn txn_number_requires_replica_set_and_write() {
    let lsid = doc! {"id": quire_bson::Binary {
        subtype: quire_bson::BinarySubtype::Uuid, bytes: vec![1; 16],
    }};
    let retryable = |mut command: Document, number: i64| {
        command.insert("lsid", lsid.clone());
        command.insert("txnNumber", number);
        command
    };
    let insert = || doc! {"insert": "c", "documents": [{}]};
    let (code, message) = Rig::new().rejected("db", retryable(insert(), 1));
    assert_eq!(code, 20);
    assert!(message.starts_with("Transaction numbers are only allowed on a replica"));
    let rig = Rig::primary();
    rig.ok("db", retryable(insert(), 1));
    assert_eq!(rig.rejected("db", retryable(insert(), -1)).0, 72);
    assert_eq!(rig.rejected("db", retryable(READ(), 1)).0, 50768);
}

#[test]
fn far_future_cluster_time_is_rejected() {
    let rig = Rig::primary();
    let gossip = |time: u32| {
        let time = quire_bson::Timestamp { time, increment: 1 };
        doc! {"ping": 1, "$clusterTime": {"clusterTime": time}}
    };
    assert_eq!(rig.rejected("db", gossip(u32::MAX)).0, 205);
    let reply = rig.ok("db", gossip(1_767_225_700));
    let time = reply.get_document("$clusterTime").unwrap().get_timestamp("clusterTime").unwrap();
    assert_eq!((time.time, time.increment), (1_767_225_700, 1));
}

#[test]
fn own_cluster_time_survives_clock_reset() {
    let rig = Rig::primary().with_test_commands();
    let years = 3 * 365 * 86_400_000_i64;
    rig.ok("admin", doc! {"quireClock": 1, "advanceMS": years});
    let written = rig.ok("db", doc! {"insert": "c", "documents": [{}]});
    rig.ok("admin", doc! {"quireClock": 1, "reset": true});
    let time = written.get_document("$clusterTime").unwrap().clone();
    rig.ok("db", doc! {"ping": 1, "$clusterTime": time});
}
