//! End-to-end tests of `$out` and `$merge`.

use quire_bson::{Bson, DocBuf, Document, bson, doc};
use quire_documents::{Collection, Namespace};
use quire_errors::Result;
use quire_execution::writes::WriteContext;
use quire_execution::{CollectionShape, CommitDeadline, Replacement, Watch};
use quire_in_process::{Rig, block_on, first_batch};
use quire_query::Constants;
use std::sync::{Arc, LazyLock};

fn aggregate(on: &str, stages: &[Document]) -> Document {
    doc! {"aggregate": on, "pipeline": stages.to_vec(), "cursor": {}}
}

fn insert(rig: &Rig, into: &str, documents: impl IntoIterator<Item = Document>) {
    let documents: Vec<Document> = documents.into_iter().collect();
    rig.ok("db", doc! {"insert": into, "documents": documents});
}

fn rig() -> Rig {
    let rig = Rig::new();
    insert(&rig, "c", (1..=3).map(|n| doc! {"_id": n, "a": n * 10}));
    rig
}

fn names(rig: &Rig) -> Vec<String> {
    let listed = first_batch(&rig.ok("db", doc! {"listCollections": 1}));
    listed.iter().map(|found| found.get_str("name").unwrap().to_owned()).collect()
}

#[test]
fn out_creates_collection_and_returns_empty_cursor() {
    let rig = rig();
    let above = doc! {"$match": {"a": {"$gt": 10}}};
    let reply = rig.ok("db", aggregate("c", &[above, doc! {"$out": "o"}]));
    let cursor = reply.get_document("cursor").unwrap();
    assert_eq!(cursor, &doc! {"firstBatch": [], "id": 0_i64, "ns": "db.c"});
    assert_eq!(rig.stored("db", "o"), [doc! {"_id": 2, "a": 20}, doc! {"_id": 3, "a": 30}]);
    assert_eq!(names(&rig), ["c", "o"]);
    let listed = first_batch(&rig.ok("db", doc! {"listCollections": 1, "filter": {"name": "o"}}));
    assert_eq!(listed[0].get_document("options").unwrap(), &doc! {});
}

#[test]
fn out_preserves_options_and_indexes() {
    let rig = rig();
    let validator = doc! {"a": {"$lt": 100}};
    rig.ok("db", doc! {"create": "o", "validator": validator.clone()});
    let index = doc! {"key": {"a": 1}, "name": "by_a", "unique": true};
    rig.ok("db", doc! {"createIndexes": "o", "indexes": [index]});
    insert(&rig, "o", [doc! {"_id": 9, "a": 9}]);
    rig.ok("db", aggregate("c", &[doc! {"$out": {"db": "db", "coll": "o"}}]));
    assert_eq!(rig.stored("db", "o").len(), 3);
    let indexes = first_batch(&rig.ok("db", doc! {"listIndexes": "o"}));
    let of: Vec<_> = indexes.iter().map(|index| index.get_str("name").unwrap()).collect();
    assert_eq!(of, ["_id_", "by_a"]);
    let listed = first_batch(&rig.ok("db", doc! {"listCollections": 1, "filter": {"name": "o"}}));
    assert_eq!(listed[0].get_document("options").unwrap(), &doc! {"validator": validator});
    let found = rig.ok("db", doc! {"find": "o", "filter": {"a": 20}, "hint": "by_a"});
    assert_eq!(first_batch(&found), [doc! {"_id": 2, "a": 20}]);
    assert_eq!(rig.rejected("db", doc! {"insert": "o", "documents": [{"a": 20}]}).0, 11000);
}

#[test]
fn failed_out_leaves_target_unchanged() {
    let rig = rig();
    rig.ok("db", doc! {"create": "o", "validator": {"a": {"$lt": 25}}});
    let index = doc! {"key": {"b": 1}, "name": "by_b", "unique": true};
    rig.ok("db", doc! {"createIndexes": "o", "indexes": [index]});
    insert(&rig, "o", [doc! {"_id": 9, "a": 9}]);
    let whole = aggregate("c", &[doc! {"$set": {"b": "$_id"}}, doc! {"$out": "o"}]);
    let (code, message) = rig.rejected("db", whole.clone());
    assert_eq!(code, 121);
    assert!(message.starts_with("PlanExecutor error during aggregation :: caused by :: "));
    let same = aggregate("c", &[doc! {"$set": {"a": 1, "b": 1}}, doc! {"$out": "o"}]);
    let refused = rig.run("db", same);
    assert_eq!(refused.get_i32("code").unwrap(), 11000);
    assert_eq!(refused.get_document("keyPattern").unwrap(), &doc! {"b": 1});
    assert_eq!(rig.stored("db", "o"), [doc! {"_id": 9, "a": 9}]);
    assert_eq!(names(&rig), ["c", "o"]);
    let mut unchecked = whole;
    unchecked.insert("bypassDocumentValidation", true);
    rig.ok("db", unchecked);
    assert_eq!(rig.stored("db", "o").len(), 3);
}

