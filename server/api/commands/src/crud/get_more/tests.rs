use quire_bson::{Bson, Document, Timestamp, doc};
use quire_in_process::{Rig, flagged_request, lsid};
use quire_protocol::MessageFlags;
use std::time::{Duration, Instant};

fn numbered(count: i32) -> Rig {
    Rig::new().with_documents((1..=count).map(|n| doc! {"_id": n}))
}

fn batch(reply: &Document) -> (Vec<i32>, i64) {
    let cursor = reply.get_document("cursor").unwrap();
    let list = cursor.get_array("nextBatch").or_else(|_| cursor.get_array("firstBatch")).unwrap();
    let ids = list.iter().map(|doc| doc.as_document().unwrap().get_i32("_id").unwrap());
    (ids.collect(), cursor.get_i64("id").unwrap())
}

fn open(rig: &Rig, find: Document) -> i64 {
    batch(&rig.ok("db", find)).1
}

#[test]
fn get_more_drains_cursor() {
    let rig = numbered(5);
    let id = open(&rig, doc! {"find": "c", "batchSize": 2});
    let next = doc! {"getMore": id, "collection": "c", "batchSize": 2};
    assert_eq!(batch(&rig.ok("db", next.clone())), (vec![3, 4], id));
    assert_eq!(batch(&rig.ok("db", next.clone())), (vec![5], 0));
    assert_eq!(rig.rejected("db", next), (43, format!("cursor id {id} not found")));
}

#[test]
fn limit_applies_across_batches() {
    let rig = numbered(9);
    let id = open(&rig, doc! {"find": "c", "batchSize": 2, "limit": 5});
    let reply = rig.ok("db", doc! {"getMore": id, "collection": "c"});
    assert_eq!(batch(&reply), (vec![3, 4, 5], 0));
}

#[test]
fn cursor_sees_only_changes_after_its_position() {
    let rig = numbered(4);
    let id = open(&rig, doc! {"find": "c", "sort": {"_id": 1}, "batchSize": 2});
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {"_id": 4}, "limit": 1}]});
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 0}, {"_id": 7}]});
    let (rest, _) = batch(&rig.ok("db", doc! {"getMore": id, "collection": "c"}));
    assert!(!rest.contains(&0) && rest.contains(&3), "{rest:?}");
}

#[test]
fn wrong_namespace_or_session_is_rejected() {
    let rig = numbered(4);
    let id = open(&rig, doc! {"find": "c", "batchSize": 1});
    assert_eq!(rig.rejected("db", doc! {"getMore": id, "collection": "d"}).0, 13);
    let command = doc! {"getMore": id, "collection": "c", "lsid": lsid(1)};
    assert_eq!(rig.rejected("db", command).0, 50736);
    assert_eq!(batch(&rig.ok("db", doc! {"getMore": id, "collection": "c"})).0, [2, 3, 4]);
}

#[test]
fn invalid_arguments_are_rejected() {
    let rig = numbered(4);
    let id = open(&rig, doc! {"find": "c", "batchSize": 1});
    assert_eq!(rig.rejected("db", doc! {"getMore": 5, "collection": "c"}).0, 14);
    let timed = doc! {"getMore": id, "collection": "c", "maxTimeMS": 5};
    assert_eq!(rig.rejected("db", timed).0, 2);
    for (known, code) in [
        (Bson::from(1), 14),
        (doc! {}.into(), 40414),
        (doc! {"ts": 1}.into(), 14),
        (doc! {"ts": Timestamp { time: 1, increment: 1 }, "t": 1}.into(), 14),
    ] {
        let command = doc! {
            "getMore": id, "collection": "c", "lastKnownCommittedOpTime": known.clone(),
        };
        assert_eq!(rig.rejected("db", command).0, code, "{known}");
    }
}

#[test]
fn collection_drop_kills_cursor() {
    let rig = numbered(4);
    let id = open(&rig, doc! {"find": "c", "batchSize": 1});
    rig.ok("db", doc! {"drop": "c"});
    let (code, message) = rig.rejected("db", doc! {"getMore": id, "collection": "c"});
    assert_eq!(code, 175);
    assert!(message.starts_with("collection dropped. UUID "), "{message}");
    assert_eq!(rig.rejected("db", doc! {"getMore": id, "collection": "c"}).0, 43);
}

