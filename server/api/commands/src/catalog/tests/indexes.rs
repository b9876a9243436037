//! Tests of `createIndexes`, `listIndexes` and `dropIndexes`.

use quire_bson::{Document, doc};
use quire_in_process::{Rig, first_batch};

fn names(rig: &Rig) -> Vec<String> {
    let reply = rig.ok("db", doc! {"listIndexes": "c"});
    let cursor = reply.get_document("cursor").unwrap();
    assert_eq!(cursor.get_str("ns").unwrap(), "db.c");
    let batch = cursor.get_array("firstBatch").unwrap();
    let name =
        |value: &quire_bson::Bson| value.as_document().unwrap().get_str("name").unwrap().to_owned();
    batch.iter().map(name).collect()
}

fn create(spec: Document) -> Document {
    doc! {"createIndexes": "c", "indexes": [spec]}
}

#[test]
fn create_indexes_creates_missing_collection() {
    let rig = Rig::new();
    let reply = rig.ok("db", create(doc! {"key": {"a": 1}, "name": "a_1"}));
    assert_eq!(
        reply,
        doc! {
            "numIndexesBefore": 1, "numIndexesAfter": 2,
            "createdCollectionAutomatically": true, "ok": 1.0,
        }
    );
    assert_eq!(names(&rig), ["_id_", "a_1"]);
    let again = rig.ok("db", create(doc! {"key": {"a": 1}, "name": "a_1"}));
    assert_eq!(again.get_str("note").unwrap(), "all indexes already exist");
    assert_eq!(again.get_i32("numIndexesAfter").unwrap(), 2);
}

#[test]
fn indexes_on_empty_collection_use_one_entry() {
    let rig = Rig::new();
    let entries = || rig.server.groups().replicated().documents.live().applied().unwrap().index.0;
    let both = |first: &str, second: &str| {
        doc! {"createIndexes": "c", "indexes": [
            {"key": {first: 1}, "name": first, "unique": true}, {"key": {second: 1}, "name": second},
        ]}
    };
    let before = entries();
    rig.ok("db", both("a", "b"));
    assert_eq!(entries() - before, 1, "the same entry creates the collection");
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 5, "c": 5, "d": 5}]});
    let again = rig.run("db", doc! {"insert": "c", "documents": [{"_id": 2, "a": 5}]});
    assert_eq!(again.get_i32("n").unwrap(), 0, "the unique index is enforced");

    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {}, "limit": 0}]});
    let before = entries();
    let reply = rig.ok("db", both("c", "d"));
    assert_eq!(entries() - before, 1);
    assert!(!reply.get_bool("createdCollectionAutomatically").unwrap());
    let two = vec![doc! {"_id": 1, "a": 1, "c": 1}, doc! {"_id": 2, "a": 2, "c": 2}];
    rig.ok("db", doc! {"insert": "c", "documents": two});
    rig.check_indexes("db", "c");
}

#[test]
fn failed_create_indexes_creates_no_collection() {
    let rig = Rig::new();
    let specs: Vec<Document> =
        (0..64).map(|n| doc! {"key": {format!("f{n}"): 1}, "name": format!("f{n}")}).collect();
    assert_eq!(rig.rejected("db", doc! {"createIndexes": "c", "indexes": specs}).0, 67);
    assert!(rig.collection("db", "c").is_none());
}

#[test]
fn build_indexes_existing_rows() {
    let rig = Rig::new();
    let docs: Vec<Document> =
        (0..1500).map(|n| doc! {"_id": n, "a": n % 7, "b": [n, n + 1]}).collect();
    rig.ok("db", doc! {"insert": "c", "documents": docs});
    rig.ok(
        "db",
        doc! {"createIndexes": "c", "indexes": [
            {"key": {"a": 1, "b": -1}, "name": "ab"},
            {"key": {"_id": -1, "a": 1}, "name": "u", "unique": true},
            {"key": {"a": 1}, "name": "p", "partialFilterExpression": {"_id": {"$lt": 10}}},
        ]},
    );
    let view = rig.server.groups().replicated().documents.view();
    let collection = view.catalog().find_by_name("db", "c").unwrap();
    let report = view.validate(collection, None).unwrap();
    assert!(report.is_valid(), "{:?}", report.findings);
    assert_eq!(report.keys_per_index["ab"], 3000);
    assert_eq!(report.keys_per_index["u"], 1500);
    assert_eq!(report.keys_per_index["p"], 10);
}

