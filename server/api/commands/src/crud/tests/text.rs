//! End-to-end tests of full-text search (`$text`): matching, scoring and errors.

use super::{ids, sorted_ids};
use proptest::prelude::*;
use quire_bson::{Bson, DocBuf, Document, doc};
use quire_in_process::{Rig, first_batch};
use quire_query::Constants;
use quire_query::filter::Filter;
use std::sync::Arc;

fn index(rig: &Rig, spec: Document) {
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [spec]});
}

fn articles() -> Rig {
    let rig = Rig::new();
    let subjects = [
        ("coffee", 50),
        ("Coffee Shopping", 5),
        ("Baking a cake", 90),
        ("baking", 100),
        ("Café Con Leche", 200),
        ("Сырники", 80),
        ("coffee and cream", 10),
        ("Cafe con Leche", 10),
    ];
    let documents = (1..).zip(subjects).map(|(n, (subject, views))| {
        doc! {"_id": n, "subject": subject, "views": views}
    });
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    index(&rig, doc! {"key": {"subject": "text"}, "name": "subject_text"});
    rig
}

fn search(words: &str) -> Document {
    doc! {"$text": {"$search": words}}
}

#[test]
fn search_supports_terms_phrases_and_negation() {
    let rig = articles();
    for (filter, found) in [
        (search("coffee"), &[1, 2, 7][..]),
        (search("bake coffee cake"), &[1, 2, 3, 4, 7]),
        (search("\"coffee shop\""), &[2]),
        (search("coffee -shop"), &[1, 7]),
        (search("nothing of it"), &[]),
        (doc! {"$text": {"$search": "leche", "$language": "es"}}, &[5, 8]),
        (doc! {"$text": {"$search": "CAFÉ", "$diacriticSensitive": true}}, &[5]),
        (doc! {"$text": {"$search": "Coffee", "$caseSensitive": true}}, &[2]),
        (doc! {"$text": {"$search": "coffee"}, "views": {"$lt": 20}}, &[2, 7]),
        (doc! {"$or": [search("cake"), {"_id": 6}]}, &[3, 6]),
    ] {
        let reply = rig.ok("db", doc! {"find": "c", "filter": filter.clone()});
        assert_eq!(sorted_ids(&reply), found, "{filter}");
        let count = rig.ok("db", doc! {"count": "c", "query": filter.clone()});
        assert_eq!(count.get_i32("n").unwrap() as usize, found.len(), "{filter}");
        let stages = vec![doc! {"$match": filter.clone()}];
        let reply = rig.ok("db", doc! {"aggregate": "c", "pipeline": stages, "cursor": {}});
        assert_eq!(sorted_ids(&reply), found, "{filter}");
    }
}

#[test]
fn text_score_projects_and_sorts() {
    let rig = articles();
    let score = doc! {"$meta": "textScore"};
    let find = doc! {
        "find": "c", "filter": search("coffee cake"), "limit": 3,
        "projection": {"score": &score}, "sort": {"score": &score, "_id": 1},
    };
    let found = first_batch(&rig.ok("db", find));
    let scores: Vec<f64> = found.iter().map(|found| found.get_f64("score").unwrap()).collect();
    assert_eq!(found.iter().map(|it| it.get_i32("_id").unwrap()).collect::<Vec<_>>(), [1, 2, 3]);
    assert!((scores[0] - 1.0).abs() < 1e-9 && (scores[1] - 0.75).abs() < 1e-9, "{scores:?}");
    let stages = vec![
        doc! {"$match": search("coffee")},
        doc! {"$sort": {"score": &score}},
        doc! {"$project": {"s": &score}},
        doc! {"$match": {"s": {"$gt": 0.8}}},
    ];
    let reply = rig.ok("db", doc! {"aggregate": "c", "pipeline": stages, "cursor": {}});
    assert_eq!(first_batch(&reply), [doc! {"_id": 1, "s": 1.0}]);
}

