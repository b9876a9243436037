use quire_bson::{Bson, Document, doc};
use quire_in_process::Rig;

fn rig() -> Rig {
    Rig::new().with_documents((1..=6).map(|n| doc! {"_id": n, "k": n % 2}))
}

fn winner(rig: &Rig, command: Document) -> Document {
    let reply = rig.ok("db", doc! {"explain": command, "verbosity": "queryPlanner"});
    assert!(reply.get("executionStats").is_none());
    let planner = reply.get_document("queryPlanner").unwrap();
    assert_eq!(planner.get_str("namespace").unwrap(), "db.c");
    planner.get_document("winningPlan").unwrap().clone()
}

fn stages(plan: &Document) -> Vec<String> {
    let mut names = vec![plan.get_str("stage").unwrap().to_owned()];
    if let Ok(input) = plan.get_document("inputStage") {
        names.extend(stages(input));
    }
    names
}

#[test]
fn winning_plan_has_expected_stages() {
    let rig = rig();
    let cases: [(Document, &[&str]); 13] = [
        (doc! {"find": "c", "filter": {"_id": 1}}, &["EXPRESS_IXSCAN"]),
        (doc! {"find": "c", "filter": {"_id": 1}, "limit": 1, "projection": {"k": 1}}, {
            &["EXPRESS_IXSCAN"]
        }),
        (doc! {"find": "c", "filter": {"k": {"$in": []}}}, &["EOF"]),
        (doc! {"find": "c", "filter": {"k": 1}}, &["COLLSCAN"]),
        (doc! {"find": "c", "filter": {"_id": {"$gt": 1}}}, &["FETCH", "IXSCAN"]),
        (doc! {"find": "c", "sort": {"_id": -1}}, &["FETCH", "IXSCAN"]),
        (doc! {"find": "c", "filter": {"k": 1}, "hint": "_id_"}, &["FETCH", "IXSCAN"]),
        (doc! {"find": "c", "sort": {"k": 1}, "skip": 1}, &["SKIP", "SORT", "COLLSCAN"]),
        (doc! {"find": "c", "limit": 1, "projection": {"k": 1}}, {
            &["PROJECTION_SIMPLE", "LIMIT", "COLLSCAN"]
        }),
        (doc! {"count": "c", "query": {"k": 1}}, &["COUNT", "COLLSCAN"]),
        (doc! {"distinct": "c", "key": "k"}, &["COLLSCAN"]),
        (doc! {"delete": "c", "deletes": [{"q": {"k": 1}, "limit": 0}]}, &["DELETE", "COLLSCAN"]),
        (doc! {"delete": "c", "deletes": [{"q": {"k": 1}, "limit": 1}]}, &["DELETE", "COLLSCAN"]),
    ];
    for (command, expected) in cases {
        assert_eq!(stages(&winner(&rig, command.clone())), expected, "{command}");
    }
}

#[test]
fn explained_command_includes_database() {
    let rig = rig();
    let find = doc! {"find": "c", "filter": {"k": 1}};
    let reply = rig.ok("db", doc! {"explain": find});
    let shown = doc! {"find": "c", "filter": {"k": 1}, "$db": "db"};
    assert_eq!(reply.get_document("command").unwrap(), &shown);
    let by_option = doc! {"aggregate": "c", "pipeline": [], "explain": true};
    let reply = rig.ok("db", by_option);
    let names: Vec<&String> = reply.get_document("command").unwrap().keys().collect();
    assert_eq!(names.iter().filter(|name| **name == "$db").count(), 1, "{names:?}");
}