#[test]
fn out_without_input_creates_empty_collection() {
    let rig = Rig::new();
    rig.ok("db", aggregate("nothing", &[doc! {"$out": "o"}]));
    assert_eq!(names(&rig), ["o"]);
}

#[test]
fn out_can_replace_its_source() {
    let rig = rig();
    rig.ok("db", aggregate("c", &[doc! {"$match": {"_id": 2}}, doc! {"$out": "c"}]));
    assert_eq!(rig.stored("db", "c"), [doc! {"_id": 2, "a": 20}]);
    insert(&rig, "many", (0..2_500).map(|n| doc! {"_id": n}));
    rig.ok("other", doc! {"create": "x"});
    rig.ok("db", aggregate("many", &[doc! {"$out": {"db": "other", "coll": "o"}}]));
    assert_eq!(rig.stored("other", "o").len(), 2_500);
    let into = doc! {"$merge": {"into": {"db": "other", "coll": "m"}}};
    rig.ok("db", aggregate("many", &[doc! {"$limit": 3}, into]));
    assert_eq!(rig.stored("other", "m").len(), 3);
}

#[test]
fn sinks_accept_database_and_view_sources() {
    let rig = rig();
    let given = doc! {"$documents": [{"_id": 7}]};
    let mut command = aggregate("c", &[given, doc! {"$out": "o"}]);
    command.insert("aggregate", 1);
    rig.ok("db", command);
    assert_eq!(rig.stored("db", "o"), [doc! {"_id": 7}]);
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": [{"$match": {"_id": 1}}]});
    rig.ok("db", aggregate("v", &[doc! {"$merge": "m"}]));
    assert_eq!(rig.stored("db", "m"), [doc! {"_id": 1, "a": 10}]);
}

#[test]
fn invalid_out_targets_are_rejected() {
    let rig = rig();
    rig.ok("db", doc! {"create": "capped", "capped": true, "size": 4096});
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
    let series = bson!({"db": "db", "coll": "c", "timeseries": {"timeField": "t"}});
    let table: Vec<(Bson, i32)> = vec![
        (bson!("capped"), 17152),
        (bson!("v"), 166),
        (bson!("system.users"), 17385),
        (bson!({"db": "admin", "coll": "o"}), 31321),
        (bson!({"db": "config", "coll": "o"}), 31321),
        (bson!(1), 16990),
        (bson!({"db": "db"}), 40414),
        (bson!({"db": "db", "coll": "o", "x": 1}), 40415),
        (bson!({"db": "a b", "coll": "o"}), 73),
        (bson!("$x"), 73),
        (bson!("x".repeat(253)), 20),
        (series, 7_268_700),
    ];
    for (options, code) in table {
        let refused = rig.rejected("db", aggregate("c", &[doc! {"$out": options.clone()}]));
        assert_eq!(refused.0, code, "{options}: {}", refused.1);
    }
    assert!(!names(&rig).iter().any(|name| name.starts_with("tmp")));
}

#[test]
fn merge_honours_when_matched() {
    let existing = || [doc! {"_id": 1, "b": 1}, doc! {"_id": 9, "b": 9}];
    let kept = doc! {"_id": 9, "b": 9};
    let (two, three) = (doc! {"_id": 2, "a": 20}, doc! {"_id": 3, "a": 30});
    let stages = bson!([{"$set": {"sum": {"$add": ["$b", "$$new.a"]}}}]);
    let table = [
        (bson!("replace"), doc! {"_id": 1, "a": 10}),
        (bson!("merge"), doc! {"_id": 1, "b": 1, "a": 10}),
        (bson!("keepExisting"), doc! {"_id": 1, "b": 1}),
        (stages, doc! {"_id": 1, "b": 1, "sum": 11}),
    ];
    for (when_matched, first) in table {
        let rig = rig();
        insert(&rig, "m", existing());
        let merge = doc! {"$merge": {"into": "m", "whenMatched": when_matched.clone()}};
        let reply = rig.ok("db", aggregate("c", &[merge]));
        assert!(first_batch(&reply).is_empty());
        let stored = rig.stored("db", "m");
        assert_eq!(stored, [first, two.clone(), three.clone(), kept.clone()], "{when_matched}");
    }
}

