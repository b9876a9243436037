//! The slow query log and the profiler.

use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, first_batch};

fn rig() -> Rig {
    let rig = Rig::new();
    let documents: Vec<Document> = (0..6).map(|n| doc! {"_id": n, "a": n}).collect();
    rig.ok("test", doc! {"insert": "c", "documents": documents});
    rig.ok("test", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}]});
    rig.ok("test", doc! {"profile": 2});
    rig
}

fn records(rig: &Rig) -> Vec<Document> {
    let records = rig.stored("test", "system.profile");
    rig.ok("test", doc! {"profile": 0});
    rig.ok("test", doc! {"drop": "system.profile"});
    rig.ok("test", doc! {"profile": 2});
    records
}

fn assert_fields(record: &Document, expected: Document) {
    for (name, value) in expected {
        assert_eq!(record.get(&name), Some(&value), "{name} of {record}");
    }
}

#[test]
fn each_update_statement_is_profiled() {
    let rig = rig();
    rig.ok(
        "test",
        doc! {"update": "c", "updates": [
            {"q": {"a": {"$gte": 4}}, "u": {"$set": {"b": 1}}, "multi": true, "hint": "a_1"},
            {"q": {"_id": 0}, "u": {"$set": {"a": 0}}},
            {"q": {"x": 1}, "u": {"$set": {"y": 1}}, "upsert": true},
        ]},
    );
    let records = records(&rig);
    assert_eq!(records.len(), 3, "{records:#?}");
    for record in &records {
        assert_fields(record, doc! {"op": "update", "ns": "test.c"});
        assert!(!record.contains_key("responseLength"), "{record}");
    }
    let many = doc! {
        "q": {"a": {"$gte": 4}}, "u": {"$set": {"b": 1}}, "multi": true, "upsert": false, "hint": "a_1",
    };
    assert_fields(
        &records[0],
        doc! {
            "command": many, "planSummary": "IXSCAN { a: 1 }", "keysExamined": 2_i64,
            "docsExamined": 2_i64, "nMatched": 2_i64, "nModified": 2_i64,
        },
    );
    let one = doc! {"q": {"_id": 0}, "u": {"$set": {"a": 0}}, "multi": false, "upsert": false};
    assert_fields(
        &records[1],
        doc! {
            "command": one, "planSummary": "EXPRESS_IXSCAN { _id: 1 },EXPRESS_UPDATE",
            "docsExamined": 1_i64, "nMatched": 1_i64, "nModified": 0_i64,
        },
    );
    assert_fields(
        &records[2],
        doc! {"planSummary": "COLLSCAN", "nMatched": 0_i64, "nModified": 0_i64, "nUpserted": 1_i64},
    );
}

#[test]
fn each_delete_is_profiled_with_its_error() {
    let rig = rig();
    let deletes = doc! {"delete": "c", "ordered": false, "deletes": [
        {"q": {"a": 1}, "limit": 1},
        {"q": {"a": {"$nonsense": 1}}, "limit": 0},
        {"q": {"_id": 3}, "limit": 0, "collation": {"locale": "simple"}},
    ]};
    assert_eq!(rig.rejected("test", deletes).0, 2);
    let records = records(&rig);
    assert_eq!(records.len(), 3, "{records:#?}");
    let command = doc! {"q": {"a": 1}, "limit": 1};
    assert_fields(
        &records[0],
        doc! {"op": "remove", "command": command, "planSummary": "IXSCAN { a: 1 }", "ndeleted": 1_i64},
    );
    assert_fields(&records[1], doc! {"op": "remove", "ok": 0, "errCode": 2});
    assert!(!records[1].contains_key("ndeleted"), "{records:#?}");
    let command = doc! {"q": {"_id": 3}, "limit": 0, "collation": {"locale": "simple"}};
    assert_fields(&records[2], doc! {"command": command, "ndeleted": 1_i64});
}

#[test]
fn bulk_write_is_profiled_in_target_database() {
    let rig = rig();
    rig.ok(
        "admin",
        doc! {"bulkWrite": 1, "nsInfo": [{"ns": "test.c"}], "ops": [
            {"update": 0, "filter": {"a": 2}, "updateMods": {"$inc": {"a": 10}}},
            {"delete": 0, "filter": {"a": 3}},
        ]},
    );
    let records = records(&rig);
    let kinds: Vec<_> = records.iter().map(|record| record.get_str("op").unwrap()).collect();
    assert_eq!(kinds, ["update", "remove"], "{records:#?}");
}

#[test]
fn get_more_record_includes_originating_command() {
    let rig = rig();
    let find = doc! {"find": "c", "filter": {"a": {"$gt": 0}}, "batchSize": 2};
    let reply = rig.ok("test", find);
    let id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    rig.ok("test", doc! {"getMore": id, "collection": "c", "batchSize": 1});
    rig.ok("test", doc! {"getMore": id, "collection": "c"});
    let records = records(&rig);
    assert_eq!(records.len(), 3, "{records:#?}");
    for (record, op) in records.iter().zip(["query", "getmore", "getmore"]) {
        assert_fields(record, doc! {"op": op, "cursorid": id, "planSummary": "IXSCAN { a: 1 }"});
    }
    let shape = |record: &Document| record.get_str("queryShapeHash").unwrap().to_owned();
    assert!(records.iter().all(|record| shape(record) == shape(&records[0])), "{records:#?}");
    assert!(!records[0].contains_key("originatingCommand"));
    let originating = records[1].get_document("originatingCommand").unwrap();
    assert_fields(originating, doc! {"find": "c", "filter": {"a": {"$gt": 0}}});
    assert!(!records[1].contains_key("cursorExhausted"), "{records:#?}");
    assert_fields(&records[2], doc! {"cursorExhausted": true, "nreturned": 2_i64});
}