#[test]
fn duplicate_key_aborts_build_cleanly() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 5}, {"_id": 2, "a": 5}]});
    let command = create(doc! {"key": {"a": 1}, "name": "a_1", "unique": true});
    let reply = rig.run("db", command);
    assert_eq!(reply.get_i32("code").unwrap(), 11000, "{reply}");
    assert_eq!(reply.get_document("keyPattern").unwrap(), &doc! {"a": 1});
    assert_eq!(reply.get_document("keyValue").unwrap(), &doc! {"a": 5});
    let message = reply.get_str("errmsg").unwrap();
    assert!(message.contains("E11000 duplicate key error collection: db.c index: a_1 dup key"));
    assert_eq!(names(&rig), ["_id_"]);
    rig.check_indexes("db", "c");
}

#[test]
fn duplicate_key_error_names_array_element() {
    let rig = Rig::new();
    rig.ok("db", create(doc! {"key": {"a.b": 1, "c": 1}, "name": "abc", "unique": true}));
    rig.ok("db", doc! {"insert": "c", "documents": [{"a": [{"b": 1}, {"b": 2}], "c": 7}]});
    let again = doc! {"_id": 1, "a": [{"b": 3}, {"b": 2}], "c": 7};
    let reply = rig.run("db", doc! {"insert": "c", "documents": [again]});
    let error = reply.get_array("writeErrors").unwrap()[0].as_document().unwrap();
    assert_eq!(error.get_document("keyValue").unwrap(), &doc! {"a.b": 2, "c": 7});
    assert!(error.get_str("errmsg").unwrap().ends_with("dup key: { a.b: 2, c: 7 }"));
}

#[test]
fn ignore_unknown_index_options_drops_them() {
    let rig = Rig::new();
    let spec = doc! {"key": {"a": 1}, "name": "a_1", "safe": true};
    assert_eq!(rig.rejected("db", create(spec.clone())).0, 197);
    let mut lenient = create(spec);
    lenient.insert("ignoreUnknownIndexOptions", true);
    rig.ok("db", lenient);
    assert_eq!(names(&rig), ["_id_", "a_1"]);
}

#[test]
fn clustered_index_is_not_regular_index() {
    let rig = Rig::new();
    let option = doc! {"key": {"_id": 1}, "name": "own", "unique": true};
    rig.ok("db", doc! {"create": "c", "clusteredIndex": option});
    for index in first_batch(&rig.ok("db", doc! {"listIndexes": "c"})) {
        assert!(index.get_bool("clustered").unwrap());
        rig.ok("db", create(index));
    }
    let reply = rig.ok("db", create(doc! {"key": {"a": 1}, "name": "a_1"}));
    assert_eq!(
        (reply.get_i32("numIndexesBefore").unwrap(), reply.get_i32("numIndexesAfter").unwrap()),
        (0, 1)
    );
    for (command, code) in [
        (doc! {"dropIndexes": "c", "index": "_id_"}, 5_979_800),
        (create(doc! {"key": {"b": 1}, "name": "b", "clustered": true}), 6_243_700),
        (create(doc! {"key": {"b": 1}, "name": "b", "clustered": false}), 6_492_800),
        (doc! {"collMod": "c", "index": {"name": "_id_", "hidden": true}}, 6_011_800),
    ] {
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
}

#[test]
fn clustered_index_can_be_named() {
    let rig = Rig::new();
    let by_id = doc! {"key": {"_id": 1}, "unique": true, "name": "by id"};
    rig.ok("db", doc! {"create": "c", "clusteredIndex": by_id});
    rig.ok("db", doc! {"find": "c", "hint": "by id"});
    for (command, code) in [
        (doc! {"dropIndexes": "c", "index": "by id"}, 5_979_800),
        (doc! {"collMod": "c", "index": {"name": "by id", "hidden": true}}, 6_011_800),
        (create(doc! {"key": {"a": 1}, "name": "by id"}), 6_100_906),
    ] {
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
}

#[test]
fn unindexable_document_fails_build() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"a": [1], "b": [2]}]});
    let (code, message) = rig.rejected("db", create(doc! {"key": {"a": 1, "b": 1}, "name": "ab"}));
    assert_eq!(code, 171, "{message}");
    assert_eq!(names(&rig), ["_id_"]);
}

