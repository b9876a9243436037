//! Tests of queries whose work must not grow with the collection. Each result is compared with
//! that of a collection scan.

use quire_bson::{Bson, Document, doc};
use quire_rig::{Rig, first_batch};

const DOCUMENTS: i32 = 2000;

/// Ten groups by `k`, in which `t` is unique.
fn rig() -> Rig {
    let rig = Rig::new();
    let documents = (0..DOCUMENTS).map(|n| {
        let tags = vec![n % 7, 7 + n % 3];
        doc! {"_id": n, "k": n % 10, "t": n * 7919 % DOCUMENTS, "v": n % 13, "tags": tags}
    });
    insert(&rig, documents.collect());
    for key in [doc! {"k": 1, "t": 1}, doc! {"tags": 1}] {
        index(&rig, key);
    }
    rig
}

fn insert(rig: &Rig, documents: Vec<Document>) {
    rig.ok("db", doc! {"insert": "c", "documents": documents});
}

fn index(rig: &Rig, key: Document) {
    let name = key.keys().cloned().collect::<Vec<_>>().join("_");
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": key, "name": name}]});
}

fn aggregate(stages: Vec<Document>) -> Document {
    doc! {"aggregate": "c", "pipeline": stages, "cursor": {"batchSize": 10_000}}
}

fn grouped(mut stages: Vec<Document>, group: Document) -> Document {
    stages.extend([doc! {"$group": group}, doc! {"$sort": {"_id": 1}}]);
    aggregate(stages)
}

/// Returns the keys and documents that a command examines.
fn examined(rig: &Rig, command: &Document) -> (i32, i32) {
    let reply = rig.ok("db", doc! {"explain": command, "verbosity": "executionStats"});
    let shown = match reply.get_array("stages") {
        Ok(stages) => stages[0].as_document().unwrap().get_document("$cursor").unwrap(),
        Err(_) => &reply,
    };
    let number = |name| shown.get_document("executionStats").unwrap().get_i32(name).unwrap();
    (number("totalKeysExamined"), number("totalDocsExamined"))
}

#[track_caller]
fn check(rig: &Rig, command: &Document, keys_max: i32, documents_max: i32) {
    let mut unindexed = command.clone();
    unindexed.insert("hint", doc! {"$natural": 1});
    assert_eq!(rig.ok("db", command.clone()), rig.ok("db", unindexed), "{command}");
    let (keys, documents) = examined(rig, command);
    assert!(keys <= keys_max && documents <= documents_max, "{keys}, {documents}: {command}");
}

#[test]
fn group_reads_one_document_per_key() {
    let rig = rig();
    let sort = |k: i32, t: i32| doc! {"$sort": {"k": k, "t": t}};
    let some = doc! {"$match": {"k": {"$in": [2, 5]}}};
    let ranked = doc! {"sortBy": {"t": -1}, "output": "$v"};
    for (stages, group, documents) in [
        (vec![], doc! {"_id": "$k"}, 0),
        (vec![], doc! {"_id": {"key": "$k"}, "t": {"$max": "$t"}}, 0),
        (vec![sort(1, 1)], doc! {"_id": "$k", "v": {"$first": "$$ROOT"}}, 10),
        (vec![sort(-1, -1)], doc! {"_id": "$k", "v": {"$first": "$v"}}, 10),
        (vec![sort(1, -1)], doc! {"_id": "$k", "v": {"$last": "$v"}, "t": {"$last": "$t"}}, 10),
        (vec![doc! {"$sort": {"t": 1}}], doc! {"_id": "$k", "t": {"$last": "$t"}}, 0),
        (vec![], doc! {"_id": "$k", "v": {"$top": &ranked}}, 10),
        (vec![some.clone()], doc! {"_id": "$k", "v": {"$bottom": &ranked}}, 2),
        (vec![doc! {"$match": {"k": 3}}], doc! {"_id": null, "t": {"$min": "$t"}}, 0),
    ] {
        check(&rig, &grouped(stages, group), 100, documents);
    }
    let last = || doc! {"_id": "$k", "t": {"$last": "$t"}};
    check(&rig, &grouped(vec![doc! {"$match": {"v": 3}}, sort(1, 1)], last()), 500, 400);
    check(&rig, &grouped(vec![doc! {"$match": {"t": {"$lt": 900}}}, sort(1, 1)], last()), 400, 0);
    // These need more than one document per group.
    for (stages, group) in [
        (vec![sort(1, 1)], doc! {"_id": "$k", "a": {"$first": "$t"}, "b": {"$last": "$t"}}),
        (vec![some], doc! {"_id": "$k", "a": {"$max": "$t"}, "n": {"$sum": 1}}),
        (vec![sort(1, 1), doc! {"$limit": 300}], last()),
        (vec![doc! {"$sort": {"v": 1, "t": 1}}], last()),
        (vec![], doc! {"_id": "$tags"}),
    ] {
        check(&rig, &grouped(stages, group), DOCUMENTS, DOCUMENTS);
    }
}

