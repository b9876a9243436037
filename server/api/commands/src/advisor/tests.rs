//! Tests for query shapes, index advice and the index report.

use quire_bson::{Bson, Document, doc};
use quire_in_process::Rig;

fn populated() -> Rig {
    Rig::new().with_documents((0..300_i32).map(|n| {
        doc! {
            "_id": n, "n": n, "a": n % 20, "b": n % 7, "s": format!("s{n}"), "o": {"x": n},
            "tags": [n, n + 1], "l": [{"k": n % 20, "v": n}],
        }
    }))
}

fn list(reply: &Document, field: &str) -> Vec<Document> {
    reply.get_array(field).unwrap().iter().filter_map(Bson::as_document).cloned().collect()
}

fn advice(rig: &Rig, query: &Document) -> Vec<Document> {
    list(&rig.ok("db", doc! {"quireAdviseIndex": query.clone()}), "indexes")
}

fn create(rig: &Rig, indexes: Vec<Document>) {
    rig.ok("db", doc! {"createIndexes": "c", "indexes": indexes});
}

/// Returns the winning plan as text, and the number of documents examined.
fn explain(rig: &Rig, query: &Document) -> (String, i64) {
    let reply = rig.ok("db", doc! {"explain": query.clone()});
    let plan = reply.get_document("queryPlanner").unwrap().get("winningPlan").unwrap();
    let count = reply.get_document("executionStats").unwrap().get("totalDocsExamined").unwrap();
    (plan.to_string(), count.as_i64().or(count.as_i32().map(i64::from)).unwrap())
}

#[test]
fn advised_indexes_reduce_documents_examined() {
    let rig = populated();
    let cases = [
        (doc! {"find": "c", "filter": {"a": 3}}, "a_1"),
        (doc! {"find": "c", "filter": {"a": 3, "b": 2}}, "a_1_b_1"),
        (doc! {"find": "c", "filter": {"n": {"$gt": 280}}}, "n_1"),
        (doc! {"find": "c", "filter": {"n": {"$gte": 5, "$lt": 9}}}, "n_1"),
        (doc! {"find": "c", "filter": {"n": {"$gt": 280}, "a": 3}}, "a_1_n_1"),
        (doc! {"find": "c", "filter": {"a": 3}, "sort": {"n": -1}}, "a_1_n_-1"),
        (
            doc! {"find": "c", "filter": {"n": {"$gt": 280}, "a": 3}, "sort": {"b": 1}},
            "a_1_b_1_n_1",
        ),
        (doc! {"find": "c", "filter": {}, "sort": {"a": 1, "n": -1}, "limit": 5}, "a_1_n_-1"),
        (doc! {"find": "c", "filter": {"n": {"$gt": 280}}, "sort": {"b": 1}}, "n_1"),
        (doc! {"find": "c", "filter": {"a": {"$in": [1, 2]}}}, "a_1"),
        (doc! {"find": "c", "filter": {"a": {"$in": [1, 2]}}, "sort": {"n": 1}}, "a_1_n_1"),
        (doc! {"find": "c", "filter": {"$and": [{"n": {"$gt": 280}}, {"b": 1}]}}, "b_1_n_1"),
        (doc! {"find": "c", "filter": {"$or": [{"a": 1}, {"n": {"$gt": 280}}]}}, "a_1 n_1"),
        (doc! {"find": "c", "filter": {"$or": [{"a": 1}, {"a": 2}]}}, "a_1"),
        (doc! {"find": "c", "filter": {"a": 1, "$or": [{"b": 1}, {"n": 1}]}}, "a_1"),
        (doc! {"find": "c", "filter": {"o.x": 4}}, "o.x_1"),
        (doc! {"find": "c", "filter": {"tags": 4}}, "tags_1"),
        (doc! {"find": "c", "filter": {"tags": {"$elemMatch": {"$gt": 280}}}}, "tags_1"),
        (
            doc! {"find": "c", "filter": {"l": {"$elemMatch": {"k": 3, "v": {"$gt": 280}}}}},
            "l.k_1_l.v_1",
        ),
        (doc! {"find": "c", "filter": {"tags": 290, "l.v": {"$gt": 280}}}, "tags_1"),
        (doc! {"find": "c", "filter": {"s": {"$regex": "^s12"}}}, "s_1"),
        (doc! {"find": "c", "filter": {"s": "s7"}, "collation": {"locale": "fr"}}, "s_1"),
        (doc! {"find": "c", "filter": {"a": 3, "b": {"$ne": 1}}}, "a_1"),
        (
            doc! {"aggregate": "c", "pipeline": [{"$match": {"a": 3}}, {"$sort": {"n": 1}}], "cursor": {}},
            "a_1_n_1",
        ),
        (
            doc! {"aggregate": "c", "pipeline": [{"$sort": {"n": -1}}, {"$limit": 3}], "cursor": {}},
            "n_-1",
        ),
        (doc! {"count": "c", "query": {"b": 2}}, "b_1"),
        (doc! {"distinct": "c", "key": "b", "query": {"a": 2}}, "a_1"),
        (doc! {"update": "c", "updates": [{"q": {"n": 250}, "u": {"z": 1}}]}, "n_1"),
        (doc! {"delete": "c", "deletes": [{"q": {"a": 2}, "limit": 0}]}, "a_1"),
        (doc! {"findAndModify": "c", "sort": {"n": -1}, "remove": true}, "n_-1"),
    ];
    for (query, expected) in cases {
        let (_, before) = explain(&rig, &query);
        let indexes = advice(&rig, &query);
        let names: Vec<&str> = indexes.iter().map(|index| index.get_str("name").unwrap()).collect();
        assert_eq!(names.join(" "), expected, "{query}");
        create(&rig, indexes.clone());
        let (plan, after) = explain(&rig, &query);
        assert!(names.iter().all(|name| plan.contains(*name)), "{query}: {plan}");
        assert!(after < before, "{query}: examined {before}, then {after}");
        assert!(advice(&rig, &query).is_empty(), "{query}");
        rig.ok("db", doc! {"dropIndexes": "c", "index": "*"});
    }
}