#[test]
fn merge_honours_when_not_matched() {
    for when_matched in [bson!("replace"), bson!("merge"), bson!([{"$set": {"x": 1}}])] {
        let rig = rig();
        insert(&rig, "m", [doc! {"_id": 1}]);
        let merge = |then: &str| {
            let (into, matched) = ("m", when_matched.clone());
            doc! {"$merge": {"into": into, "whenMatched": matched, "whenNotMatched": then}}
        };
        rig.ok("db", aggregate("c", &[merge("discard")]));
        assert_eq!(rig.stored("db", "m").len(), 1);
        assert_eq!(rig.rejected("db", aggregate("c", &[merge("fail")])).0, 13113);
        assert_eq!(rig.stored("db", "m").len(), 1);
        rig.ok("db", aggregate("c", &[merge("insert")]));
        assert_eq!(rig.stored("db", "m").len(), 3);
    }
}

#[test]
fn when_matched_fail_reports_duplicate_key() {
    let rig = rig();
    insert(&rig, "m", [doc! {"_id": 2}]);
    let merge = doc! {"$merge": {"into": "m", "whenMatched": "fail"}};
    let refused = rig.run("db", aggregate("c", &[merge]));
    assert_eq!(refused.get_i32("code").unwrap(), 11000);
    assert_eq!(refused.get_document("keyPattern").unwrap(), &doc! {"_id": 1});
    assert_eq!(refused.get_document("keyValue").unwrap(), &doc! {"_id": 2});
    assert_eq!(rig.stored("db", "m").len(), 3, "the other documents are inserted");
}

#[test]
fn merge_on_fields_require_unique_index() {
    let rig = rig();
    let merge = |on: Bson| {
        let into = doc! {"db": "db", "coll": "m"};
        doc! {"$merge": {"into": into, "on": on, "whenMatched": "merge"}}
    };
    let stages = |on| [doc! {"$project": {"_id": 0, "k": {"x": "$a"}, "n": "$_id"}}, merge(on)];
    insert(&rig, "m", [doc! {"_id": "old", "k": {"x": 20}}]);
    let by_k = || aggregate("c", &stages(bson!("k.x")));
    assert_eq!(rig.rejected("db", by_k()).0, 51183);
    let partial = doc! {"key": {"k.x": 1}, "name": "p", "unique": true,
    "partialFilterExpression": {"n": {"$gt": 0}}};
    rig.ok("db", doc! {"createIndexes": "m", "indexes": [partial]});
    assert_eq!(
        rig.rejected("db", by_k()).0,
        51183,
        "a partial index does not guarantee uniqueness"
    );
    rig.ok("db", doc! {"dropIndexes": "m", "index": "p"});
    let unique = doc! {"key": {"k.x": 1}, "name": "k", "unique": true};
    rig.ok("db", doc! {"createIndexes": "m", "indexes": [unique]});
    rig.ok("db", by_k());
    rig.ok("db", by_k());
    let found = rig.ok("db", doc! {"find": "m", "sort": {"n": 1}, "projection": {"_id": 0}});
    let expected = (1..=3).map(|n| doc! {"k": {"x": n * 10}, "n": n});
    assert_eq!(first_batch(&found), expected.collect::<Vec<_>>());
    assert!(rig.stored("db", "m").iter().any(|doc| doc.get_str("_id").ok() == Some("old")));
    assert_eq!(rig.rejected("db", aggregate("c", &stages(bson!(["_id", "k.x"])))).0, 51183);
}