#[test]
fn index_drop_kills_cursor() {
    let rig = numbered(4);
    let index = doc! {"key": {"a": 1}, "name": "a_1"};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let id = open(&rig, doc! {"find": "c", "hint": "a_1", "batchSize": 1});
    rig.ok("db", doc! {"dropIndexes": "c", "index": "a_1"});
    let refused = rig.rejected("db", doc! {"getMore": id, "collection": "c"});
    assert_eq!(refused, (175, "index 'a_1' dropped".to_owned()));
}

fn capped() -> Rig {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c", "capped": true, "size": 100_000, "max": 5});
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 2}, {"_id": 1}]});
    rig
}

#[test]
fn tailable_cursor_returns_new_documents() {
    let rig = capped();
    let reply = rig.ok("db", doc! {"find": "c", "tailable": true});
    let (ids, id) = batch(&reply);
    assert_eq!(ids, [2, 1]);
    assert_ne!(id, 0);
    let next = doc! {"getMore": id, "collection": "c"};
    assert_eq!(batch(&rig.ok("db", next.clone())), (vec![], id));
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 7}, {"_id": 3}]});
    assert_eq!(batch(&rig.ok("db", next)), (vec![7, 3], id));
}

#[test]
fn tailable_cursor_with_id_filter_returns_each_document_once() {
    for (filter, first, later) in [
        (doc! {"_id": 1}, vec![1], vec![]),
        (doc! {"_id": {"$in": [0, 1, 2]}}, vec![2, 1], vec![0]),
        (doc! {"_id": {"$lt": 5}}, vec![2, 1], vec![0]),
    ] {
        let rig = capped();
        let (ids, id) =
            batch(&rig.ok("db", doc! {"find": "c", "filter": filter, "tailable": true}));
        assert_eq!(ids, first);
        rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 0}]});
        let next = doc! {"getMore": id, "collection": "c"};
        assert_eq!(batch(&rig.ok("db", next.clone())), (later, id));
        assert_eq!(batch(&rig.ok("db", next)), (vec![], id));
    }
}

#[test]
fn overtaken_tailable_cursor_fails() {
    let rig = capped();
    let id = open(&rig, doc! {"find": "c", "tailable": true, "batchSize": 1});
    rig.ok("db", doc! {"getMore": id, "collection": "c"});
    let documents: Vec<Document> = (10..20).map(|n| doc! {"_id": n}).collect();
    rig.ok("db", doc! {"insert": "c", "documents": documents});
    assert_eq!(rig.rejected("db", doc! {"getMore": id, "collection": "c"}).0, 136);
}

#[test]
fn tailable_cursor_on_empty_collection_closes() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c", "capped": true, "size": 100_000});
    assert_eq!(batch(&rig.ok("db", doc! {"find": "c", "tailable": true})), (vec![], 0));
}

#[test]
fn await_data_waits_for_max_time() {
    let rig = capped();
    let id = open(&rig, doc! {"find": "c", "tailable": true, "awaitData": true});
    let began = Instant::now();
    let next = doc! {"getMore": id, "collection": "c", "maxTimeMS": 50};
    assert_eq!(batch(&rig.ok("db", next)), (vec![], id));
    assert!(began.elapsed() >= Duration::from_millis(50));
}

#[test]
fn insert_wakes_await_data_cursor() {
    let rig = capped();
    let id = open(&rig, doc! {"find": "c", "tailable": true, "awaitData": true});
    let other = rig.connect();
    let reply = std::thread::scope(|scope| {
        scope.spawn(|| {
            // The insert may happen just before or while `getMore` waits; `getMore` must return the
            // document either way.
            while other.server.operations().count() == 0 {
                std::thread::yield_now();
            }
            other.ok("db", doc! {"insert": "c", "documents": [{"_id": 9}]});
        });
        rig.ok("db", doc! {"getMore": id, "collection": "c", "maxTimeMS": 60_000})
    });
    assert_eq!(batch(&reply), (vec![9], id));
}

