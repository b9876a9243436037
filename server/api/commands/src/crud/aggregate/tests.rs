use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, answer, first_batch};
use std::future::Future;

fn rig() -> Rig {
    Rig::new().with_documents((1..=6).map(|n| doc! {"_id": n, "k": n % 2, "v": n * 10}))
}

fn aggregated(rig: &Rig, pipeline: Vec<Document>) -> Vec<Document> {
    let reply = rig.ok("db", doc! {"aggregate": "c", "pipeline": pipeline, "cursor": {}});
    let cursor = reply.get_document("cursor").unwrap();
    assert_eq!(cursor.get_i64("id").unwrap(), 0);
    let batch = cursor.get_array("firstBatch").unwrap();
    batch.iter().map(|doc| doc.as_document().unwrap().clone()).collect()
}

#[test]
fn pipeline_transforms_documents() {
    let rig = rig();
    let totals = aggregated(
        &rig,
        vec![
            doc! {"$match": {"_id": {"$gt": 1}}},
            doc! {"$group": {"_id": "$k", "sum": {"$sum": "$v"}}},
            doc! {"$sort": {"_id": 1}},
        ],
    );
    assert_eq!(totals, [doc! {"_id": 0, "sum": 120}, doc! {"_id": 1, "sum": 80}]);
    let window = vec![
        doc! {"$sort": {"v": -1}},
        doc! {"$skip": 1},
        doc! {"$limit": 2},
        doc! {"$project": {"v": 1}},
    ];
    assert_eq!(aggregated(&rig, window), [doc! {"_id": 5, "v": 50}, doc! {"_id": 4, "v": 40}]);
}

#[test]
fn results_are_returned_in_batches() {
    let rig = rig();
    let command = doc! {"aggregate": "c", "pipeline": [], "cursor": {"batchSize": 0}};
    let reply = rig.ok("db", command);
    let cursor = reply.get_document("cursor").unwrap();
    assert!(cursor.get_array("firstBatch").unwrap().is_empty());
    let id = cursor.get_i64("id").unwrap();
    let reply = rig.ok("db", doc! {"getMore": id, "collection": "c"});
    let cursor = reply.get_document("cursor").unwrap();
    assert_eq!(cursor.get_array("nextBatch").unwrap().len(), 6);
    assert_eq!(cursor.get_i64("id").unwrap(), 0);
}

#[test]
fn let_variables_are_visible_to_stages() {
    let reply = rig().ok(
        "db",
        doc! {
            "aggregate": "c", "cursor": {}, "let": {"least": 50},
            "pipeline": [{"$match": {"$expr": {"$gte": ["$v", "$$least"]}}}, {"$count": "n"}],
        },
    );
    let cursor = reply.get_document("cursor").unwrap();
    assert_eq!(cursor.get_array("firstBatch").unwrap(), &vec![doc! {"n": 2}.into()]);
}

#[test]
fn let_variable_can_be_missing() {
    let reply = rig().ok(
        "db",
        doc! {
            "aggregate": 1, "cursor": {}, "let": {"gone": "$$REMOVE", "null": null},
            "pipeline": [
                {"$documents": [{}]},
                {"$project": {"gone": "$$gone", "kind": {"$type": "$$gone"}, "null": "$$null"}},
            ],
        },
    );
    let cursor = reply.get_document("cursor").unwrap();
    let expected = doc! {"kind": "missing", "null": null};
    assert_eq!(cursor.get_array("firstBatch").unwrap(), &vec![expected.into()]);
}

#[test]
fn let_can_rebind_current() {
    let reply = rig().ok(
        "db",
        doc! {
            "aggregate": "c", "cursor": {}, "let": {"CURRENT": {"v": "bound"}},
            "pipeline": [
                {"$match": {"_id": 1}},
                {"$project": {"whole": "$$CURRENT", "v": "$v", "root": "$$ROOT.v"}},
            ],
        },
    );
    let cursor = reply.get_document("cursor").unwrap();
    let expected = doc! {"_id": 1, "whole": {"v": "bound"}, "v": "bound", "root": 10};
    assert_eq!(cursor.get_array("firstBatch").unwrap(), &vec![expected.into()]);
}

#[test]
fn source_stage_options_are_validated() {
    let rig = rig();
    for (stage, code) in [
        (doc! {"$indexStats": {"x": 1}}, 28803),
        (doc! {"$indexStats": []}, 28803),
        (doc! {"$planCacheStats": 1}, 9),
        (doc! {"$planCacheStats": {"x": 1}}, 9),
        (doc! {"$planCacheStats": {"allHosts": 1}}, 13111),
        (doc! {"$planCacheStats": {"allHosts": true}}, 4_503_200),
    ] {
        let command = doc! {"aggregate": "c", "pipeline": [stage.clone()], "cursor": {}};
        assert_eq!(rig.rejected("db", command).0, code, "{stage}");
    }
    for stage in [doc! {"$indexStats": {}}, doc! {"$planCacheStats": {"allHosts": false}}] {
        aggregated(&rig, vec![stage]);
    }
    let nowhere = doc! {"aggregate": "none", "pipeline": [{"$planCacheStats": {}}], "cursor": {}};
    assert_eq!(rig.rejected("db", nowhere).0, 50933);
    let settings = |given: Bson| {
        doc! {"aggregate": 1, "pipeline": [{"$querySettings": given}], "cursor": {}}
    };
    rig.ok("admin", settings(doc! {"showDebugQueryShape": true}.into()));
    assert_eq!(rig.rejected("admin", settings(1.into())).0, 7_746_800);
    for no_bool in [Bson::Int32(1), Bson::Null] {
        let shown = settings(doc! {"showDebugQueryShape": no_bool}.into());
        assert_eq!(rig.rejected("admin", shown).0, 14);
    }
    assert_eq!(rig.rejected("db", settings(doc! {}.into())).0, 73);
}

