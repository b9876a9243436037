//! Tests of `catchUp`: resuming a change stream whose position has been truncated from the log.

use super::{Watcher, delete, insert, name, update};
use quire_bson::{Bson, DocBuf, Document, RawValue, doc};
use quire_change_streams::{ChangeStream, StreamOptions, StreamScope};
use quire_documents::Namespace;
use quire_execution::DocumentGenerator;
use quire_in_process::Rig;
use std::collections::BTreeMap;
use std::time::Duration;

const CATCH_UP: &str = "catchUp";

/// Advances the clock so that later changes fall in a different second.
fn advance_clock(rig: &Rig) {
    rig.host.advance(Duration::from_secs(1));
}

/// Truncates the log past all changes so far.
fn truncate_log(rig: &Rig) {
    // Write two filler entries, because log truncation may retain the last entry.
    for _ in 0..2 {
        rig.ok("db", doc! {"insert": "elsewhere", "documents": [{}]});
    }
    let replica = rig.server.groups().replicated().replica();
    replica.log().compact(replica.applied().index).unwrap();
    rig.ok("db", doc! {"insert": "elsewhere", "documents": [{}]});
}

fn resumed<'a>(rig: &'a Rig, token: &Document) -> Watcher<'a> {
    Watcher::open(rig, "c", doc! {"resumeAfter": token, CATCH_UP: true})
}

fn changed(received: &[Document]) -> Vec<Document> {
    let documents = received.iter().filter(|event| name(event) == "replace");
    documents.map(|event| event.get_document("fullDocument").unwrap().clone()).collect()
}

#[test]
fn catch_up_reports_changed_documents() {
    let rig = Rig::primary();
    insert(&rig, "c", 1..=5);
    advance_clock(&rig);
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    insert(&rig, "c", [6]);
    let token = watcher.all()[0].get_document("_id").unwrap().clone();
    advance_clock(&rig);
    update(&rig, 2, doc! {"$set": {"a": 1}});
    update(&rig, 2, doc! {"$set": {"a": 2}});
    delete(&rig, 3);
    insert(&rig, "c", [7]);
    truncate_log(&rig);
    let plain = doc! {"$changeStream": {"resumeAfter": &token}};
    let plain = doc! {"aggregate": "c", "pipeline": [plain], "cursor": {}};
    assert_eq!(
        rig.rejected("db", plain).0,
        286,
        "drivers expect ChangeStreamHistoryLost without catchUp"
    );
    let mut asking = token.clone();
    asking.insert(CATCH_UP, true);
    for options in [doc! {"resumeAfter": &token, CATCH_UP: true}, doc! {"resumeAfter": asking}] {
        let mut watcher = Watcher::open(&rig, "c", options);
        let received = watcher.all();
        let names: Vec<String> = received.iter().map(name).collect();
        assert_eq!(names, ["remaining", "replace", "replace", "replace"]);
        assert!(received.iter().all(|event| event.get_bool(CATCH_UP).unwrap()));
        let remaining = doc! {
            "after": Bson::MinKey, "through": Bson::MaxKey, "ids": [1, 2, 4, 5, 6, 7],
        };
        assert_eq!(received[0].get_document("remaining").unwrap(), &remaining);
        assert_eq!(received[1].get_document("documentKey").unwrap(), &doc! {"_id": 2});
        // The resume token is from the insert of document 6. Catch-up repeats all changes made in
        // the same second as the token, so document 6 is reported again.
        assert_eq!(changed(&received), [doc! {"_id": 2, "a": 2}, doc! {"_id": 6}, doc! {"_id": 7}]);
        insert(&rig, "c", [8]);
        let next = watcher.all();
        assert_eq!(next.iter().map(name).collect::<Vec<_>>(), ["insert"]);
        assert!(
            next[0].get(CATCH_UP).is_none(),
            "the stream returns regular events after catching up"
        );
        assert_eq!(next[0].get_document("_id").unwrap().len(), 1);
        delete(&rig, 8);
    }
}

#[test]
fn idle_token_identifies_collection() {
    let rig = Rig::primary();
    insert(&rig, "c", 1..=5);
    let mut watcher = Watcher::open(&rig, "c", doc! {CATCH_UP: true});
    advance_clock(&rig);
    insert(&rig, "elsewhere", [1]);
    assert!(watcher.all().is_empty());
    advance_clock(&rig);
    update(&rig, 4, doc! {"a": 1});
    truncate_log(&rig);
    assert_eq!(changed(&resumed(&rig, &watcher.token).all()), [doc! {"_id": 4, "a": 1}]);
}