#[test]
fn large_command_is_profiled_with_its_shape() {
    let rig = rig();
    let hash_of = |bytes: usize| {
        rig.ok("test", doc! {"find": "c", "filter": {"b": "x".repeat(bytes)}});
        records(&rig)[0].get_str("queryShapeHash").unwrap().to_owned()
    };
    assert_eq!(hash_of(2_000_000), hash_of(1));
}

#[test]
fn record_reports_blocking_sort() {
    let rig = rig();
    let find = |sort: Document| doc! {"find": "c", "filter": {"a": {"$gte": 0}}, "sort": sort};
    rig.ok("test", find(doc! {"a": 1}));
    let mut blocking_sort = find(doc! {"b": 1});
    blocking_sort.insert("batchSize", 1);
    let id = rig.ok("test", blocking_sort).get_document("cursor").unwrap().get_i64("id").unwrap();
    rig.ok("test", doc! {"getMore": id, "collection": "c"});
    let records = records(&rig);
    let sorted = records.iter().map(|record| record.get_bool("hasSortStage").ok());
    assert_eq!(sorted.collect::<Vec<_>>(), [None, Some(true), Some(true)], "{records:#?}");
}

#[test]
fn profiling_requires_and_protects_capped_collection() {
    let rig = rig();
    assert_eq!(rig.rejected("test", doc! {"drop": "system.profile"}).0, 20);
    rig.ok("test", doc! {"profile": 0});
    rig.ok("test", doc! {"drop": "system.profile"});
    rig.ok("test", doc! {"create": "system.profile"});
    assert_eq!(rig.rejected("test", doc! {"profile": 2}).0, 48);
    assert_eq!(rig.ok("test", doc! {"profile": -1}).get_i32("was").unwrap(), 0);
}

#[test]
fn reads_of_system_profile_are_profiled_once() {
    let rig = rig();
    rig.ok("test", doc! {"profile": -1});
    rig.ok("test", doc! {"ping": 1});
    rig.ok("test", doc! {"find": "system.profile"});
    rig.ok("test", doc! {"count": "system.profile"});
    let pipeline = [doc! {"$collStats": {"count": {}}}];
    rig.ok(
        "test",
        doc! {"aggregate": "system.profile", "pipeline": pipeline.to_vec(), "cursor": {}},
    );
    let records = records(&rig);
    let namespaces: Vec<_> = records.iter().map(|record| record.get_str("ns").unwrap()).collect();
    assert_eq!(namespaces, ["test.system.profile"; 3]);
}

fn uses(rig: &Rig) -> Vec<(String, i64)> {
    let pipeline = [doc! {"$indexStats": {}}];
    let command = doc! {"aggregate": "c", "pipeline": pipeline.to_vec(), "cursor": {}};
    let shown = first_batch(&rig.ok("test", command));
    let uses = |index: &Document| {
        let accesses = index.get_document("accesses").unwrap();
        assert!(matches!(accesses.get("since"), Some(Bson::DateTime(_))), "{index}");
        (index.get_str("name").unwrap().to_owned(), accesses.get_i64("ops").unwrap())
    };
    shown.iter().map(uses).collect()
}

#[test]
fn index_stats_count_one_access_per_operation() {
    let rig = rig();
    let mut expected = [("_id_".to_owned(), 0), ("a_1".to_owned(), 0)];
    assert_eq!(uses(&rig), expected);
    let indexes = doc! {"key": {"b": 1}, "name": "b_1"};
    let cases: [(Document, [i64; 2]); 13] = [
        (doc! {"find": "c", "filter": {"a": 1}}, [0, 1]),
        (doc! {"find": "c", "filter": {"_id": 1}}, [1, 0]),
        (doc! {"find": "c", "filter": {"_id": {"$gt": 1}}}, [1, 0]),
        (doc! {"find": "c", "filter": {"b": 1}}, [0, 0]),
        (doc! {"find": "c", "filter": {"$or": [{"a": 1}, {"a": 3}, {"_id": 2}]}}, [1, 1]),
        (doc! {"explain": {"find": "c", "filter": {"a": 1}}}, [0, 0]),
        (doc! {"count": "c", "query": {"a": 1}}, [0, 1]),
        (doc! {"distinct": "c", "key": "a", "query": {"a": {"$gt": 2}}}, [0, 1]),
        (doc! {"aggregate": "c", "pipeline": [{"$match": {"a": 1}}], "cursor": {}}, [0, 1]),
        (doc! {"update": "c", "updates": [{"q": {"a": 1}, "u": {"$set": {"b": 1}}}]}, [0, 1]),
        (doc! {"update": "c", "updates": [{"q": {"_id": 1}, "u": {"$set": {"b": 2}}}]}, [1, 0]),
        (doc! {"findAndModify": "c", "query": {"a": 1}, "update": {"$set": {"b": 3}}}, [0, 1]),
        (doc! {"delete": "c", "deletes": [{"q": {"a": 1}, "limit": 1}]}, [0, 1]),
    ];
    for (command, more) in cases {
        rig.ok("test", command.clone());
        expected.iter_mut().zip(more).for_each(|((_, count), more)| *count += more);
        assert_eq!(uses(&rig), expected, "{command}");
    }
    rig.ok("test", doc! {"createIndexes": "c", "indexes": [indexes]});
    assert_eq!(uses(&rig).last(), Some(&("b_1".to_owned(), 0)));
}

#[test]
fn cursor_counts_one_index_access() {
    let rig = rig();
    let reply = rig.ok("test", doc! {"find": "c", "filter": {"a": {"$gte": 0}}, "batchSize": 2});
    let id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    rig.ok("test", doc! {"getMore": id, "collection": "c"});
    assert_eq!(uses(&rig)[1].1, 1);
}