#[test]
fn index_scan_reports_name_and_bounds() {
    let rig = rig();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"k": 1}, "name": "k_1"}]});
    let plan = winner(&rig, doc! {"find": "c", "filter": {"k": 1}});
    assert_eq!(stages(&plan), ["FETCH", "IXSCAN"]);
    let scan = plan.get_document("inputStage").unwrap();
    assert_eq!(scan.get_str("indexName").unwrap(), "k_1");
    assert_eq!(scan.get_document("keyPattern").unwrap(), &doc! {"k": 1});
    assert_eq!(scan.get_document("indexBounds").unwrap(), &doc! {"k": ["[1, 1]"]});
    assert_eq!(scan.get_str("direction").unwrap(), "forward");
    let pipeline = [doc! {"$match": {"k": 1}}, doc! {"$sort": {"k": -1}}];
    let command = doc! {"aggregate": "c", "pipeline": pipeline.to_vec(), "cursor": {}};
    assert_eq!(stages(&winner(&rig, command)), ["FETCH", "IXSCAN"]);
    let sorted = winner(&rig, doc! {"find": "c", "sort": {"k": -1}, "limit": 1});
    assert_eq!(stages(&sorted), ["LIMIT", "FETCH", "IXSCAN"]);
    let either = doc! {"find": "c", "filter": {"$or": [{"k": 1}, {"_id": 2}]}};
    let plan = winner(&rig, either);
    assert_eq!(stages(&plan), ["SUBPLAN", "FETCH", "OR"]);
    let union = plan.get_document("inputStage").unwrap().get_document("inputStage").unwrap();
    assert_eq!(union.get_array("inputStages").unwrap().len(), 2);
}

#[test]
fn index_scan_reports_inherited_collation() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c", "collation": {"locale": "fr"}});
    let index = |name: &str, v: i32| doc! {"key": {name: 1}, "name": name, "v": v};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index("new", 2), index("old", 1)]});
    let collation = |field: &str| {
        let plan = winner(&rig, doc! {"find": "c", "filter": {field: 1}});
        let scan = plan.get_document("inputStage").unwrap();
        let collation = scan.get_document("collation").ok()?;
        Some(collation.get_str("locale").unwrap().to_owned())
    };
    assert_eq!((collation("new"), collation("old")), (Some("fr".to_owned()), None));
}

#[test]
fn execution_stats_count_examined_keys_and_documents() {
    let rig = rig();
    let command = doc! {"find": "c", "filter": {"k": 1}};
    let reply = rig.ok("db", doc! {"explain": command, "verbosity": "executionStats"});
    let stats = reply.get_document("executionStats").unwrap();
    assert_eq!(stats.get_i32("nReturned").unwrap(), 3);
    assert_eq!(stats.get_i32("totalDocsExamined").unwrap(), 6);
    assert_eq!(stats.get_i32("totalKeysExamined").unwrap(), 0);
    let stage = stats.get_document("executionStages").unwrap();
    assert_eq!(stage.get_str("stage").unwrap(), "COLLSCAN");
    assert_eq!(stage.get_i32("docsExamined").unwrap(), 6);
    assert_eq!(reply.get_document("command").unwrap().get_str("$db").unwrap(), "db");
    let command = doc! {"find": "c", "filter": {"_id": {"$gt": 2}}};
    assert_eq!(
        examined_counts(&rig, &command),
        (4, 4, vec!["FETCH".to_owned(), "IXSCAN".to_owned()])
    );
}

#[test]
fn rejected_plans_are_listed_and_tried() {
    let rig = Rig::new();
    let documents = (0..300).map(|n| doc! {"_id": n, "a": n % 2, "b": n / 3});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    for field in ["a", "b"] {
        let index = doc! {"key": {field: 1}, "name": field};
        rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    }
    let explain = |filter: Document, verbosity: &str| {
        let find = doc! {"find": "c", "filter": filter};
        rig.ok("db", doc! {"explain": find, "verbosity": verbosity})
    };
    let both = || doc! {"a": 1, "b": 5};
    let reply = explain(both(), "allPlansExecution");
    assert_eq!(reply.get_str("queryShapeHash").unwrap().len(), 64);
    let planner = reply.get_document("queryPlanner").unwrap();
    assert_eq!(index_used(planner.get_document("winningPlan").unwrap()), "b");
    let rejected = planner.get_array("rejectedPlans").unwrap();
    let rejected: Vec<String> =
        rejected.iter().map(|plan| index_used(plan.as_document().unwrap())).collect();
    assert_eq!(rejected, ["a"]);
    let stats = reply.get_document("executionStats").unwrap();
    let tried = stats.get_array("allPlansExecution").unwrap().iter();
    let examined = |plan: &Bson| plan.as_document().unwrap().get_i32("totalDocsExamined").unwrap();
    assert_eq!(tried.map(examined).collect::<Vec<_>>(), [3, 150]);
    assert_eq!(stats.get_i32("totalDocsExamined").unwrap(), 3, "trial runs are not counted");
    for (filter, verbosity) in [(doc! {"a": 1}, "allPlansExecution"), (both(), "executionStats")] {
        let reply = explain(filter.clone(), verbosity);
        let stats = reply.get_document("executionStats").unwrap();
        let tried = stats.get_array("allPlansExecution").map_or(0, Vec::len);
        assert_eq!(tried, 0, "{filter} {verbosity}");
    }
}

