//! Tests of plan quality: the chosen plan is compared with all others by keys and documents
//! examined.

use quire_bson::{Document, doc};
use quire_in_process::{Rig, first_batch};

fn rig() -> Rig {
    let rig = Rig::new();
    let documents = (0..4000_i64).map(|n| {
        let state = match n * 31 % 100 {
            0 | 1 => "failed",
            2..10 => "open",
            _ => "done",
        };
        let owner = (n * 17 % 100) * (n * 13 % 100) / 100;
        doc! {"state": state, "owner": owner, "day": n / 20, "score": n * 7919 % 4000}
    });
    for documents in documents.collect::<Vec<Document>>().chunks(1000) {
        rig.ok("db", doc! {"insert": "c", "documents": documents.to_vec()});
    }
    let indexes = [
        doc! {"state": 1},
        doc! {"owner": 1},
        doc! {"day": 1},
        doc! {"score": 1},
        doc! {"state": 1, "score": 1},
        doc! {"owner": 1, "day": -1},
    ];
    for (n, key) in indexes.into_iter().enumerate() {
        let index = doc! {"key": key, "name": format!("i{n}")};
        rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    }
    rig
}

fn work(rig: &Rig, find: &Document, hint: Option<String>) -> i32 {
    let mut find = find.clone();
    find.extend(hint.map(|hint| ("hint".to_owned(), hint.into())));
    let explained = rig.ok("db", doc! {"explain": find, "verbosity": "executionStats"});
    let stats = explained.get_document("executionStats").unwrap();
    ["totalKeysExamined", "totalDocsExamined"].map(|name| stats.get_i32(name).unwrap()).iter().sum()
}

#[test]
fn chosen_plan_is_near_optimal() {
    let rig = rig();
    let mut filters = Vec::new();
    for state in ["done", "open", "failed"] {
        filters.push(doc! {"state": state, "day": {"$gte": 195}});
        filters.push(doc! {"state": state, "day": {"$gte": 20}});
        filters.push(doc! {"state": state, "owner": 0});
        filters.push(doc! {"state": state, "owner": {"$in": [40, 70, 90]}});
    }
    let sorts = [doc! {}, doc! {"day": -1}, doc! {"score": 1}];
    let mut finds = Vec::new();
    for filter in &filters {
        for (sort, limit) in sorts.iter().flat_map(|sort| [(sort, 0), (sort, 10)]) {
            finds.push(doc! {"find": "c", "filter": filter, "sort": sort, "limit": limit});
        }
    }
    for filter in [doc! {"state": "done"}, doc! {"state": "open", "score": {"$gt": 99}}] {
        finds.push(doc! {"find": "c", "filter": filter, "projection": {"score": 1, "_id": 0}});
    }
    assert!(finds.len() > 60);
    for find in finds {
        let best = (0..6).map(|n| work(&rig, &find, Some(format!("i{n}")))).min().unwrap();
        let chosen = work(&rig, &find, None);
        assert!(chosen <= best + best / 2 + 200, "{find}: {chosen} instead of {best}");
    }
}

/// A document whose array values fall in several ranges of one index scan is fetched only once.
#[test]
fn multikey_match_is_fetched_once() {
    let rig = Rig::new().with_documents((0..40).map(|n| doc! {"_id": n, "a": [n, n + 1, n + 2]}));
    let index = doc! {"key": {"a": 1}, "name": "a"};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let find = doc! {"find": "c", "filter": {"a": {"$in": [5, 6, 7]}}, "hint": "a"};
    let explained = rig.ok("db", doc! {"explain": find, "verbosity": "executionStats"});
    let stats = explained.get_document("executionStats").unwrap();
    let counters = ["totalKeysExamined", "totalDocsExamined", "nReturned"];
    assert_eq!(counters.map(|name| stats.get_i32(name).unwrap()), [9, 5, 5]);
}

#[test]
fn selective_filters_use_index_intersection() {
    let rig = Rig::new();
    let documents: Vec<Document> =
        (0..12_000).map(|n| doc! {"_id": n, "a": n % 8, "b": n / 8 % 8, "c": n % 5}).collect();
    for documents in documents.chunks(2000) {
        rig.ok("db", doc! {"insert": "c", "documents": documents.to_vec()});
    }
    for field in ["a", "b"] {
        let index = doc! {"key": {field: 1}, "name": field};
        rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    }
    let ids = |found: Vec<Document>| -> Vec<i32> {
        found.iter().map(|doc| doc.get_i32("_id").unwrap()).collect()
    };
    for (filter, count) in [(doc! {"a": 3, "b": 5}, 187), (doc! {"a": 3, "b": 5, "c": 2}, 38)] {
        let find = doc! {"find": "c", "filter": filter, "batchSize": 30};
        let explained = rig.ok("db", doc! {"explain": &find, "verbosity": "executionStats"});
        let planner = explained.get_document("queryPlanner").unwrap();
        let fetch = planner.get_document("winningPlan").unwrap();
        let below = fetch.get_document("inputStage").unwrap();
        assert_eq!(below.get_str("stage").unwrap(), "AND_SORTED", "{explained}");
        let stats = explained.get_document("executionStats").unwrap();
        assert_eq!(stats.get_i32("totalDocsExamined").unwrap(), 187);
        let mut reply = rig.ok("db", find.clone());
        let mut found = ids(first_batch(&reply));
        loop {
            let cursor = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
            if cursor == 0 {
                break;
            }
            reply = rig.ok("db", doc! {"getMore": cursor, "collection": "c", "batchSize": 30});
            let more = reply.get_document("cursor").unwrap().get_array("nextBatch").unwrap();
            found.extend(more.iter().map(|doc| doc.as_document().unwrap().get_i32("_id").unwrap()));
        }
        assert_eq!(found.len(), count);
        let mut whole = find;
        whole.extend(doc! {"hint": {"$natural": 1}, "batchSize": 20_000});
        assert_eq!(found, ids(first_batch(&rig.ok("db", whole))));
    }
}

#[test]
fn errors_in_plan_trials_are_ignored() {
    let rig = rig();
    // The `$expr` divides by zero on documents with `day: 1`. The filter on `day` excludes them,
    // but a candidate plan's trial run may reach them.
    let quotient = doc! {"$divide": [60, {"$subtract": ["$day", 1]}]};
    let filter = doc! {"$expr": {"$gt": [quotient, 0]}, "state": "done", "day": {"$gte": 20}};
    let found = rig.ok("db", doc! {"find": "c", "filter": filter, "limit": 10});
    assert_eq!(first_batch(&found).len(), 10);
}