#[test]
fn sources_and_sinks_restrict_read_concern() {
    for rig in [Rig::primary(), Rig::new()] {
        rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
        let code = |database: &str, on: Bson, stage: &Document, level: &str| {
            let command = doc! {
                "aggregate": on, "pipeline": [stage.clone()], "cursor": {},
                "readConcern": {"level": level},
            };
            rig.run(database, command).get_i32("code").unwrap_or(0)
        };
        for (database, on, stage) in [
            ("admin", Bson::from(1), doc! {"$currentOp": {}}),
            ("db", Bson::from(1), doc! {"$listLocalSessions": {}}),
            ("db", Bson::from("c"), doc! {"$planCacheStats": {}}),
        ] {
            assert_eq!(code(database, on.clone(), &stage, "local"), 0, "{stage}");
            for level in ["available", "majority", "linearizable", "snapshot"] {
                assert_eq!(code(database, on.clone(), &stage, level), 72, "{stage} {level}");
            }
        }
        for stage in [doc! {"$indexStats": {}}, doc! {"$out": "o"}, doc! {"$merge": "m"}] {
            assert_eq!(code("db", Bson::from("c"), &stage, "majority"), 0, "{stage}");
        }
        for stage in [doc! {"$out": "o"}, doc! {"$merge": "m"}] {
            assert_eq!(code("db", Bson::from("c"), &stage, "linearizable"), 72, "{stage}");
        }
    }
}

#[test]
fn database_pipeline_requires_source_stage() {
    let rig = rig();
    let reply =
        rig.ok("db", doc! {"aggregate": 1, "pipeline": [{"$documents": [{"a": 1}]}], "cursor": {}});
    let cursor = reply.get_document("cursor").unwrap();
    assert_eq!(cursor.get_str("ns").unwrap(), "db.$cmd.aggregate");
    assert_eq!(cursor.get_array("firstBatch").unwrap(), &vec![doc! {"a": 1}.into()]);
    let refused =
        rig.rejected("db", doc! {"aggregate": 1, "pipeline": [{"$match": {}}], "cursor": {}});
    assert_eq!(
        refused,
        (73, "{aggregate: 1} is not valid for '$match'; a collection is required.".to_owned())
    );
}

#[test]
fn invalid_aggregate_commands_are_rejected() {
    let rig = rig();
    for (command, code, part) in [
        (doc! {"aggregate": "c", "pipeline": []}, 9, "The 'cursor' option is required"),
        (
            doc! {"aggregate": "c", "pipeline": {}, "cursor": {}},
            14,
            "must be specified as an array",
        ),
        (doc! {"aggregate": "c", "cursor": {}}, 40414, "'aggregate.pipeline' is missing"),
        (doc! {"aggregate": "c", "pipeline": [], "cursor": 1}, 14, "cursor field must be missing"),
        (doc! {"aggregate": "c", "pipeline": [{"$x": 1}], "cursor": {}}, 40324, "Unrecognized"),
        (
            doc! {"aggregate": "c", "pipeline": [], "cursor": {"batchSize": -1}},
            2,
            "value must be >= 0",
        ),
    ] {
        let (refused, message) = rig.rejected("db", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
        assert!(message.contains(part), "{command}: {message}");
    }
}

#[test]
fn long_query_yields_without_losing_documents() {
    const COUNT: i32 = 5_000;
    let rig = Rig::new();
    let documents: Vec<Document> = (0..COUNT).map(|n| doc! {"_id": n, "k": n % 7}).collect();
    for part in documents.chunks(1_000) {
        rig.ok("db", doc! {"insert": "c", "documents": part.to_vec()});
    }
    let total = aggregated(&rig, vec![doc! {"$group": {"_id": null, "sum": {"$sum": "$_id"}}}]);
    assert_eq!(total, [doc! {"_id": null, "sum": COUNT * (COUNT - 1) / 2}]);
    let sorted = aggregated(
        &rig,
        vec![doc! {"$sort": {"k": -1, "_id": 1}}, doc! {"$project": {"k": 0}}, doc! {"$limit": 3}],
    );
    assert_eq!(sorted, [doc! {"_id": 6}, doc! {"_id": 13}, doc! {"_id": 20}]);

    // A filter slow enough that the query must yield its thread on any machine.
    let slow = doc! {"$expr": {"$gte": [{"$sum": {"$range": ["$k", 200]}}, 0]}};
    let body = doc! {"count": "c", "query": slow};
    let request = quire_in_process::request("db", body, &[]);
    let mut counting = std::pin::pin!(quire_dispatch::run(&rig.server, &rig.client, &request));
    let mut turns = 0;
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    let response = loop {
        turns += 1;
        if let std::task::Poll::Ready(response) = counting.as_mut().poll(&mut context) {
            break response;
        }
    };
    assert_eq!(answer(response).body.as_raw().to_document(), doc! {"n": COUNT, "ok": 1.0});
    assert!(turns > 1, "the query never yielded its thread");
}

#[test]
fn initial_match_can_use_record_id() {
    let rig = rig();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"k": 1}, "name": "k"}]});
    let has_record_id = doc! {"$gt": [{"$meta": "recordId"}, 0]};
    for (filter, count) in [
        (doc! {"$expr": has_record_id.clone()}, 6),
        (doc! {"k": 1, "$expr": has_record_id.clone()}, 3),
        (doc! {"$expr": {"$not": [has_record_id]}}, 0),
    ] {
        let found = aggregated(&rig, vec![doc! {"$match": filter.clone()}]);
        assert_eq!(found.len(), count, "{filter}");
        let found = first_batch(&rig.ok("db", doc! {"find": "c", "filter": filter.clone()}));
        assert_eq!(found.len(), count, "{filter}");
    }
}

