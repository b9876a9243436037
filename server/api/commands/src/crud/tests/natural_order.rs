//! Tests that natural order is insertion order, with client-supplied `_id`s.

use quire_bson::{Bson, Document, doc};
use quire_in_process::Rig;

/// Deliberately unsorted `_id`s, in insertion order.
const FRUIT: [&str; 5] = ["pear", "apple", "quince", "fig", "cherry"];

fn fruit() -> Rig {
    let rig = Rig::new();
    for (n, name) in (0_i32..).zip(FRUIT) {
        let doc = doc! {"_id": name, "n": n, "kind": if n < 3 { "large" } else { "small" }};
        rig.ok("db", doc! {"insert": "c", "documents": [doc]});
    }
    rig
}

fn batch(reply: &Document, name: &str) -> Vec<Document> {
    let batch = reply.get_document("cursor").unwrap().get_array(name).unwrap();
    batch.iter().map(|doc| doc.as_document().unwrap().clone()).collect()
}

fn ids(rig: &Rig, command: Document) -> Vec<String> {
    let found = batch(&rig.ok("db", command), "firstBatch");
    found.iter().map(|doc| doc.get_str("_id").unwrap().to_owned()).collect()
}

#[test]
fn reads_return_insertion_order() {
    let rig = fruit();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"kind": 1}, "name": "kind_1"}]});
    let pipeline =
        |stages: Vec<Document>| doc! {"aggregate": "c", "pipeline": stages, "cursor": {}};
    let backwards: Vec<&str> = FRUIT.into_iter().rev().collect();
    for (command, expected) in [
        (doc! {"find": "c"}, FRUIT.to_vec()),
        (doc! {"find": "c", "limit": 1}, vec!["pear"]),
        (doc! {"find": "c", "skip": 1, "limit": 2}, vec!["apple", "quince"]),
        (doc! {"find": "c", "filter": {"n": {"$gt": 1}}}, vec!["quince", "fig", "cherry"]),
        (doc! {"find": "c", "sort": {"$natural": -1}}, backwards.clone()),
        (doc! {"find": "c", "hint": {"$natural": -1}}, backwards),
        (doc! {"find": "c", "filter": {"kind": "large"}}, vec!["pear", "apple", "quince"]),
        (
            doc! {"find": "c", "sort": {"kind": -1}},
            vec!["cherry", "fig", "quince", "apple", "pear"],
        ),
        (doc! {"find": "c", "sort": {"_id": 1}, "limit": 2}, vec!["apple", "cherry"]),
        (doc! {"find": "c", "hint": "_id_", "limit": 2}, vec!["apple", "cherry"]),
        (
            doc! {"find": "c", "hint": {"$natural": 1}, "sort": {"_id": 1}, "limit": 1},
            vec!["apple"],
        ),
        (doc! {"find": "c", "sort": {"kind": 1, "_id": 1}, "limit": 1}, vec!["apple"]),
        (
            pipeline(vec![doc! {"$match": {"n": {"$ne": 0}}}, doc! {"$limit": 2}]),
            vec!["apple", "quince"],
        ),
    ] {
        assert_eq!(ids(&rig, command.clone()), expected, "{command}");
    }
    let group =
        doc! {"$group": {"_id": null, "first": {"$first": "$_id"}, "all": {"$push": "$_id"}}};
    let grouped = batch(&rig.ok("db", pipeline(vec![group])), "firstBatch");
    let all: Vec<Bson> = FRUIT.into_iter().map(Bson::from).collect();
    assert_eq!(grouped, [doc! {"_id": null, "first": "pear", "all": all}]);
    rig.ok("db", pipeline(vec![doc! {"$match": {}}, doc! {"$out": "copy"}]));
    assert_eq!(ids(&rig, doc! {"find": "copy"}), FRUIT);
}

#[test]
fn cursor_preserves_insertion_order() {
    let rig = fruit();
    let reply = rig.ok("db", doc! {"find": "c", "batchSize": 2});
    let mut found = batch(&reply, "firstBatch");
    let cursor = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    // Neither an update nor a later insert reorders the remaining documents.
    let update = doc! {"q": {"_id": "fig"}, "u": {"$set": {"ripe": true}}};
    rig.ok("db", doc! {"update": "c", "updates": [update]});
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": "banana"}]});
    let more = rig.ok("db", doc! {"getMore": cursor, "collection": "c"});
    found.extend(batch(&more, "nextBatch"));
    let found: Vec<&str> = found.iter().map(|doc| doc.get_str("_id").unwrap()).collect();
    assert_eq!(found, [&FRUIT[..], &["banana"]].concat());
}

#[test]
fn single_writes_pick_first_inserted() {
    let rig = fruit();
    let marked = |rig: &Rig| ids(rig, doc! {"find": "c", "filter": {"mark": 1}});
    let update = doc! {"q": {"n": {"$gte": 0}}, "u": {"$set": {"mark": 1}}};
    rig.ok("db", doc! {"update": "c", "updates": [update]});
    assert_eq!(marked(&rig), ["pear"]);
    let reply = rig.ok("db", doc! {"findAndModify": "c", "remove": true});
    assert_eq!(reply.get_document("value").unwrap().get_str("_id").unwrap(), "pear");
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {}, "limit": 1}]});
    assert_eq!(ids(&rig, doc! {"find": "c"}), FRUIT[2..]);
    // A reinserted document moves to the end.
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": "apple"}]});
    let upsert = doc! {"q": {"_id": "date"}, "u": {"$set": {"n": 7}}, "upsert": true};
    rig.ok("db", doc! {"update": "c", "updates": [upsert]});
    assert_eq!(ids(&rig, doc! {"find": "c"}), ["quince", "fig", "cherry", "apple", "date"]);
}