#[test]
fn sparse_index_requires_on_field() {
    let rig = Rig::new();
    let unique = doc! {"key": {"k": 1}, "name": "k", "unique": true, "sparse": true};
    rig.ok("db", doc! {"createIndexes": "m", "indexes": [unique]});
    let merge = doc! {"$merge": {"into": "m", "on": "k"}};
    for (document, code) in [
        (doc! {"_id": 1}, 51132),
        (doc! {"_id": 1, "k": null}, 51132),
        (doc! {"_id": 1, "k": [1]}, 51185),
    ] {
        rig.ok("db", doc! {"delete": "s", "deletes": [{"q": {}, "limit": 0}]});
        insert(&rig, "s", [document.clone()]);
        let refused = rig.rejected("db", aggregate("s", std::slice::from_ref(&merge)));
        assert_eq!(refused.0, code, "{document}: {}", refused.1);
    }
    insert(&rig, "m", [doc! {"_id": 5, "k": 1}]);
    rig.ok("db", doc! {"delete": "s", "deletes": [{"q": {}, "limit": 0}]});
    insert(&rig, "s", [doc! {"_id": 6, "k": 1}]);
    let (code, message) = rig.rejected("db", aggregate("s", &[merge]));
    assert_eq!(code, 66);
    assert!(message.contains("$merge failed to update the matching document"), "{message}");
}

#[test]
fn missing_on_field_matches_null_after_8_0() {
    let rig = Rig::primary_as("8.2");
    let unique = doc! {"key": {"k": 1}, "name": "k", "unique": true};
    rig.ok("db", doc! {"createIndexes": "m", "indexes": [unique]});
    insert(&rig, "m", [doc! {"_id": 1, "k": null}, doc! {"_id": 2, "k": 1}]);
    insert(&rig, "s", [doc! {"_id": 1, "new": true}]);
    rig.ok("db", aggregate("s", &[doc! {"$merge": {"into": "m", "on": "k"}}]));
    let merged = [doc! {"_id": 1, "k": null, "new": true}, doc! {"_id": 2, "k": 1}];
    assert_eq!(rig.stored("db", "m"), merged);
}

#[test]
fn merge_continues_after_failed_document() {
    let rig = Rig::new();
    let unique = doc! {"key": {"u": 1}, "name": "u", "unique": true};
    rig.ok("db", doc! {"createIndexes": "m", "indexes": [unique]});
    insert(&rig, "m", [doc! {"_id": 0, "u": 1}]);
    insert(&rig, "s", [doc! {"_id": 1, "u": 1}, doc! {"_id": 2, "u": 2}]);
    let merge = doc! {"$merge": {"into": "m"}};
    assert_eq!(rig.rejected("db", aggregate("s", &[merge])).0, 11000);
    assert_eq!(rig.stored("db", "m"), [doc! {"_id": 0, "u": 1}, doc! {"_id": 2, "u": 2}]);
}

#[test]
fn merge_pipeline_sees_stage_and_command_variables() {
    let rig = rig();
    insert(&rig, "m", [doc! {"_id": 1, "b": 1}]);
    let stages = bson!([{"$replaceWith": {"_id": "$_id", "t": ["$$x", "$$y", "$$new.a", "$b"]}}]);
    let merge = doc! {"into": "m", "let": {"x": {"$add": ["$a", 1]}}, "whenMatched": stages,
    "whenNotMatched": "discard"};
    let mut command = aggregate("c", &[doc! {"$merge": merge}]);
    command.insert("let", doc! {"y": "fixed"});
    rig.ok("db", command);
    assert_eq!(rig.stored("db", "m"), [doc! {"_id": 1, "t": [11, "fixed", 10, 1]}]);
}

#[test]
fn missing_let_value_leaves_variable_undefined() {
    let rig = rig();
    rig.ok("db", doc! {"insert": "s", "documents": [{"_id": 1, "a": 1}, {"_id": 2}]});
    rig.ok("db", doc! {"insert": "m", "documents": [{"_id": 1}, {"_id": 2}]});
    let merge = |stages: Bson| {
        let merge = doc! {"into": "m", "let": {"x": "$a"}, "whenMatched": stages};
        aggregate("s", &[doc! {"$merge": merge}])
    };
    rig.ok("db", merge(bson!([{"$set": {"from": "$$new._id"}}])));
    let stored = [doc! {"_id": 1, "from": 1}, doc! {"_id": 2, "from": 2}];
    assert_eq!(rig.stored("db", "m"), stored, "an unused undefined variable is not an error");
    let set = bson!([{"$set": {"from": "$$x"}}]);
    let (code, message) = rig.rejected("db", merge(set.clone()));
    assert_eq!(code, 17276);
    assert!(message.ends_with("Use of undefined variable: x"), "{message}");
    let mut command = merge(set);
    command.insert("let", doc! {"x": "of the command"});
    rig.ok("db", command);
    let stored = [doc! {"_id": 1, "from": 1}, doc! {"_id": 2, "from": "of the command"}];
    assert_eq!(rig.stored("db", "m"), stored);
}