#[test]
fn replaced_collection_is_reported_in_full() {
    let rig = Rig::primary();
    insert(&rig, "c", [1, 2]);
    insert(&rig, "other", [2, 3]);
    advance_clock(&rig);
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    insert(&rig, "c", [4]);
    let token = watcher.all()[0].get_document("_id").unwrap().clone();
    rig.ok("db", doc! {"drop": "c"});
    truncate_log(&rig);
    let received = resumed(&rig, &token).all();
    let ids = |received: &[Document]| {
        received[0].get_document("remaining").unwrap().get_array("ids").unwrap().clone()
    };
    assert_eq!((received.len(), ids(&received).len()), (1, 0), "no documents remain");
    let mut behind = resumed(&rig, received[0].get_document("_id").unwrap());
    assert!(behind.all().is_empty(), "the drop is reported only once");
    advance_clock(&rig);
    rig.ok("admin", doc! {"renameCollection": "db.other", "to": "db.c"});
    truncate_log(&rig);
    let received = resumed(&rig, &token).all();
    assert_eq!(ids(&received), [Bson::from(2), 3.into()]);
    assert_eq!(changed(&received), [doc! {"_id": 2}, doc! {"_id": 3}]);
}

/// Applies a change event to a client-side copy of the collection, asserting that regular
/// (non-catch-up) events are consistent with the copy.
fn apply_event(copy: &mut BTreeMap<i32, Document>, event: &Document) {
    let id = || event.get_document("documentKey").unwrap().get_i32("_id").unwrap();
    let full = || event.get_document("fullDocument").unwrap().clone();
    match name(event).as_str() {
        "remaining" => {
            let received = event.get_document("remaining").unwrap();
            let after = received.get_i32("after").unwrap_or(i32::MIN);
            let through = received.get_i32("through").unwrap_or(i32::MAX);
            let ids = received.get_array("ids").unwrap();
            let ids: Vec<i32> = ids.iter().map(|id| id.as_i32().unwrap()).collect();
            let remains = |id: i32| id <= after || id > through || ids.binary_search(&id).is_ok();
            copy.retain(|id, _| remains(*id));
        }
        "replace" => _ = copy.insert(id(), full()),
        "insert" => assert!(copy.insert(id(), full()).is_none(), "duplicate insert event: {event}"),
        "update" => {
            let known = copy.get_mut(&id()).expect("update event for an unknown document");
            let change = event.get_document("updateDescription").unwrap();
            known.extend(change.get_document("updatedFields").unwrap().clone());
        }
        "delete" => _ = copy.remove(&id()),
        unknown => panic!("{unknown}"),
    }
}

/// The client resumes after every event while writes continue, and the log is truncated again
/// midway.
#[test]
fn catch_up_converges_under_concurrent_writes() {
    let rig = Rig::primary();
    // Insert enough documents that the catch-up scan needs several steps.
    insert(&rig, "c", (0..2500).map(|n| 2 * n));
    advance_clock(&rig);
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    insert(&rig, "c", [5001]);
    let mut token = watcher.all()[0].get_document("_id").unwrap().clone();
    let stored = || {
        let all = rig.stored("db", "c").into_iter();
        all.map(|doc| (doc.get_i32("_id").unwrap(), doc)).collect::<BTreeMap<_, _>>()
    };
    let mut copy = stored();
    advance_clock(&rig);
    let change = |n: i32| {
        update(&rig, n * 7919 % 2500 * 2, doc! {"$set": {"a": n}});
        delete(&rig, n * 6007 % 2500 * 2);
        insert(&rig, "c", [n * 4001 % 2500 * 2 + 1]);
    };
    (1..=40).for_each(change);
    truncate_log(&rig);
    let mut kinds = BTreeMap::<String, usize>::new();
    for n in 41.. {
        if n <= 120 {
            change(n);
        }
        if n == 80 {
            truncate_log(&rig);
        }
        // Some clients keep only `_data` from the token, and pass the same options on every resume.
        let kept = doc! {"_data": token.get_str("_data").unwrap(), CATCH_UP: true};
        let mut watcher = Watcher::open(&rig, "c", doc! {"resumeAfter": kept});
        let next = std::mem::take(&mut watcher.first).into_iter().next();
        let Some(event) = next.or_else(|| watcher.next(1).into_iter().next()) else { break };
        apply_event(&mut copy, &event);
        *kinds.entry(name(&event)).or_default() += 1;
        token = event.get_document("_id").unwrap().clone();
    }
    assert!(copy == stored(), "after {kinds:?}");
    assert!(kinds["remaining"] >= 4, "{kinds:?}");
}

