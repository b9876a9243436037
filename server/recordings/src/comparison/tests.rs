use super::Comparison;
use crate::exchange::ExchangeOutcome;
use crate::id_mapping::IdMapping;
use crate::run_time::RunTime;
use quire_bson::{Bson, DateTime, Document, ObjectId, Timestamp, bson, doc};

const BEGAN: i64 = 1_700_000_000_000;

/// Compares each (expected, actual) pair of replies to `command`, in order. If the last pair
/// differs, returns the field path and the two values.
fn compare(command: &Document, replies: &[(Document, Document)]) -> Option<[String; 3]> {
    let mut names = IdMapping::default();
    let runs =
        [0, 86_400_000].map(|later| RunTime { began: BEGAN + later, now: BEGAN + later + 10 });
    let mut last = None;
    for (expected, found) in replies {
        let mut comparison = Comparison { names: &mut names, runs };
        let [expected, found] =
            [expected, found].map(|reply| ExchangeOutcome::Reply(reply.clone()));
        let difference = comparison.responses(command, &expected, &found).err();
        last = difference.map(|found| [found.location, found.expected, found.found]);
    }
    last
}

fn find(expected: Document, found: Document) -> Option<[String; 3]> {
    compare(&doc! { "find": "c" }, &[(expected, found)])
}

fn batch(id: i64, documents: Bson) -> Document {
    doc! { "cursor": { "firstBatch": documents, "id": id, "ns": "db.c" }, "ok": 1.0 }
}

fn id(number: u8) -> ObjectId {
    ObjectId::from_bytes([number; 12])
}

#[test]
fn generated_ids_and_times_compare_equal() {
    let reply = |later: i64, name: u8, cursor: i64| {
        let at = DateTime::from_millis(BEGAN + later);
        let time = Timestamp { time: u32::try_from((BEGAN + later) / 1000).unwrap(), increment: 1 };
        let mut reply = batch(cursor, bson!([{ "_id": id(name), "at": at, "time": time }]));
        reply.extend(doc! { "operationTime": time, "electionId": id(name) });
        reply
    };
    let mut found = reply(86_400_009, 2, 88);
    // `$clusterTime` is not recorded.
    found.insert("$clusterTime", doc! { "signature": { "keyId": 1_i64 } });
    assert_eq!(find(reply(5, 1, 77), found), None);
    // The id mapping must be one-to-one.
    let twice = |name: u8, other: u8| batch(0, bson!([{ "_id": id(name) }, { "_id": id(other) }]));
    assert!(find(twice(1, 2), twice(3, 4)).is_none() && find(twice(1, 1), twice(3, 4)).is_some());
    assert!(find(twice(1, 2), twice(3, 3)).is_some());
    // Ids of different types never match.
    let number = batch(0, bson!([{ "_id": 5_i64 }, { "_id": id(2) }]));
    assert!(find(twice(1, 2), number).is_some());
}

#[test]
fn resume_tokens_need_no_unique_mapping() {
    let token = |text: &str| {
        doc! { "cursor": { "postBatchResumeToken": { "_data": text }, "id": 7_i64 }, "ok": 1.0 }
    };
    let replies = [(token("a"), token("x")), (token("b"), token("x")), (token("a"), token("y"))];
    assert_eq!(compare(&doc! { "getMore": 7_i64 }, &replies), None);
}

#[test]
fn first_difference_is_reported_with_path() {
    let check = |difference: Option<[String; 3]>, wanted: [&str; 3]| {
        assert_eq!(difference, Some(wanted.map(str::to_owned)));
    };
    let (one, two) = (batch(0, bson!([{ "a": 1 }])), batch(0, bson!([{ "a": 1 }, { "a": 2 }])));
    check(find(one.clone(), two), ["cursor.firstBatch", "1 item", "2 items"]);
    let long = batch(0, bson!([{ "a": 1_i64 }]));
    check(find(one.clone(), long), ["cursor.firstBatch.0.a", "1 (Int32)", "1 (Int64)"]);
    let text = batch(0, bson!([{ "a": "1" }]));
    check(find(one.clone(), text), ["cursor.firstBatch.0.a", "1", "\"1\""]);
    let more = batch(0, bson!([{ "a": 1, "b": null }]));
    check(find(one.clone(), more.clone()), ["cursor.firstBatch.0.b", "nothing", "null"]);
    check(find(more, one.clone()), ["cursor.firstBatch.0.b", "null", "nothing"]);
    check(find(batch(7, bson!([])), batch(0, bson!([]))), ["cursor.id", "7", "0"]);
    let failed = doc! { "ok": 0.0, "code": 59, "errmsg": "no such command: 'find'" };
    check(find(one, failed), ["", "ok", "error 59: no such command: 'find'"]);
}

#[test]
fn numbers_in_error_messages_are_ignored() {
    let failed = |code: i32, text: &str| doc! { "ok": 0.0, "code": code, "errmsg": text };
    let of_cursor = |id: i64| failed(43, &format!("cursor id {id} not found"));
    assert_eq!(find(of_cursor(77), of_cursor(88)), None);
    let other = find(of_cursor(77), failed(43, "the cursor has gone"));
    assert_eq!(other.map(|[check, ..]| check).as_deref(), Some("errmsg"));
    assert!(find(of_cursor(77), failed(50, "cursor id 77 not found")).is_some());
}

#[test]
fn diagnostic_replies_compare_only_success() {
    let status = |uptime: i32| doc! { "uptime": uptime, "ok": 1.0 };
    for command in [doc! { "serverStatus": 1 }, doc! { "buildinfo": 1 }] {
        assert_eq!(compare(&command, &[(status(1), status(2))]), None, "{command}");
        let failed = doc! { "ok": 0.0, "code": 13 };
        assert!(compare(&command, &[(status(1), failed)]).is_some(), "{command}");
    }
    let stats = doc! { "aggregate": "c", "pipeline": [{ "$indexStats": {} }] };
    let [one, two] = [1, 2].map(|ops| batch(0, bson!([{ "ops": ops }])));
    assert_eq!(compare(&stats, &[(one.clone(), two.clone())]), None);
    assert!(compare(&doc! { "aggregate": "c", "pipeline": [] }, &[(one, two)]).is_some());
    let list = |bytes: i64, name: &str| {
        doc! { "databases": [{ "name": name, "sizeOnDisk": bytes }], "totalSize": bytes, "ok": 1.0 }
    };
    let command = doc! { "listDatabases": 1 };
    assert_eq!(compare(&command, &[(list(1, "a"), list(2, "a"))]), None);
    assert!(compare(&command, &[(list(1, "a"), list(1, "b"))]).is_some());
}

#[test]
fn closed_connection_differs_from_reply() {
    let mut names = IdMapping::default();
    let runs = [RunTime { began: 0, now: 0 }; 2];
    let mut comparison = Comparison { names: &mut names, runs };
    let command = doc! { "ping": 1 };
    let reply = ExchangeOutcome::Reply(doc! { "ok": 1.0 });
    let found = comparison.responses(&command, &reply, &ExchangeOutcome::HangUp).unwrap_err();
    assert_eq!((&*found.expected, &*found.found), ("ok", "no reply"));
    for (expected, found) in
        [(ExchangeOutcome::HangUp, ExchangeOutcome::HangUp), (ExchangeOutcome::NoReply, reply)]
    {
        assert_eq!(comparison.responses(&command, &expected, &found), Ok(()));
    }
}