#[test]
fn merge_variables_are_not_folded_as_null() {
    let rig = rig();
    rig.ok("db", doc! {"insert": "s", "documents": [{"_id": 1, "items": [1, 2]}]});
    insert(&rig, "m", [doc! {"_id": 1}]);
    let merge = doc! {"into": "m", "whenMatched": [{"$set": {"n": {"$size": "$$new.items"}}}]};
    rig.ok("db", aggregate("s", &[doc! {"$merge": merge}]));
    assert_eq!(rig.stored("db", "m"), [doc! {"_id": 1, "n": 2}]);
}

#[test]
fn invalid_merge_options_are_rejected() {
    let rig = rig();
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
    let table: Vec<(Bson, i32)> = vec![
        (bson!(1), 51182),
        (bson!({}), 40414),
        (bson!({"into": 1}), 51178),
        (bson!({"into": {"db": "db"}}), 5_786_801),
        (bson!({"into": {"coll": null}}), 5_786_801),
        (bson!({"into": ""}), 5_786_800),
        (bson!(""), 73),
        (bson!({"into": {"x": 1}}), 40415),
        (bson!({"into": "m", "x": 1}), 40415),
        (bson!("v"), 166),
        (bson!("system.users"), 31319),
        (bson!({"into": {"db": "local", "coll": "m"}}), 31320),
        (bson!({"into": "m", "on": 1}), 51186),
        (bson!({"into": "m", "on": []}), 51187),
        (bson!({"into": "m", "on": [1]}), 51134),
        (bson!({"into": "m", "on": ["a", "a"]}), 31465),
        (bson!({"into": "m", "on": ["a."]}), 40353),
        (bson!({"into": "m", "on": "a"}), 51183),
        (bson!({"into": "m", "whenMatched": "x"}), 2),
        (bson!({"into": "m", "whenMatched": 1}), 51191),
        (bson!({"into": "m", "whenNotMatched": "x"}), 2),
        (bson!({"into": "m", "whenMatched": "fail", "whenNotMatched": "discard"}), 51181),
        (bson!({"into": "m", "whenMatched": "keepExisting", "whenNotMatched": "fail"}), 51181),
        (bson!({"into": "m", "let": {"x": 1}}), 51199),
        (bson!({"into": "m", "let": {"new": 1}, "whenMatched": []}), 51273),
        (bson!({"into": "m", "let": {"X": 1}, "whenMatched": []}), 9),
        (bson!({"into": "m", "whenMatched": [{"$match": {}}]}), 72),
    ];
    for (options, code) in table {
        let refused = rig.rejected("db", aggregate("c", &[doc! {"$merge": options.clone()}]));
        assert_eq!(refused.0, code, "{options}: {}", refused.1);
    }
}

#[test]
fn merge_rejects_dollar_prefixed_replacement() {
    let rig = rig();
    let unique = doc! {"key": {"k": 1}, "name": "k", "unique": true};
    rig.ok("db", doc! {"createIndexes": "m", "indexes": [unique]});
    let evil =
        bson!({"$setField": {"field": {"$literal": "$unset"}, "input": {}, "value": {"k": 1}}});
    let made = doc! {"$replaceWith": {"$mergeObjects": [evil, {"k": "$_id"}]}};
    let merge = doc! {"$merge": {"into": "m", "on": "k", "whenMatched": "replace"}};
    assert_eq!(rig.rejected("db", aggregate("c", &[made, merge])).0, 52);
}

#[test]
fn sink_must_be_last_and_outside_views() {
    let rig = rig();
    for stage in [doc! {"$out": "o"}, doc! {"$merge": "o"}] {
        let refused = rig.rejected("db", aggregate("c", &[stage.clone(), doc! {"$limit": 1}]));
        assert_eq!(refused.0, 40601);
        let view = doc! {"create": "w", "viewOn": "c", "pipeline": [stage.clone()]};
        assert_eq!(rig.rejected("db", view).0, 167);
        let update = doc! {"update": "c", "updates": [{"q": {}, "u": [stage]}]};
        assert_eq!(rig.rejected("db", update).0, 72);
    }
    let mut over_database = aggregate("c", &[doc! {"$out": "o"}]);
    over_database.insert("aggregate", 1);
    assert_eq!(rig.rejected("db", over_database).0, 73);
}