#[test]
fn explain_update_reports_counts_without_writing() {
    let rig = rig();
    let update = |statement: Document| doc! {"update": "c", "updates": [statement]};
    let cases = [
        (update(doc! {"q": {"k": 1}, "u": {"$set": {"n": 1}}, "multi": true}), [3, 3, 0]),
        (
            update(doc! {"q": {"_id": {"$lt": 3}}, "u": {"$set": {"k": 0}}, "multi": true}),
            [2, 1, 0],
        ),
        (update(doc! {"q": {"k": 7}, "u": {"$set": {"n": 1}}, "upsert": true}), [0, 0, 1]),
        (doc! {"findAndModify": "c", "query": {"k": 1}, "update": [{"$set": {"n": 1}}]}, [1, 1, 0]),
    ];
    let before = rig.stored("db", "c");
    for (command, expected_counts) in cases {
        let explain = doc! {"explain": command.clone(), "verbosity": "executionStats"};
        let reply = rig.ok("db", explain);
        let stats = reply.get_document("executionStats").unwrap();
        let given = if command.contains_key("findAndModify") { expected_counts[0] } else { 0 };
        assert_eq!(stats.get_i32("nReturned").unwrap(), given, "{command}");
        let stage = stats.get_document("executionStages").unwrap();
        let reported = ["nMatched", "nWouldModify", "nWouldUpsert"];
        assert_eq!(reported.map(|name| stage.get_i32(name).unwrap()), expected_counts, "{command}");
    }
    assert_eq!(rig.stored("db", "c"), before);
}

#[test]
fn count_and_write_stats_report_n_returned() {
    let rig = rig();
    let delete = doc! {"delete": "c", "deletes": [{"q": {"k": 1}, "limit": 1}]};
    let modify = |more: Document| {
        let mut command = doc! {"findAndModify": "c", "update": {"$set": {"n": 1}}};
        command.extend(more);
        command
    };
    let no_match = || doc! {"k": 7};
    for (command, given, names, expected_counts) in [
        (doc! {"count": "c"}, 0, ["nCounted", "nSkipped"], [6, 0]),
        (doc! {"count": "c", "skip": 2}, 0, ["nCounted", "nSkipped"], [4, 2]),
        (
            doc! {"count": "c", "query": {"k": 1}, "skip": 1, "limit": 1},
            0,
            ["nCounted", "nSkipped"],
            [1, 1],
        ),
        (delete.clone(), 0, ["nReturned", "nWouldDelete"], [0, 1]),
        (modify(doc! {"query": {"k": 1}}), 1, ["nReturned", "nMatched"], [1, 1]),
        (
            modify(doc! {"query": no_match(), "upsert": true}),
            0,
            ["nReturned", "nWouldUpsert"],
            [0, 1],
        ),
        (
            modify(doc! {"query": no_match(), "upsert": true, "new": true}),
            1,
            ["nReturned", "nWouldUpsert"],
            [1, 1],
        ),
    ] {
        let reply = rig.ok("db", doc! {"explain": &command, "verbosity": "executionStats"});
        let stats = reply.get_document("executionStats").unwrap();
        assert_eq!(stats.get_i32("nReturned").unwrap(), given, "{command}");
        let stage = stats.get_document("executionStages").unwrap();
        assert_eq!(names.map(|name| stage.get_i32(name).unwrap()), expected_counts, "{command}");
    }
    assert_eq!(stages(&winner(&rig, delete)), ["DELETE", "COLLSCAN"]);
    let shown = winner(&rig, modify(doc! {"query": {"k": 1}, "fields": {"k": 0}}));
    assert_eq!(stages(&shown), ["PROJECTION_DEFAULT", "UPDATE", "COLLSCAN"]);
}