#[test]
fn invalid_index_requests_are_rejected() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "v", "viewOn": "c"});
    for (command, code) in [
        (doc! {"createIndexes": "c"}, 40414),
        (doc! {"createIndexes": "c", "indexes": []}, 2),
        (doc! {"createIndexes": "c", "indexes": [1]}, 14),
        (doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}}]}, 9),
        (
            doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}], "commitQuorum": 1},
            2,
        ),
        (doc! {"createIndexes": "v", "indexes": [{"key": {"a": 1}, "name": "a_1"}]}, 166),
        (
            doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}, {"key": {"a": 1}, "name": "a_1"}]},
            68,
        ),
        (
            doc! {"createIndexes": "c", "indexes": [
                {"key": {"a": 1}, "name": "one"}, {"key": {"a": 1}, "name": "two"},
            ]},
            85,
        ),
        (doc! {"listIndexes": "v"}, 166),
        (doc! {"listIndexes": "none"}, 26),
        (doc! {"dropIndexes": "none", "index": "*"}, 26),
    ] {
        let (refused, message) = rig.rejected("db", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
    }
}

#[test]
fn index_count_is_limited() {
    let rig = Rig::new();
    let specs: Vec<Document> =
        (0..63).map(|n| doc! {"key": {format!("f{n}"): 1}, "name": format!("f{n}")}).collect();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": specs});
    let (code, message) = rig.rejected("db", create(doc! {"key": {"g": 1}, "name": "g_1"}));
    assert_eq!(
        (code, message.as_str()),
        (67, "add index fails, too many indexes for db.c key:{ g: 1 }")
    );
}

#[test]
fn drop_indexes_by_name_key_or_wildcard() {
    let rig = Rig::new();
    let specs: Vec<Document> = ["a", "b", "c", "d", "e"]
        .iter()
        .map(|f| doc! {"key": {*f: 1}, "name": format!("{f}_1")})
        .collect();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": specs});
    rig.ok("db", create(doc! {"key": {"e": 1}, "unique": true, "name": "unique_e"}));
    let drop = |index: quire_bson::Bson| doc! {"dropIndexes": "c", "index": index};
    let reply = rig.ok("db", drop("a_1".into()));
    assert_eq!(reply, doc! {"nIndexesWas": 7, "ok": 1.0});
    rig.ok("db", drop(doc! {"b": 1.0}.into()));
    assert_eq!(rig.rejected("db", drop(doc! {"e": 1}.into())).0, 181);
    rig.ok("db", drop(vec!["c_1", "d_1"].into()));
    assert_eq!(names(&rig), ["_id_", "e_1", "unique_e"]);
    for (index, code) in [
        ("nonesuch".into(), 27),
        (doc! {"z": 1}.into(), 27),
        ("_id_".into(), 72),
        (doc! {"_id": 1}.into(), 72),
        (3.into(), 14),
        (quire_bson::Bson::from(vec!["e_1", "nonesuch"]), 27),
    ] {
        assert_eq!(rig.rejected("db", drop(index)).0, code);
    }
    let reply = rig.ok("db", drop("*".into()));
    assert_eq!(reply.get_str("msg").unwrap(), "non-_id indexes dropped for collection");
    assert_eq!(names(&rig), ["_id_"]);
}