#[test]
fn clustered_collection_is_ordered_by_id() {
    let rig = Rig::new();
    let index = doc! {"key": {"_id": 1}, "unique": true};
    rig.ok("db", doc! {"create": "c", "clusteredIndex": index});
    for name in FRUIT {
        rig.ok("db", doc! {"insert": "c", "documents": [{"_id": name}]});
    }
    let mut sorted = FRUIT;
    sorted.sort_unstable();
    assert_eq!(ids(&rig, doc! {"find": "c"}), sorted);
    let found = batch(&rig.ok("db", doc! {"find": "c", "showRecordId": true}), "firstBatch");
    assert!(found.iter().all(|doc| matches!(doc.get("$recordId"), Some(Bson::Binary(_)))));
}

#[test]
fn record_ids_are_increasing_and_stable() {
    let rig = fruit();
    let numbers = |rig: &Rig| -> Vec<i64> {
        let found = batch(&rig.ok("db", doc! {"find": "c", "showRecordId": true}), "firstBatch");
        found.iter().map(|doc| doc.get_i64("$recordId").unwrap()).collect()
    };
    let before = numbers(&rig);
    assert!(before.is_sorted() && before.len() == FRUIT.len());
    let update = doc! {"q": {}, "u": {"$set": {"a": 1}}, "multi": true};
    rig.ok("db", doc! {"update": "c", "updates": [update]});
    assert_eq!(numbers(&rig), before);
}

#[test]
fn multi_update_follows_insertion_order() {
    let rig = fruit();
    let index = doc! {"key": {"n": 1}, "name": "n_1", "unique": true};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    // Each document takes the value that the one inserted before it has just released.
    let update = doc! {"q": {}, "u": {"$inc": {"n": -1}}, "multi": true};
    let reply = rig.ok("db", doc! {"update": "c", "updates": [update]});
    assert_eq!(reply.get_i32("nModified").unwrap(), 5, "{reply}");
}

#[test]
fn sort_ties_follow_insertion_order() {
    let rig = fruit();
    for expected in FRUIT {
        let reply = rig.ok("db", doc! {"findAndModify": "c", "sort": {"kind": 1}, "remove": true});
        assert_eq!(reply.get_document("value").unwrap().get_str("_id").unwrap(), expected);
    }
}

#[test]
fn scans_by_id_resume_across_batches() {
    let rig = fruit();
    let listed = doc! {"_id": {"$in": ["apple", "banana", "cherry", "date", "elder", "pear", "z"]}};
    for (filter, direction, expected) in [
        (listed.clone(), 1, vec!["apple", "cherry", "pear"]),
        (listed, -1, vec!["pear", "cherry", "apple"]),
        (doc! {"_id": {"$gt": "apple"}}, 1, vec!["cherry", "fig", "pear", "quince"]),
        (doc! {"_id": {"$lte": "pear"}}, -1, vec!["pear", "fig", "cherry", "apple"]),
    ] {
        let find = doc! {"find": "c", "filter": filter, "sort": {"_id": direction}, "batchSize": 1};
        let mut reply = rig.ok("db", find);
        let mut found = batch(&reply, "firstBatch");
        let cursor =
            |reply: &Document| reply.get_document("cursor").unwrap().get_i64("id").unwrap();
        while cursor(&reply) != 0 {
            reply =
                rig.ok("db", doc! {"getMore": cursor(&reply), "collection": "c", "batchSize": 2});
            found.extend(batch(&reply, "nextBatch"));
        }
        let found: Vec<&str> = found.iter().map(|doc| doc.get_str("_id").unwrap()).collect();
        assert_eq!(found, expected);
    }
}

#[test]
fn id_index_follows_change_of_id_type() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
    let replace = doc! {"q": {"_id": 1}, "u": {"_id": 1.0, "a": 1}};
    rig.ok("db", doc! {"update": "c", "updates": [replace]});
    let stored = batch(&rig.ok("db", doc! {"find": "c"}), "firstBatch");
    let covered = doc! {"find": "c", "projection": {"_id": 1}, "hint": "_id_"};
    assert_eq!(batch(&rig.ok("db", covered), "firstBatch")[0].get("_id"), stored[0].get("_id"));
    assert!(rig.ok("db", doc! {"validate": "c"}).get_bool("valid").unwrap());
}

#[test]
fn distinct_scan_of_id_resumes_at_adjacent_key() {
    let rig = Rig::new();
    let id = |n: u8| {
        Bson::ObjectId(quire_bson::ObjectId::from_bytes([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, n]))
    };
    let documents: Vec<Document> = (0..4).map(|n| doc! {"_id": id(n)}).collect();
    rig.ok("db", doc! {"insert": "c", "documents": documents.clone()});
    let pipeline = vec![doc! {"$sort": {"_id": 1}}, doc! {"$group": {"_id": "$_id"}}];
    let reply =
        rig.ok("db", doc! {"aggregate": "c", "pipeline": pipeline, "cursor": {"batchSize": 1}});
    let cursor = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    let more = rig.ok("db", doc! {"getMore": cursor, "collection": "c"});
    assert_eq!(batch(&reply, "firstBatch").len() + batch(&more, "nextBatch").len(), 4);
}