#[test]
fn pipeline_stages_follow_cursor_stage() {
    let rig = rig();
    let pipeline = [doc! {"$match": {"k": 1}}, doc! {"$group": {"_id": "$k"}}];
    let command =
        doc! {"aggregate": "c", "pipeline": pipeline.to_vec(), "cursor": {}, "explain": true};
    let reply = rig.ok("db", command);
    let stages = reply.get_array("stages").unwrap();
    assert_eq!(stages.len(), 2);
    let cursor = stages[0].as_document().unwrap().get_document("$cursor").unwrap();
    assert!(cursor.get_document("queryPlanner").is_ok());
    assert!(stages[1].as_document().unwrap().get("$group").is_some());
}

#[test]
fn window_sort_uses_index_order() {
    let rig = rig();
    for (field, expected) in [("_id", &["FETCH", "IXSCAN"][..]), ("k", &["COLLSCAN"])] {
        let window = doc! {"documents": ["unbounded", "current"]};
        let output = doc! {"sum": {"$sum": "$k", "window": window}};
        let pipeline = [doc! {"$setWindowFields": {"sortBy": {field: 1}, "output": output}}];
        let command = doc! {"aggregate": "c", "pipeline": pipeline.to_vec(), "cursor": {}};
        let reply = rig.ok("db", doc! {"explain": command, "verbosity": "queryPlanner"});
        let first = reply.get_array("stages").unwrap()[0].as_document().unwrap();
        let planner = first.get_document("$cursor").unwrap().get_document("queryPlanner").unwrap();
        assert_eq!(stages(planner.get_document("winningPlan").unwrap()), expected, "{field}");
    }
}

#[test]
fn simple_pipeline_is_explained_as_plan() {
    let rig = rig();
    let sort = doc! {"$sort": {"k": 1}};
    for (pipeline, expected) in [
        (vec![sort.clone(), doc! {"$limit": 2}], &["SORT", "COLLSCAN"][..]),
        (
            vec![sort.clone(), doc! {"$skip": 1}, doc! {"$limit": 2}],
            &["LIMIT", "SKIP", "SORT", "COLLSCAN"],
        ),
        (vec![doc! {"$limit": 2}], &["LIMIT", "COLLSCAN"]),
        (vec![doc! {"$project": {"k": 1}}], &["PROJECTION_SIMPLE", "COLLSCAN"]),
        (vec![doc! {"$project": {"n": {"$add": ["$k", 1]}}}], &["PROJECTION_DEFAULT", "COLLSCAN"]),
    ] {
        let command = doc! {"aggregate": "c", "pipeline": pipeline, "cursor": {}};
        assert_eq!(stages(&winner(&rig, command.clone())), expected, "{command}");
    }
    for pipeline in [
        vec![doc! {"$project": {"k": 0}}],
        vec![doc! {"$project": {"k": {"$add": ["$k", 1]}}}, sort.clone()],
        vec![doc! {"$collStats": {"count": {}}}],
    ] {
        let command = doc! {"aggregate": "c", "pipeline": pipeline.clone(), "cursor": {}};
        let reply = rig.ok("db", doc! {"explain": command, "verbosity": "queryPlanner"});
        assert!(reply.get_array("stages").is_ok(), "{pipeline:?}");
    }
    let pipeline = vec![doc! {"$group": {"_id": "$k"}}, sort, doc! {"$limit": 2}];
    let command = doc! {"aggregate": "c", "pipeline": pipeline, "cursor": {}, "explain": true};
    let reply = rig.ok("db", command);
    let sort = reply.get_array("stages").unwrap()[2].as_document().unwrap();
    assert_eq!(sort, &doc! {"$sort": {"sortKey": {"k": 1}, "limit": 2_i64}});
}