#[test]
fn explain_does_not_write() {
    let rig = rig();
    let mut by_option = aggregate("c", &[doc! {"$match": {"a": 10}}, doc! {"$out": "o"}]);
    by_option.insert("explain", true);
    let reply = rig.ok("db", by_option);
    let stages = reply.get_array("stages").unwrap();
    assert_eq!(stages.last().unwrap().as_document().unwrap(), &doc! {"$out": "o"});
    let explain = |verbosity: &str| {
        let explained = aggregate("c", &[doc! {"$merge": "o"}]);
        doc! {"explain": explained, "verbosity": verbosity}
    };
    rig.ok("db", explain("queryPlanner"));
    assert_eq!(rig.rejected("db", explain("executionStats")).0, 51029);
    assert_eq!(names(&rig), ["c"]);
}

#[test]
fn sinks_honour_read_and_write_concern() {
    let rig = Rig::primary();
    insert(&rig, "c", [doc! {"_id": 1}]);
    for stage in [doc! {"$out": "o"}, doc! {"$merge": "m"}] {
        let mut command = aggregate("c", &[stage]);
        command.insert("writeConcern", doc! {"w": 2});
        let reply = rig.ok("db", command.clone());
        assert_eq!(reply.get_document("writeConcernError").unwrap().get_i32("code").unwrap(), 100);
        command.insert("explain", true);
        command.remove("cursor");
        assert_eq!(rig.rejected("db", command.clone()).0, 9, "explain rejects a write concern");
        command.remove("explain");
        command.remove("writeConcern");
        command.insert("cursor", doc! {});
        command.insert("readConcern", doc! {"level": "linearizable"});
        assert_eq!(rig.rejected("db", command.clone()).0, 72);
        command.insert("readConcern", doc! {"level": "majority"});
        rig.ok("db", command);
    }
}

#[test]
fn sink_fails_on_secondary_without_primary() {
    let rig = Rig::secondary();
    let mut command = aggregate("c", &[doc! {"$out": "o"}]);
    assert_eq!(rig.rejected("db", command.clone()).0, 13435);
    command.insert("$readPreference", doc! {"mode": "secondary"});
    assert_eq!(rig.rejected("db", command).0, 10107);
}

#[test]
fn secondary_forwards_unprivileged_source() {
    let pipeline = [doc! {"$listLocalSessions": {}}, doc! {"$out": "o"}].to_vec();
    let read_preference = doc! {"mode": "secondary"};
    let command = doc! {
        "aggregate": 1, "cursor": {}, "pipeline": pipeline, "$readPreference": read_preference,
    };
    assert_eq!(Rig::secondary().rejected("db", command).0, 10107, "there is no primary");
}

#[test]
fn sinks_are_not_retryable_writes() {
    let rig = Rig::primary();
    let mut command = aggregate("c", &[doc! {"$out": "o"}]);
    let id = Bson::Binary(quire_bson::Binary {
        subtype: quire_bson::BinarySubtype::Uuid,
        bytes: vec![7; 16],
    });
    command.insert("lsid", doc! {"id": id});
    command.insert("txnNumber", 1_i64);
    assert_eq!(rig.rejected("db", command).0, 50768);
}

fn begin<'a>(rig: &'a Rig, target: &str) -> Replacement<'a> {
    let server = rig.server.as_ref();
    let target = Namespace::new("db", target).unwrap();
    let like = |existing: Option<&Collection>| Ok(CollectionShape::like(existing));
    let begun = Replacement::begin(
        &server.groups().replicated().sequencer,
        server,
        server.temporaries(),
        &target,
        like,
    );
    block_on(begun).unwrap()
}

fn writer(rig: &Rig) -> WriteContext<'_> {
    static NOWHERE: LazyLock<Namespace> =
        LazyLock::new(|| Namespace::new("db", "nowhere").unwrap());
    static CONSTANTS: LazyLock<Arc<Constants>> = LazyLock::new(Arc::default);
    static ENDLESS: CommitDeadline = CommitDeadline::unlimited();
    WriteContext {
        sequencer: &rig.server.groups().replicated().sequencer,
        transaction: None,
        watch: &Unwatched,
        identities: rig.server.as_ref(),
        namespace: &NOWHERE,
        required_uuid: None,
        constants: &CONSTANTS,
        bypass_validation: false,
        deadline: &ENDLESS,
        backlog: None,
        more_follows: false,
        retryable: None,
    }
}

