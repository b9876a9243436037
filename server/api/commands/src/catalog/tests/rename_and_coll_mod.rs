//! Tests of `renameCollection` and `collMod`.

use quire_bson::{Document, doc};
use quire_in_process::Rig;

fn options(rig: &Rig, name: &str) -> Document {
    let reply = rig.ok("db", doc! {"listCollections": 1, "filter": {"name": name}});
    let batch = reply.get_document("cursor").unwrap().get_array("firstBatch").unwrap();
    batch[0].as_document().unwrap().get_document("options").unwrap().clone()
}

fn index_spec(rig: &Rig, name: &str) -> Document {
    let reply = rig.ok("db", doc! {"listIndexes": "c"});
    let batch = reply.get_document("cursor").unwrap().get_array("firstBatch").unwrap();
    let mut specs = batch.iter().map(|spec| spec.as_document().unwrap());
    specs.find(|spec| spec.get_str("name").unwrap() == name).unwrap().clone()
}

#[test]
fn rename_preserves_documents_and_indexes() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 2}]});
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}]});
    let rename = |to: &str| doc! {"renameCollection": "db.c", "to": to};
    rig.ok("db", doc! {"create": "other"});
    rig.ok("db", doc! {"create": "view", "viewOn": "c"});
    for (command, code) in [
        (rename("db.other"), 48),
        (rename("db.view"), 48),
        (rename("db.c"), 20),
        (rename("nodot"), 73),
        (rename("db.system.mine"), 20),
        (doc! {"renameCollection": "db.none", "to": "db.x"}, 26),
        (doc! {"renameCollection": "db.view", "to": "db.x"}, 166),
        (doc! {"renameCollection": "db.c"}, 40414),
        (doc! {"renameCollection": "db.c", "to": "db.x", "stayTemp": 1}, 14),
    ] {
        let (refused, message) = rig.rejected("admin", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
    }
    assert_eq!(rig.rejected("db", rename("db.x")).0, 13);
    for (from, to) in [("db.c", "elsewhere.c"), ("elsewhere.c", "db.c")] {
        rig.ok("admin", doc! {"renameCollection": from, "to": to});
    }
    rig.ok("admin", doc! {"renameCollection": "db.c", "to": "db.other", "dropTarget": true});
    assert_eq!(rig.stored("db", "other"), [doc! {"_id": 1, "a": 2}]);
    assert!(rig.stored("db", "c").is_empty());
    let indexes = rig.ok("db", doc! {"listIndexes": "other"});
    assert_eq!(indexes.get_document("cursor").unwrap().get_array("firstBatch").unwrap().len(), 2);
}

#[test]
fn coll_mod_changes_and_removes_validator() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c", "validator": {"a": 1}, "validationLevel": "strict"});
    rig.ok("db", doc! {"collMod": "c", "validator": {"a": 2}, "validationAction": "warn"});
    assert_eq!(
        options(&rig, "c"),
        doc! {"validationLevel": "strict", "validator": {"a": 2}, "validationAction": "warn"}
    );
    rig.ok("db", doc! {"collMod": "c", "validator": {}});
    assert!(!options(&rig, "c").contains_key("validator"));
    rig.ok("db", doc! {"create": "d"});
    rig.ok("db", doc! {"collMod": "d", "validator": {"a": 2}});
    let meant =
        doc! {"validationLevel": "strict", "validator": {"a": 2}, "validationAction": "error"};
    assert_eq!(options(&rig, "d"), meant);
}

#[test]
fn coll_mod_changes_views_and_capped_limits() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "v", "viewOn": "a"});
    rig.ok("db", doc! {"collMod": "v", "viewOn": "b", "pipeline": [{"$match": {"x": 1}}]});
    assert_eq!(options(&rig, "v"), doc! {"viewOn": "b", "pipeline": [{"$match": {"x": 1}}]});
    rig.ok("db", doc! {"create": "k", "capped": true, "size": 4096});
    rig.ok("db", doc! {"collMod": "k", "cappedSize": 5000, "cappedMax": 3});
    assert_eq!(options(&rig, "k"), doc! {"capped": true, "size": 5000, "max": 3});
    rig.index("db", "k", doc! {"key": {"at": 1}, "name": "at"});
    let expiring = doc! {"name": "at", "expireAfterSeconds": 5};
    rig.ok("db", doc! {"collMod": "k", "index": expiring});
    rig.ok("db", doc! {"create": "c"});
    for (command, code) in [
        (doc! {"collMod": "none"}, 26),
        (doc! {"collMod": "v", "validator": {}}, 72),
        (doc! {"collMod": "v", "viewOn": "v"}, 5),
        (doc! {"collMod": "v", "viewOn": "", "pipeline": []}, 2),
        (doc! {"collMod": "c", "viewOn": "a"}, 72),
        (doc! {"create": "system.v", "viewOn": "a"}, 73),
        (doc! {"collMod": "c", "cappedMax": 1}, 72),
        (doc! {"collMod": "c", "expireAfterSeconds": 1}, 72),
        (doc! {"collMod": "c", "validationLevel": "hard"}, 2),
        (doc! {"collMod": "c", "nonesuch": 1}, 40415),
        (doc! {"collMod": "c", "dryRun": true}, 72),
    ] {
        let (refused, message) = rig.rejected("db", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
    }
}