#[test]
fn view_filter_is_pushed_down_to_index() {
    let rig = rig();
    let index = doc! {"key": {"k": 1}, "name": "k"};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let pipeline = [doc! {"$set": {"x": {"$add": ["$k", 1]}}}];
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": pipeline.to_vec()});
    for (filter, expected) in [
        (doc! {"k": 1}, &["FETCH", "IXSCAN"][..]),
        (doc! {"x": 2}, &["COLLSCAN"][..]),
        (doc! {"k": 1, "x": 2}, &["FETCH", "IXSCAN"]),
    ] {
        let find = doc! {"find": "v", "filter": filter.clone()};
        let reply = rig.ok("db", doc! {"explain": find, "verbosity": "queryPlanner"});
        let cursor = reply.get_array("stages").unwrap()[0].as_document().unwrap().clone();
        let planner = cursor.get_document("$cursor").unwrap().get_document("queryPlanner").unwrap();
        let plan = planner.get_document("winningPlan").unwrap();
        assert_eq!(stages(plan), expected, "{filter}");
        let found =
            quire_in_process::first_batch(&rig.ok("db", doc! {"find": "v", "filter": filter}));
        assert_eq!(found.len(), 3);
    }
}

#[test]
fn virtual_collection_is_explained_as_scan() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"insert": "c", "documents": [{}]});
    let plan = |command: Document| {
        let reply = rig.ok("local", doc! {"explain": command, "verbosity": "queryPlanner"});
        stages(reply.get_document("queryPlanner").unwrap().get_document("winningPlan").unwrap())
    };
    let inserts = doc! {"op": "i"};
    let pipeline = [
        doc! {"$match": inserts.clone()},
        doc! {"$sort": {"ns": 1}},
        doc! {"$skip": 1},
        doc! {"$limit": 2},
    ];
    let aggregate = doc! {"aggregate": "oplog.rs", "pipeline": pipeline.to_vec(), "cursor": {}};
    assert_eq!(plan(aggregate), ["LIMIT", "SKIP", "SORT", "COLLSCAN"]);
    let find = doc! {"find": "oplog.rs", "filter": inserts, "limit": 1, "projection": {"ts": 1}};
    assert_eq!(plan(find), ["PROJECTION_SIMPLE", "LIMIT", "COLLSCAN"]);
    // `$documents` has no query plan, so `explain` always lists the stages after it under `stages`.
    let pipeline = [doc! {"$documents": [{"a": 2}, {"a": 1}]}, doc! {"$sort": {"a": 1}}];
    let given = doc! {"aggregate": 1, "pipeline": pipeline.to_vec(), "cursor": {}, "explain": true};
    let stages = rig.ok("db", given).get_array("stages").unwrap().clone();
    assert!(stages[1].as_document().unwrap().get("$sort").is_some(), "{stages:?}");
    let alone = [doc! {"$documents": [{"a": 2}]}];
    let given = doc! {"aggregate": 1, "pipeline": alone.to_vec(), "cursor": {}, "explain": true};
    let reply = rig.ok("db", given);
    assert_eq!(reply.get_array("stages").unwrap().len(), 1);
    let parameters = reply.get_document("serverParameters").unwrap();
    assert_eq!(parameters.get_i32("internalQueryMaxAddToSetBytes").unwrap(), 100 << 20);
}