#[test]
fn exhaust_cursor_streams_until_end() {
    let rig = numbered(3);
    let id = open(&rig, doc! {"find": "c", "batchSize": 1});
    let next = doc! {"getMore": id, "collection": "c", "batchSize": 1};
    let request = flagged_request("db", next, &[], MessageFlags::EXHAUST_ALLOWED);
    let ask = || {
        let response = rig.respond(&request);
        (batch(&response.body.as_raw().to_document()).0, response.more)
    };
    assert_eq!(ask(), (vec![2], true));
    assert_eq!(ask(), (vec![3], true));
    assert_eq!(ask(), (vec![], false));
}

#[test]
fn kill_cursors_removes_cursors() {
    let rig = numbered(4);
    let id = open(&rig, doc! {"find": "c", "batchSize": 1});
    let reply = rig.ok("db", doc! {"killCursors": "c", "cursors": [id, 77_i64]});
    let expected = doc! {
        "cursorsKilled": [id], "cursorsNotFound": [77_i64], "cursorsAlive": [],
        "cursorsUnknown": [], "ok": 1.0,
    };
    assert_eq!(reply, expected);
    assert_eq!(rig.rejected("db", doc! {"getMore": id, "collection": "c"}).0, 43);
    assert_eq!(rig.rejected("db", doc! {"killCursors": "c", "cursors": [1]}).0, 14);
    let nothing = rig.ok("db", doc! {"killCursors": "c", "cursors": [null]});
    assert!(nothing.get_array("cursorsNotFound").unwrap().is_empty());
}

#[test]
fn kill_cursors_ignores_named_collection() {
    let rig = numbered(4);
    let id = open(&rig, doc! {"find": "c", "batchSize": 1});
    let reply = rig.ok("other", doc! {"killCursors": "elsewhere", "cursors": [id]});
    assert_eq!(reply.get_array("cursorsKilled").unwrap(), &[id.into()]);
    assert_eq!(rig.rejected("db", doc! {"getMore": id, "collection": "c"}).0, 43);
}

#[test]
fn tailable_cursor_survives_limit() {
    let rig = capped();
    let found = rig.ok("db", doc! {"find": "c", "tailable": true, "limit": 1});
    let id = found.get_document("cursor").unwrap().get_i64("id").unwrap();
    assert_ne!(id, 0);
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 99}]});
    let reply = rig.ok("db", doc! {"getMore": id, "collection": "c"});
    let cursor = reply.get_document("cursor").unwrap();
    assert!(cursor.get_array("nextBatch").unwrap().is_empty());
    assert_eq!(cursor.get_i64("id").unwrap(), id);
}

#[test]
fn max_time_applies_across_batches() {
    let rig = numbered(4).with_test_commands();
    let limited = open(&rig, doc! {"find": "c", "batchSize": 1, "maxTimeMS": 60_000});
    let endless = open(&rig, doc! {"find": "c", "batchSize": 1});
    let next = |id: i64| doc! {"getMore": id, "collection": "c", "batchSize": 1};
    rig.ok("db", next(limited));
    rig.ok("admin", doc! {"configureFailPoint": "maxTimeAlwaysTimeOut", "mode": "alwaysOn"});
    assert_eq!(rig.rejected("db", next(limited)).0, 50);
    assert_eq!(rig.rejected("db", next(limited)).0, 43);
    rig.ok("db", next(endless));
}

#[test]
fn kill_interrupts_waiting_cursor() {
    let rig = capped();
    let id = open(&rig, doc! {"find": "c", "tailable": true, "awaitData": true});
    let other = rig.connect();
    let refused = std::thread::scope(|scope| {
        scope.spawn(|| {
            while other.server.cursors().counts().pinned == 0 {
                std::thread::yield_now();
            }
            other.ok("db", doc! {"killCursors": "c", "cursors": [id]});
        });
        rig.rejected("db", doc! {"getMore": id, "collection": "c", "maxTimeMS": 60_000})
    });
    assert_eq!(refused, (237, "cursor killed".to_owned()));
    assert_eq!(rig.server.cursors().counts().open, 0);
}