#[test]
fn unsupported_catch_up_is_rejected() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"create": "capped", "capped": true, "size": 4096});
    insert(&rig, "capped", [1]);
    let watcher = Watcher::open(&rig, "capped", doc! {});
    truncate_log(&rig);
    let old = doc! {CATCH_UP: true, "resumeAfter": &watcher.token};
    let needs_images = doc! {CATCH_UP: true, "fullDocumentBeforeChange": "required"};
    let split = doc! {"$changeStreamSplitLargeEvent": {}};
    for (on, options, behind, code) in [
        (Bson::from("capped"), old, None, 286),
        (1.into(), doc! {CATCH_UP: true}, None, 72),
        ("c".into(), needs_images, None, 72),
        ("c".into(), doc! {CATCH_UP: true}, Some(split), 72),
        ("c".into(), doc! {CATCH_UP: 1}, None, 14),
    ] {
        let stages = [doc! {"$changeStream": options}].into_iter().chain(behind);
        let stages: Vec<Document> = stages.collect();
        let command = doc! {"aggregate": on, "pipeline": stages, "cursor": {}};
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
}

/// Simulates a client that switches to a lagging member.
#[test]
fn catch_up_waits_for_future_token() {
    let rig = Rig::primary();
    insert(&rig, "c", 1..=5);
    let idle = Watcher::open(&rig, "c", doc! {CATCH_UP: true}).token;
    truncate_log(&rig);
    let begun = resumed(&rig, &idle).first[0].get_document("_id").unwrap().clone();
    let text = begun.get_str("_data").unwrap();
    // In the resume token's hex string, the seconds follow the timestamp's type byte.
    let seconds = u32::from_str_radix(&text[2..10], 16).unwrap() + 1;
    let later = doc! {"_data": format!("{}{seconds:08X}{}", &text[..2], &text[10..])};
    let mut watcher = resumed(&rig, &later);
    assert!(watcher.all().is_empty());
    update(&rig, 2, doc! {"a": 1});
    assert!(watcher.all().is_empty(), "the document may change again before the token's timestamp");
    advance_clock(&rig);
    advance_clock(&rig);
    update(&rig, 4, doc! {"a": 2});
    let received = changed(&watcher.all());
    assert!(received.contains(&doc! {"_id": 2, "a": 1}), "{received:?}");
    assert!(received.contains(&doc! {"_id": 4, "a": 2}), "{received:?}");
}

#[test]
fn catch_up_after_rename_reports_all_documents() {
    let rig = Rig::primary();
    insert(&rig, "other", [2, 3]);
    advance_clock(&rig);
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    rig.ok("admin", doc! {"renameCollection": "db.other", "to": "db.c"});
    let renamed = watcher.all()[0].get_document("_id").unwrap().clone();
    truncate_log(&rig);
    let received = resumed(&rig, &renamed).all();
    assert_eq!(changed(&received), [doc! {"_id": 2}, doc! {"_id": 3}]);
}

/// Every resume token contains the `_id` that the catch-up scan has reached. A very long `_id` must
/// not inflate memory use.
#[test]
fn long_ids_use_bounded_memory() {
    let rig = Rig::primary();
    insert(&rig, "c", 1..=60);
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": "x".repeat(300_000)}]});
    let idle = Watcher::open(&rig, "c", doc! {CATCH_UP: true}).token;
    truncate_log(&rig);
    let stage = doc! {"$changeStream": {"resumeAfter": idle, CATCH_UP: true}};
    rig.ok("db", doc! {"aggregate": "c", "pipeline": [stage], "cursor": {"batchSize": 1}});
    let used = rig.server.workspace().memory.used();
    assert!(used < 8 << 20, "{used} bytes are buffered for the client");
}

#[test]
fn lagging_token_identifies_collection() {
    let rig = Rig::primary();
    insert(&rig, "c", 1..=3);
    advance_clock(&rig);
    let idle = Watcher::open(&rig, "c", doc! {CATCH_UP: true}).token;
    for _ in 0..4 {
        let long = doc! {"text": "x".repeat(200_000)};
        rig.ok("db", doc! {"insert": "elsewhere", "documents": [long]});
    }
    let options = DocBuf::from(&doc! {"resumeAfter": idle, CATCH_UP: true});
    let options = StreamOptions::parse(RawValue::Document(options.as_raw())).unwrap();
    let scope = StreamScope::Collection(Namespace::new("db", "c").unwrap());
    let (group, feed) = (rig.server.groups().replicated(), rig.server.changes().clone());
    let pipeline = quire_query::pipeline::Pipeline::default();
    let mut stream = ChangeStream::open(feed, scope, options, pipeline, group.replica().applied());
    assert!(stream.next_batch(&group.documents.view()).unwrap().is_empty() && stream.has_backlog());
    let behind = stream.resume_token().unwrap().as_raw().to_document();
    advance_clock(&rig);
    update(&rig, 2, doc! {"a": 1});
    truncate_log(&rig);
    assert_eq!(changed(&resumed(&rig, &behind).all()), [doc! {"_id": 2, "a": 1}]);
}