#[test]
fn invalid_explain_requests_are_rejected() {
    let rig = rig();
    assert_eq!(rig.rejected("db", doc! {"explain": {"nonesuch": 1}}).0, 59);
    assert_eq!(rig.rejected("db", doc! {"explain": {"ping": 1}}).0, 20);
    assert_eq!(rig.rejected("db", doc! {"explain": 1}).0, 14);
    let verbosity = doc! {"explain": {"find": "c"}, "verbosity": "all"};
    assert_eq!(rig.rejected("db", verbosity).0, 2);
    for (option, value, code) in
        [("explain", Bson::Null, 14), ("writeConcern", Bson::from(doc! {"w": 1}), 9)]
    {
        let mut command = doc! {"aggregate": "c", "pipeline": [], "cursor": {}, "explain": true};
        command.insert(option, value);
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
}

fn index_used(plan: &Document) -> String {
    match plan.get_document("inputStage") {
        Ok(input) => index_used(input),
        Err(_) => plan.get_str("indexName").unwrap_or_default().to_owned(),
    }
}

#[test]
fn index_key_filter_avoids_fetches() {
    let rig = Rig::new();
    let documents = (0..20).map(|n| doc! {"a": n, "b": n % 5, "c": n % 4}).collect::<Vec<_>>();
    rig.ok("db", doc! {"insert": "c", "documents": documents});
    let index = doc! {"key": {"a": 1, "b": 1, "c": 1}, "name": "abc"};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let filter = doc! {"a": {"$gte": 5}, "b": {"$in": [1, 3]}};
    for (command, docs) in [
        (doc! {"find": "c", "filter": &filter}, 6),
        (doc! {"find": "c", "filter": &filter, "sort": {"a": -1}}, 6),
        (doc! {"find": "c", "filter": {"a": {"$gte": 5}, "c": 2}}, 4),
        (doc! {"find": "c", "filter": {"a": {"$gte": 5}, "c": {"$mod": [4, 2]}}}, 4),
        (doc! {"find": "c", "filter": {"a": {"$gte": 5}, "$expr": {"$gt": ["$b", "$c"]}}}, 9),
    ] {
        let explained = rig.ok("db", doc! {"explain": &command, "verbosity": "executionStats"});
        let stats = explained.get_document("executionStats").unwrap();
        assert_eq!(stats.get_i32("nReturned").unwrap(), docs, "{command}");
        assert_eq!(stats.get_i32("totalDocsExamined").unwrap(), docs, "{command}");
    }
}

#[test]
fn index_scan_skips_keys_outside_bounds() {
    let rig = Rig::new();
    let documents = (0..900).map(|n| doc! {"kind": n % 3, "day": n / 3});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    let index = doc! {"key": {"kind": 1, "day": 1}, "name": "kind_day"};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let filter = doc! {"kind": {"$gte": 0}, "day": {"$in": [50, 200]}};
    for command in [
        doc! {"find": "c", "filter": &filter},
        doc! {"find": "c", "filter": &filter, "sort": {"kind": -1}},
        doc! {"find": "c", "filter": &filter, "projection": {"day": 1, "_id": 0}},
        doc! {"count": "c", "query": &filter},
    ] {
        let reply = rig.ok("db", doc! {"explain": &command, "verbosity": "executionStats"});
        let stats = reply.get_document("executionStats").unwrap();
        let counted = stats.get_document("executionStages").unwrap().get_i32("nCounted");
        let found = counted.unwrap_or(stats.get_i32("nReturned").unwrap());
        assert_eq!(found, 6, "{command}");
        // The index scan examines a few non-matching keys before it seeks to the next index bound.
        let keys = stats.get_i32("totalKeysExamined").unwrap();
        assert!((6..200).contains(&keys), "{command}: {keys}");
    }
}

#[test]
fn count_and_distinct_avoid_fetches() {
    let rig = rig();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"k": 1}, "name": "k"}]});
    let group = |filter: Document| {
        let count = doc! {"$group": {"_id": 1, "n": {"$sum": 1}}};
        doc! {"aggregate": "c", "pipeline": [{"$match": filter}, count], "cursor": {}}
    };
    for (command, examined) in [
        (doc! {"count": "c", "query": {"k": 1}}, (3, 0)),
        (doc! {"count": "c", "query": {}}, (0, 0)),
        (group(doc! {"k": {"$gte": 0, "$lt": 1}}), (3, 0)),
        (group(doc! {}), (0, 0)),
        // Null also matches missing fields, and numeric comparisons exclude other types.
        (doc! {"count": "c", "query": {"k": null}}, (0, 0)),
        (doc! {"count": "c", "query": {"k": 1, "_id": {"$ne": 1}}}, (3, 3)),
        (doc! {"count": "c", "query": {"k": 1, "other": null}}, (3, 3)),
    ] {
        let (keys, documents, _) = examined_counts(&rig, &command);
        assert_eq!((keys, documents), examined, "{command}");
    }

    // A distinct scan whose time slice ends resumes after the current group, and so examines fewer keys.
    for (query, expected_keys) in [(doc! {}, 2..=6), (doc! {"k": {"$gt": 0}}, 1..=3)] {
        let command = doc! {"distinct": "c", "key": "k", "query": query};
        let (keys, documents, _) = examined_counts(&rig, &command);
        assert!(expected_keys.contains(&keys), "{keys} keys for {command}");
        assert_eq!(documents, 0, "{command}");
    }

    let count = winner(&rig, doc! {"count": "c", "query": {"k": 1}});
    assert_eq!(stages(&count), ["COUNT", "COUNT_SCAN"]);
    assert_eq!(
        stages(&winner(&rig, doc! {"distinct": "c", "key": "k"})),
        ["PROJECTION_COVERED", "DISTINCT_SCAN"]
    );
}

