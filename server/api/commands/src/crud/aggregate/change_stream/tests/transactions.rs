//! Tests of change events for multi-document transactions.

use super::{Watcher, insert, name};
use quire_bson::{Binary, BinarySubtype, Bson, Document, doc};
use quire_in_process::Rig;

fn commit(rig: &Rig, number: i64, statements: &[Document]) {
    let session = Binary { subtype: BinarySubtype::Uuid, bytes: vec![7; 16] };
    let within = |command: &Document| {
        let mut command = command.clone();
        command.insert("lsid", doc! {"id": session.clone()});
        command.insert("txnNumber", number);
        command.insert("autocommit", false);
        command
    };
    for (n, statement) in statements.iter().enumerate() {
        let mut statement = within(statement);
        if n == 0 {
            statement.insert("startTransaction", true);
        }
        rig.ok("db", statement);
    }
    rig.ok("admin", within(&doc! {"commitTransaction": 1}));
}

fn change(change: Document) -> Document {
    doc! {"update": "c", "updates": [{"q": {"_id": 1}, "u": change}]}
}

fn removal(id: i32) -> Document {
    doc! {"delete": "c", "deletes": [{"q": {"_id": id}, "limit": 1}]}
}

fn names(received: &[Document]) -> Vec<String> {
    received.iter().map(name).collect()
}

#[test]
fn events_share_timestamp_and_are_resumable() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    let mut watcher = Watcher::open(&rig, 1, doc! {});
    let statements = [
        doc! {"insert": "c", "documents": [{"_id": 2}, {"_id": 3}]},
        change(doc! {"$set": {"a": 1}}),
        doc! {"insert": "new", "documents": [{"_id": 1}]},
        removal(2),
    ];
    commit(&rig, 5, &statements);
    insert(&rig, "c", [4]);
    let received = watcher.all();
    assert_eq!(names(&received), ["insert", "insert", "update", "insert", "delete", "insert"]);
    let (within, behind) = received.split_at(5);
    for field in ["clusterTime", "wallTime", "txnNumber", "lsid"] {
        let first = within[0].get(field);
        assert!(first.is_some() && within.iter().all(|event| event.get(field) == first), "{field}");
    }
    assert_eq!(within[0].get_i64("txnNumber").unwrap(), 5);
    assert!(behind[0].get("txnNumber").is_none() && behind[0].get("lsid").is_none());
    let time = within[0].get_timestamp("clusterTime").unwrap();
    for (on, count) in [(Bson::from(1), 6), (Bson::from("c"), 5)] {
        let all = Watcher::open(&rig, on.clone(), doc! {"startAtOperationTime": time}).all();
        assert_eq!(all.len(), count, "{on}");
        for (place, event) in (1..).zip(&all) {
            let token = event.get_document("_id").unwrap();
            let mut resumed = Watcher::open(&rig, on.clone(), doc! {"resumeAfter": token});
            assert_eq!(resumed.all(), all[place..], "{on} after event {place}");
        }
    }
}

#[test]
fn each_change_has_own_pre_image() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"create": "c", "changeStreamPreAndPostImages": {"enabled": true}});
    insert(&rig, "c", [1]);
    let options = doc! {"fullDocument": "required", "fullDocumentBeforeChange": "required"};
    let mut watcher = Watcher::open(&rig, "c", options);
    let statements = [
        change(doc! {"$set": {"a": 1}}),
        doc! {"insert": "c", "documents": [{"_id": 0}]},
        change(doc! {"$inc": {"a": 1}}),
        removal(0),
        removal(1),
    ];
    commit(&rig, 1, &statements);
    let state = |doc: Document| Some(Bson::from(doc));
    let expected = [
        [state(doc! {"_id": 1}), state(doc! {"_id": 1, "a": 1})],
        [None, state(doc! {"_id": 0})],
        [state(doc! {"_id": 1, "a": 1}), state(doc! {"_id": 1, "a": 2})],
        [state(doc! {"_id": 0}), None],
        [state(doc! {"_id": 1, "a": 2}), None],
    ];
    let received = watcher.all();
    let images = |event: &Document| {
        ["fullDocumentBeforeChange", "fullDocument"].map(|field| event.get(field).cloned())
    };
    assert_eq!(received.iter().map(images).collect::<Vec<_>>(), expected);
}

#[test]
fn events_before_missing_pre_image_are_returned() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    let mut watcher = Watcher::open(&rig, "c", doc! {"fullDocumentBeforeChange": "required"});
    let added = doc! {"insert": "c", "documents": [{"_id": 2}]};
    commit(&rig, 1, &[added, change(doc! {"$set": {"a": 1}})]);
    assert_eq!(names(&watcher.next(1)), ["insert"]);
    assert_eq!(rig.run("db", watcher.get_more(1, 1)).get_i32("code").unwrap(), 47);
}

#[test]
fn ddl_in_transaction_is_reported() {
    let rig = Rig::primary();
    let mut watcher = Watcher::open(&rig, "new", doc! {"showExpandedEvents": true});
    let statements = [
        doc! {"create": "new"},
        doc! {"createIndexes": "new", "indexes": [{"key": {"a": 1}, "name": "a_1"}]},
        doc! {"insert": "new", "documents": [{"_id": 1}]},
    ];
    commit(&rig, 1, &statements);
    let received = watcher.all();
    assert_eq!(names(&received), ["create", "createIndexes", "insert"]);
    for field in ["clusterTime", "txnNumber", "lsid", "collectionUUID"] {
        let first = received[0].get(field);
        assert!(
            first.is_some() && received.iter().all(|event| event.get(field) == first),
            "{field}"
        );
    }
    let index = doc! {"indexes": [{"v": 2, "key": {"a": 1}, "name": "a_1"}]};
    assert_eq!(received[1].get_document("operationDescription").unwrap(), &index);
}