#[test]
fn meta_returns_record_id_index_and_sort_keys() {
    let rig = rig();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"k": 1, "v": 1}, "name": "kv"}]});
    let project_meta =
        doc! {"$project": {"at": {"$meta": "recordId"}, "key": {"$meta": "indexKey"}}};
    let found =
        aggregated(&rig, vec![doc! {"$match": {"k": 1, "v": {"$gt": 30}}}, project_meta.clone()]);
    assert_eq!(found[0].get_document("key").unwrap(), &doc! {"k": 1, "v": 50});
    let all = aggregated(&rig, vec![project_meta]);
    assert!(all.iter().all(|doc| doc.get_i64("at").is_ok() && !doc.contains_key("key")), "{all:?}");
    rig.ok("db", doc! {"insert": "t", "documents": [{"_id": 1, "s": "some words"}]});
    rig.ok("db", doc! {"createIndexes": "t", "indexes": [{"key": {"s": "text"}, "name": "s"}]});
    let key = doc! {"$project": {"key": {"$meta": "indexKey"}}};
    let stages = vec![doc! {"$match": {"$text": {"$search": "words"}}}, key];
    let found = rig.ok("db", doc! {"aggregate": "t", "pipeline": stages, "cursor": {}});
    assert_eq!(first_batch(&found), [doc! {"_id": 1}], "a text index has no indexKey metadata");
    let command = doc! {"find": "c", "projection": {"_id": 1, "s": {"$meta": "sortKey"}}};
    for (sort, last) in [
        (doc! {"k": 1, "v": 1}, doc! {"_id": 5, "s": [1, 50]}),
        (doc! {"v": -1}, doc! {"_id": 1, "s": [10]}),
    ] {
        let mut command = command.clone();
        command.insert("sort", sort);
        let found = first_batch(&rig.ok("db", command));
        assert_eq!(found.last(), Some(&last));
    }
    assert_eq!(rig.rejected("db", command).0, 2);
}

#[test]
fn oversized_result_fails_unless_reduced() {
    let rig = Rig::new();
    for n in 0..5 {
        let document = doc! {"_id": n, "text": "x".repeat(4 << 20)};
        rig.ok("db", doc! {"insert": "large", "documents": [document]});
    }
    let joined = doc! {"$lookup": {"from": "large", "pipeline": [], "as": "all"}};
    let aggregate =
        |stages: Vec<Document>| doc! {"aggregate": "large", "pipeline": stages, "cursor": {}};
    let first = || doc! {"$limit": 1};
    assert_eq!(rig.rejected("db", aggregate(vec![first(), joined.clone()])).0, 10334);
    let size = doc! {"$project": {"n": {"$size": "$all"}}};
    let found = first_batch(&rig.ok("db", aggregate(vec![first(), joined, size])));
    assert_eq!(found, [doc! {"_id": 0, "n": 5}]);
}

#[test]
fn sub_pipeline_source_is_validated_eagerly() {
    let rig = Rig::new();
    for source in ["$currentOp", "$listLocalSessions"] {
        let inner = vec![doc! {source: {}}];
        for stage in [
            doc! {"$lookup": {"from": "none", "as": "x", "pipeline": inner.clone()}},
            doc! {"$unionWith": {"coll": "none", "pipeline": inner.clone()}},
            doc! {"$facet": {"x": inner.clone()}},
        ] {
            let command = doc! {"aggregate": "none", "pipeline": [stage.clone()], "cursor": {}};
            assert_eq!(rig.rejected("db", command).0, 73, "{stage}");
        }
    }
}