fn examined_counts(rig: &Rig, command: &Document) -> (i32, i32, Vec<String>) {
    let reply = rig.ok("db", doc! {"explain": command, "verbosity": "executionStats"});
    let shown = match reply.get_array("stages") {
        Ok(stages) => stages[0].as_document().unwrap().get_document("$cursor").unwrap(),
        Err(_) => &reply,
    };
    let stats = shown.get_document("executionStats").unwrap();
    let number = |name: &str| stats.get_i32(name).unwrap();
    let plan = shown.get_document("queryPlanner").unwrap().get_document("winningPlan").unwrap();
    (number("totalKeysExamined"), number("totalDocsExamined"), stages(plan))
}

#[test]
fn covered_query_reads_only_index() {
    let rig = Rig::new();
    let documents = (0..12).map(|n| doc! {"_id": n, "a": n % 3, "b": {"c": n}, "d": "x".repeat(9)});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    for key in [doc! {"a": 1}, doc! {"a": 1, "b.c": 1}] {
        let name = if key.len() == 1 { "a" } else { "a_bc" };
        rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": key, "name": name}]});
    }
    let find = |filter: Document, projection: Document| {
        doc! {"find": "c", "filter": filter, "projection": projection}
    };
    let pipeline =
        |stages: Vec<Document>| doc! {"aggregate": "c", "pipeline": stages, "cursor": {}};
    let covered = ["PROJECTION_COVERED", "IXSCAN"];
    let a = || doc! {"a": 1};
    let sum = doc! {"$group": {"_id": "$a", "sum": {"$sum": "$b.c"}}};
    for (command, keys, expected) in [
        (find(a(), doc! {"a": 1, "_id": 0}), 4, &covered[..]),
        (find(doc! {"_id": {"$gt": 7}}, doc! {"_id": 1}), 4, &covered),
        (find(a(), doc! {"a": 1, "b.c": 1, "_id": 0}), 4, &["PROJECTION_DEFAULT", "IXSCAN"]),
        (find(doc! {"a": 1, "b.c": {"$mod": [2, 0]}}, doc! {"a": 1, "_id": 0}), 4, &covered),
        (pipeline(vec![doc! {"$match": {"a": 1}}, sum.clone()]), 4, &covered),
        // A sum does not depend on document order, so the planner may use an index scan.
        (pipeline(vec![sum.clone()]), 12, &covered),
        (pipeline(vec![doc! {"$match": {"b.c": {"$gt": 3}}}, sum]), 12, &covered),
    ] {
        let (examined_counts, read, stages) = examined_counts(&rig, &command);
        assert_eq!((examined_counts, read), (keys, 0), "{command}");
        assert_eq!(stages, expected, "{command}");
    }
    let shown = winner(&rig, find(a(), doc! {"a": 1, "_id": 0}));
    assert_eq!(shown.get_document("transformBy").unwrap(), &doc! {"a": 1, "_id": 0});
    for projection in [doc! {"_id": 1}, doc! {"d": 1}, doc! {"b": 1}, doc! {"a": 0}, doc! {}] {
        let (_, read, _) = examined_counts(&rig, &find(a(), projection.clone()));
        assert_eq!(read, 4, "{projection}");
    }
}