#[test]
fn unhelpful_indexes_are_not_advised() {
    let rig = populated();
    create(&rig, vec![doc! {"key": {"b": -1, "a": 1, "n": 1}, "name": "wide"}]);
    create(&rig, vec![doc! {"key": {"o.x": 1}, "name": "hidden", "hidden": true}]);
    for filter in [
        doc! {},
        doc! {"_id": 1, "s": "s1"},
        doc! {"b": 1},
        doc! {"a": 1, "b": 1},
        doc! {"o.x": 1},
        doc! {"s": {"$regex": "12"}},
        doc! {"$or": [{"s": "s1"}, {"tags": {"$size": 1}}]},
    ] {
        let query = doc! {"find": "c", "filter": filter};
        assert!(advice(&rig, &query).is_empty(), "{query}");
    }
    assert!(advice(&rig, &doc! {"find": "missing", "filter": {"a": 1}}).is_empty());
    assert_eq!(rig.rejected("db", doc! {"quireAdviseIndex": {"drop": "c"}}).0, 2);
}

#[test]
fn report_lists_unused_and_redundant_indexes() {
    let rig = populated();
    let indexes = vec![
        doc! {"key": {"a": 1, "b": 1}, "name": "used"},
        doc! {"key": {"a": -1}, "name": "prefix"},
        doc! {"key": {"a": 1, "b": -1}, "name": "mixed"},
        doc! {"key": {"a": 1}, "name": "sparse", "sparse": true},
        doc! {"key": {"n": 1}, "name": "unique", "unique": true},
        doc! {"key": {"t": 1}, "name": "ttl", "expireAfterSeconds": 60},
    ];
    create(&rig, indexes);
    rig.ok("db", doc! {"find": "c", "hint": "used"});
    let report = list(&rig.ok("admin", doc! {"quireIndexReport": 1}), "indexes");
    let found: Vec<_> = report
        .iter()
        .map(|entry| (entry.get_str("name").unwrap(), entry.get_str("problem").unwrap()))
        .collect();
    assert_eq!(found, [("prefix", "redundant"), ("mixed", "unused"), ("sparse", "unused")]);
}

#[test]
fn replies_respect_privileges() {
    let rig = Rig::secured(&[]);
    rig.ok("admin", doc! {"createUser": "root", "pwd": "p", "roles": ["root"]});
    let root = rig.connect_as("root", "p").with_documents([doc! {"a": 1}]);
    create(&root, vec![doc! {"key": {"b": 1}, "name": "b"}]);
    let [monitor, reader] = ["clusterMonitor", "readAnyDatabase"].map(|role| {
        root.ok("admin", doc! {"createUser": role, "pwd": "p", "roles": [role]});
        root.connect_as(role, "p")
    });
    let query = doc! {"find": "c", "filter": {"a": 1}};
    root.ok("db", query.clone());
    reader.ok("db", query.clone());

    let shape =
        |rig: &Rig| list(&rig.ok("admin", doc! {"quireQueryShapes": 1}), "shapes").remove(0);
    assert_eq!(shape(&root).get_document("example").unwrap(), &query);
    assert_eq!(shape(&monitor).get_i64("count").unwrap(), 2);
    assert!(!shape(&monitor).contains_key("example"));
    assert_eq!(reader.rejected("admin", doc! {"quireQueryShapes": 1}).0, 13);

    assert_eq!(advice(&reader, &query).len(), 1);
    assert_eq!(monitor.rejected("db", doc! {"quireAdviseIndex": query}).0, 13);

    let report = |rig: &Rig| list(&rig.ok("admin", doc! {"quireIndexReport": 1}), "indexes");
    assert_eq!((report(&monitor).len(), report(&reader).len()), (1, 0));
}