#[test]
fn distinct_scan_separates_null_from_missing() {
    let rig = Rig::new();
    let values = [None, Some(Bson::Null), Some(1.into()), Some(Bson::MinKey)];
    let documents = (0..160).map(|n| {
        let fields = [("a", &values[n % 4]), ("b", &values[n / 4 % 3])];
        fields.into_iter().filter_map(|(name, it)| Some((name.to_owned(), it.clone()?))).collect()
    });
    insert(&rig, documents.collect());
    index(&rig, doc! {"a": 1, "b": 1});
    for command in [
        grouped(vec![], doc! {"_id": "$a", "b": {"$min": "$b"}}),
        grouped(vec![], doc! {"_id": {"a": "$a", "b": "$b"}}),
        doc! {"distinct": "c", "key": "a"},
    ] {
        check(&rig, &command, 160, 0);
    }
}

#[test]
fn distinct_uses_multikey_index() {
    let rig = rig();
    let distinct = |query| doc! {"distinct": "c", "key": "tags", "query": query};
    insert(&rig, vec![doc! {"tags": []}, doc! {}, doc! {"tags": [[1], 20]}]);
    check(&rig, &distinct(doc! {}), 100, 15);
    insert(&rig, vec![doc! {"tags": [null]}]);
    check(&rig, &distinct(doc! {}), 100, 15);
    // The other elements of the matching arrays are values too.
    check(&rig, &distinct(doc! {"tags": 1}), DOCUMENTS, DOCUMENTS);
    index(&rig, doc! {"v": 1, "tags": 1});
    check(&rig, &distinct(doc! {"v": 4}), 100, 10);
}

#[test]
fn skipped_and_counted_documents_are_not_fetched() {
    let rig = rig();
    let page = |filter: Document, skip: i32| {
        doc! {"find": "c", "filter": filter, "sort": {"k": -1, "t": -1}, "skip": skip, "limit": 5}
    };
    check(&rig, &page(doc! {}, 1500), 1505, 5);
    check(&rig, &page(doc! {"k": {"$in": [1, 2, 3]}}, 200), 205, 5);
    check(&rig, &page(doc! {"t": {"$mod": [3, 0]}}, 300), DOCUMENTS, 5);
    check(&rig, &page(doc! {"v": 1}, 100), DOCUMENTS, DOCUMENTS);
    check(&rig, &page(doc! {}, 5000), DOCUMENTS, 0);
    let stages = vec![doc! {"$sort": {"k": 1, "t": 1}}, doc! {"$skip": 700}, doc! {"$limit": 3}];
    check(&rig, &aggregate(stages), 703, 3);
    check(&rig, &doc! {"count": "c", "query": {"tags": {"$gte": 5}}}, 2 * DOCUMENTS, 0);
    let tagged = doc! {"find": "c", "filter": {"tags": {"$gte": 5}}, "skip": DOCUMENTS - 2};
    assert_eq!(first_batch(&rig.ok("db", tagged.clone())).len(), 2);
    assert_eq!(examined(&rig, &tagged).1, 2);
}

#[test]
fn scan_seeks_to_range_on_later_key() {
    let filter = doc! {"k": {"$gte": 0}, "t": {"$gte": 1000, "$lt": 1020}};
    check(&rig(), &doc! {"find": "c", "filter": filter, "sort": {"t": 1}}, 80, 20);
}