struct Unwatched;

impl Watch for Unwatched {
    fn check(&self) -> Result<()> {
        Ok(())
    }

    fn examined(&self, _: u64, _: u64) {}
}

#[test]
fn orphaned_temporary_collection_is_dropped() {
    let rig = rig();
    rig.ok("db", doc! {"create": "tmp.agg_out.mine"});
    let filled = begin(&rig, "c");
    let orphan = begin(&rig, "o").namespace().collection().to_owned();
    block_on(rig.server.drop_orphans()).unwrap();
    let left = names(&rig);
    assert!(left.iter().any(|name| name == filled.namespace().collection()), "{left:?}");
    assert!(
        left.iter().any(|name| name == "tmp.agg_out.mine"),
        "a client-created collection must survive: {left:?}"
    );
    assert!(!left.contains(&orphan), "{left:?}");
    drop(filled);
    block_on(rig.server.drop_orphans()).unwrap();
    assert_eq!(names(&rig), ["c", "tmp.agg_out.mine"]);
}

#[test]
fn local_database_is_maintained_in_any_state() {
    let rig = Rig::with_local_group();
    let documents: Vec<Document> = (0..20).map(|n| doc! {"_id": n}).collect();
    rig.ok("local", doc! {"create": "k", "capped": true, "size": 1 << 20});
    rig.ok("local", doc! {"insert": "k", "documents": documents});
    rig.ok("local", doc! {"collMod": "k", "cappedSize": 1 << 20, "cappedMax": 3});
    block_on(rig.server.trim_capped("local")).unwrap();
    assert_eq!(first_batch(&rig.ok("local", doc! {"find": "k"})).len(), 3);

    let (server, target) = (rig.server.as_ref(), Namespace::new("local", "o").unwrap());
    let sequencer = &server.groups().of("local").sequencer;
    let like = |existing: Option<&Collection>| Ok(CollectionShape::like(existing));
    let begun = Replacement::begin(sequencer, server, server.temporaries(), &target, like);
    drop(block_on(begun).unwrap());
    let left = || sequencer.documents().catalog().collections().count();
    assert_eq!(left(), 2);
    block_on(rig.server.drop_orphans()).unwrap();
    assert_eq!(left(), 1);
}

#[test]
fn dropped_temporary_collection_is_not_recreated() {
    type Dropping = fn(&Rig, &str);
    let table: [Dropping; 2] = [
        |rig, _| _ = rig.ok("db", doc! {"dropDatabase": 1}),
        |rig, temporary| rig.drop_collection("db", temporary),
    ];
    for dropping in table {
        let rig = rig();
        let replacement = begin(&rig, "o");
        let more = DocBuf::from(&doc! {"_id": 1});
        let fill = || block_on(replacement.insert(writer(&rig), &[more.as_raw()], false));
        fill().unwrap();
        dropping(&rig, replacement.namespace().collection());
        assert_eq!(fill().unwrap_err().code().number(), 26);
        let refused = block_on(replacement.complete(&rig.server.groups().replicated().sequencer))
            .unwrap_err();
        assert_eq!(refused.code().number(), 26, "{refused}");
        block_on(replacement.abandon(&rig.server.groups().replicated().sequencer)).unwrap();
        assert!(names(&rig).iter().all(|name| name == "c"), "{:?}", names(&rig));
    }
}

#[test]
fn concurrently_changed_target_is_not_replaced() {
    type Change = fn(&Rig);
    let table: [(&str, Change); 4] = [
        ("c", |rig| _ = rig.ok("db", doc! {"collMod": "c", "validator": {"a": 1}})),
        ("c", |rig| rig.index("db", "c", doc! {"key": {"a": 1}, "name": "a", "v": 2})),
        ("c", |rig| rig.drop_collection("db", "c")),
        ("o", |rig| rig.create("db", "o", doc! {})),
    ];
    for (target, change) in table {
        let rig = rig();
        let replacement = begin(&rig, target);
        change(&rig);
        let refused = block_on(replacement.complete(&rig.server.groups().replicated().sequencer))
            .unwrap_err();
        assert_eq!(refused.code().number(), 125, "{refused}");
        block_on(replacement.abandon(&rig.server.groups().replicated().sequencer)).unwrap();
        assert!(!names(&rig).iter().any(|name| name.starts_with("tmp")));
    }
}