#[test]
fn invalid_text_queries_are_rejected() {
    let rig = articles();
    rig.ok("db", doc! {"insert": "other", "documents": [{"_id": 1}]});
    let find = |filter: Document| doc! {"find": "c", "filter": filter};
    let aggregate =
        |stages: Vec<Document>| doc! {"aggregate": "c", "pipeline": stages, "cursor": {}};
    let text = |options: Document| find(doc! {"$text": options});
    for (command, code) in [
        (doc! {"find": "other", "filter": search("a")}, 27),
        (text(doc! {}), 4),
        (text(doc! {"$search": 1}), 14),
        (text(doc! {"$search": "a", "$caseSensitive": 1}), 14),
        (text(doc! {"$search": "a", "$language": "klingon"}), 2),
        (text(doc! {"$search": "a", "$other": 1}), 2),
        (find(doc! {"subject": search("a")}), 2),
        (find(doc! {"a": {"$elemMatch": search("a")}}), 2),
        (find(doc! {"$nor": [search("a")]}), 2),
        (find(doc! {"$and": [search("a"), search("b")]}), 2),
        (find(doc! {"$or": [search("a"), {"views": 1}]}), 291),
        (doc! {"find": "c", "filter": search("a"), "hint": "subject_text"}, 2),
        (doc! {"find": "c", "filter": search("a"), "sort": {"$natural": 1}}, 2),
        (doc! {"find": "c", "projection": {"s": {"$meta": "textScore"}}}, 40218),
        (doc! {"find": "c", "sort": {"s": {"$meta": "textScore"}}}, 40218),
        (aggregate(vec![doc! {"$project": {"a": 1}}, doc! {"$match": search("a")}]), 17313),
        (aggregate(vec![doc! {"$match": search("a")}, doc! {"$match": search("b")}]), 17313),
        (aggregate(vec![doc! {"$project": {"s": {"$meta": "textScore"}}}]), 40218),
    ] {
        let (refused, message) = rig.rejected("db", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
    }
    let missing = doc! {"find": "missing", "filter": search("a")};
    assert!(first_batch(&rig.ok("db", missing)).is_empty());
    rig.ok("db", doc! {"collMod": "c", "index": {"name": "subject_text", "hidden": true}});
    assert_eq!(rig.rejected("db", find(search("coffee"))).0, 291);
}

#[test]
fn writes_use_and_maintain_text_index() {
    let rig = articles();
    let update = doc! {"q": search("cake"), "u": {"$set": {"subject": "tea"}}, "multi": true};
    let reply = rig.ok("db", doc! {"update": "c", "updates": [update]});
    assert_eq!(reply.get_i32("nModified").unwrap(), 1);
    let deleted =
        rig.ok("db", doc! {"delete": "c", "deletes": [{"q": search("leche"), "limit": 0}]});
    assert_eq!(deleted.get_i32("n").unwrap(), 2);
    let found = |words| sorted_ids(&rig.ok("db", doc! {"find": "c", "filter": search(words)}));
    assert_eq!((found("cake"), found("tea"), found("leche")), (vec![], vec![3], vec![]));
    rig.check_indexes("db", "c");
}

#[test]
fn compound_text_index_requires_prefix_equality() {
    let rig = Rig::new();
    index(&rig, doc! {"key": {"a": 1, "t": "text"}, "name": "a_t"});
    let documents = [
        doc! {"_id": 1, "a": 1, "t": "cake"},
        doc! {"_id": 2, "a": 2, "t": "cake"},
        doc! {"_id": 3, "t": "cake"},
    ];
    rig.ok("db", doc! {"insert": "c", "documents": documents.to_vec()});
    let find = |a: Bson| doc! {"find": "c", "filter": {"a": a, "$text": {"$search": "cakes"}}};
    assert_eq!(ids(&rig.ok("db", find(2.into()))), [2]);
    assert_eq!(ids(&rig.ok("db", find(Bson::Null))), [3]);
    assert_eq!(rig.rejected("db", find(doc! {"$gt": 0}.into())).0, 291);
    assert_eq!(rig.rejected("db", doc! {"find": "c", "filter": search("cake")}).0, 291);
    let refused = rig.run("db", doc! {"insert": "c", "documents": [{"a": [1], "t": "x"}]});
    let error = refused.get_array("writeErrors").unwrap()[0].as_document().unwrap();
    assert_eq!(error.get_i32("code").unwrap(), 201);
}

#[test]
fn explain_shows_parsed_text_query() {
    let rig = articles();
    let find = doc! {"find": "c", "filter": search("coffee -cream \"a b\"")};
    let reply = rig.ok("db", doc! {"explain": find, "verbosity": "queryPlanner"});
    let plan = reply.get_document("queryPlanner").unwrap().get_document("winningPlan").unwrap();
    assert_eq!(plan.get_str("stage").unwrap(), "TEXT_MATCH");
    assert_eq!(
        plan.get_document("parsedTextQuery").unwrap(),
        &doc! {"terms": ["b", "coffe"], "negatedTerms": ["cream"], "phrases": ["a b"], "negatedPhrases": []}
    );
    assert_eq!(plan.get_document("inputStage").unwrap().get_str("stage").unwrap(), "FETCH");
    let sort = doc! {"x": {"$meta": "textScore"}};
    let scored = doc! {"explain": {"find": "c", "filter": search("coffee"), "sort": sort}};
    assert!(rig.ok("db", scored).to_string().contains("\"TEXT_OR\""));
}

fn text() -> impl Strategy<Value = String> {
    let word = prop::sample::select(vec!["cake", "Cakes", "baking", "the", "café", "CAFE", "tea"]);
    prop::collection::vec(word, 0..5).prop_map(|words| words.join(" "))
}

fn text_query() -> impl Strategy<Value = Document> {
    let sign = prop::sample::select(vec!["", "", "-", "\"", "-\""]);
    let part = (sign, text()).prop_map(|(sign, text)| match sign.ends_with('"') {
        true => format!("{sign}{text}\""),
        false => format!("{sign}{text}"),
    });
    (prop::collection::vec(part, 1..3), any::<bool>(), any::<bool>()).prop_map(
        |(parts, case, diacritics)| {
            doc! {"$text": {
                "$search": parts.join(" "), "$caseSensitive": case, "$diacriticSensitive": diacritics,
            }}
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    /// An index scan returns the same documents as evaluating the filter on each one.
    #[test]
    fn text_index_matches_full_scan(
        texts in prop::collection::vec((text(), text(), 0..3_i32), 0..10),
        queries in prop::collection::vec((text_query(), prop::option::of(0..3_i32)), 6),
    ) {
        let rig = Rig::new();
        index(&rig, doc! {"key": {"t": "text", "u.v": "text"}, "name": "t", "weights": {"t": 3}});
        let documents: Vec<Document> = (0..)
            .zip(&texts)
            .map(|(n, (t, v, a))| doc! {"_id": n, "t": t, "u": [{"v": v}, {"v": [v]}], "a": *a})
            .collect();
        if !documents.is_empty() {
            rig.ok("db", doc! {"insert": "c", "documents": documents.clone()});
        }
        let view = rig.server.groups().replicated().documents.view();
        let collection = view.catalog().find_by_name("db", "c").unwrap();
        let rules = collection.indexes.iter().find_map(|index| index.spec.text_rules()).unwrap();
        for (mut filter, a) in queries {
            filter.extend(a.map(|a| doc! {"a": a}).unwrap_or_default());
            let parsed = DocBuf::from(&filter);
            let parsed = Filter::parse_query(parsed.as_raw(), &Arc::new(Constants::default()));
            let parsed = parsed.unwrap().with_text_rules(rules);
            let matches = |doc: &&Document| parsed.matches(DocBuf::from(*doc).as_raw()).unwrap();
            let all = documents.iter().filter(matches).map(|doc| doc.get_i32("_id").unwrap());
            let found = rig.ok("db", doc! {"find": "c", "filter": &filter});
            prop_assert_eq!(sorted_ids(&found), all.collect::<Vec<_>>(), "{}", filter);
        }
    }
}