#[test]
fn index_of_clustered_collection_covers_id() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c", "clusteredIndex": {"key": {"_id": 1}, "unique": true}});
    let documents = (0..12).map(|n| doc! {"_id": n, "a": n % 3});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a"}]});
    let find = doc! {"find": "c", "filter": {"a": 1}, "projection": {"_id": 1}};
    let (keys, read, _) = examined_counts(&rig, &find);
    assert_eq!((keys, read), (4, 0));
}

#[test]
fn ambiguous_index_key_fetches_document() {
    let rig = Rig::new();
    let one: Bson = Bson::Decimal128("1.00".parse().unwrap());
    let values = [Bson::Int32(1), Bson::Int64(1), Bson::Double(1.0), one, Bson::Double(-0.0)];
    let documents = values.iter().map(|value| doc! {"a": value});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    rig.ok("db", doc! {"insert": "c", "documents": [{"b": 1}, {"a": null}]});
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a"}]});
    let find = doc! {"find": "c", "projection": {"a": 1, "_id": 0}, "hint": "a"};
    let (keys, read, _) = examined_counts(&rig, &find);
    assert_eq!((keys, read), (7, 2));
    let found = quire_in_process::first_batch(&rig.ok("db", find));
    let mut expected = vec![doc! {}, doc! {"a": null}, doc! {"a": -0.0}];
    expected.extend(values[..4].iter().map(|value| doc! {"a": value}));
    assert_eq!(found, expected);
    assert!(found[2].get_f64("a").unwrap().is_sign_negative());
    // An update that changes only the numeric type is reflected in the index.
    let change = doc! {"q": {"a": 1}, "u": {"$set": {"a": 1_i64}}, "multi": true};
    rig.ok("db", doc! {"update": "c", "updates": [change]});
    let found =
        rig.ok("db", doc! {"find": "c", "filter": {"a": 1}, "projection": {"a": 1, "_id": 0}});
    assert_eq!(quire_in_process::first_batch(&found), vec![doc! {"a": 1_i64}; 4]);
}

#[test]
fn in_list_with_sort_uses_sort_merge() {
    let rig = rig();
    let index = doc! {"key": {"k": 1, "n": 1}, "name": "k_n"};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let find = doc! {"find": "c", "filter": {"k": {"$in": [0, 1]}}, "sort": {"n": -1}, "limit": 2};
    let plan = winner(&rig, find);
    assert_eq!(stages(&plan), ["LIMIT", "FETCH", "SORT_MERGE"]);
    let merge = plan.get_document("inputStage").unwrap().get_document("inputStage").unwrap();
    assert_eq!(merge.get_array("inputStages").unwrap().len(), 2);
}

#[test]
fn planner_picks_index_by_selectivity() {
    let rig = Rig::new();
    // 99% of the documents have `state: 0`, and each `day` value occurs twice.
    let documents =
        (0..600).map(|n| doc! {"_id": n, "state": i32::from(n % 100 == 0), "day": n / 2});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    for field in ["state", "day"] {
        let index = doc! {"key": {field: 1}, "name": field};
        rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    }
    let find = |state: i32, day: i32, more: Document| {
        let mut find = doc! {"find": "c", "filter": {"state": state, "day": {"$gte": day}}};
        find.extend(more);
        index_used(&winner(&rig, find))
    };
    assert_eq!(find(0, 290, doc! {}), "day");
    assert_eq!(find(1, 10, doc! {}), "state");
    let latest = |state: i32| {
        let find = doc! {"find": "c", "filter": {"state": state}, "sort": {"day": -1}, "limit": 3};
        index_used(&winner(&rig, find))
    };
    assert_eq!((latest(0), latest(1)), ("day".to_owned(), "state".to_owned()));
}