#[test]
fn coll_mod_changes_hidden_and_ttl() {
    let rig = Rig::new();
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1", "expireAfterSeconds": 5}, {"key": {"b": 1, "c": 1}, "name": "b_1_c_1"}]});
    let change = |index: Document| doc! {"collMod": "c", "index": index};
    assert_eq!(
        rig.ok("db", change(doc! {"name": "a_1", "expireAfterSeconds": 7})),
        doc! {"expireAfterSeconds_old": 5i64, "expireAfterSeconds_new": 7i64, "ok": 1.0}
    );
    assert_eq!(
        rig.ok("db", change(doc! {"keyPattern": {"b": 1, "c": 1}, "hidden": true})),
        doc! {"hidden_old": false, "hidden_new": true, "ok": 1.0}
    );
    assert_eq!(rig.ok("db", change(doc! {"name": "b_1_c_1", "hidden": true})), doc! {"ok": 1.0});
    assert_eq!(
        index_spec(&rig, "b_1_c_1"),
        doc! {"v": 2, "key": {"b": 1, "c": 1}, "name": "b_1_c_1", "hidden": true}
    );
    rig.ok("db", change(doc! {"name": "b_1_c_1", "hidden": false}));
    assert!(!index_spec(&rig, "b_1_c_1").contains_key("hidden"));
    for (index, code) in [
        (doc! {"name": "none", "hidden": true}, 27),
        (doc! {"keyPattern": {"z": 1}, "hidden": true}, 27),
        (doc! {"name": "_id_", "hidden": true}, 2),
        (doc! {"name": "_id_", "expireAfterSeconds": 1}, 72),
        (doc! {"name": "b_1_c_1", "expireAfterSeconds": 1}, 72),
        (doc! {"name": "a_1", "expireAfterSeconds": -1}, 72),
        (doc! {"name": "a_1"}, 72),
        (doc! {"hidden": true}, 72),
        (doc! {"name": "a_1", "unique": true}, 72),
    ] {
        let (refused, message) = rig.rejected("db", change(index.clone()));
        assert_eq!(refused, code, "{index}: {message}");
    }
}

#[test]
fn unique_conversion_requires_no_duplicates() {
    let rig = Rig::new();
    let docs = [doc! {"_id": 1, "a": 5}, doc! {"_id": 2, "a": 5}, doc! {"_id": 3, "a": 6}];
    rig.ok("db", doc! {"insert": "c", "documents": docs.to_vec()});
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}]});
    let change = |option: &str| doc! {"collMod": "c", "index": {"name": "a_1", option: true}};
    assert_eq!(
        rig.ok("db", change("prepareUnique")),
        doc! {"prepareUnique_old": false, "prepareUnique_new": true, "ok": 1.0}
    );
    let taken = rig.rejected("db", doc! {"insert": "c", "documents": [{"_id": 4, "a": 6}]});
    assert_eq!(taken.0, 11000);
    let reply = rig.run("db", change("unique"));
    assert_eq!(reply.get_i32("code").unwrap(), 359, "{reply}");
    let violations = reply.get_array("violations").unwrap();
    assert_eq!(violations, &[doc! {"ids": [1, 2]}.into()]);
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {"_id": 1}, "limit": 1}]});
    let mut dry = change("unique");
    dry.insert("dryRun", true);
    assert_eq!(rig.ok("db", dry.clone()), doc! {"ok": 1.0});
    dry.get_document_mut("index").unwrap().insert("hidden", true);
    assert_eq!(rig.rejected("db", dry).0, 72);
    let again = doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}]};
    assert_eq!(rig.rejected("db", again).0, 85);
    assert_eq!(rig.ok("db", change("unique")), doc! {"unique_new": true, "ok": 1.0});
    assert_eq!(
        index_spec(&rig, "a_1"),
        doc! {"v": 2, "key": {"a": 1}, "name": "a_1", "unique": true}
    );
    let twice = doc! {"insert": "c", "documents": [{"_id": 5, "a": 6}]};
    assert_eq!(rig.rejected("db", twice.clone()).0, 11000);
    assert_eq!(
        rig.ok("db", change("forceNonUnique")),
        doc! {"forceNonUnique_new": true, "ok": 1.0}
    );
    assert_eq!(index_spec(&rig, "a_1"), doc! {"v": 2, "key": {"a": 1}, "name": "a_1"});
    assert_eq!(rig.ok("db", twice).get_i32("n").unwrap(), 1);
}
