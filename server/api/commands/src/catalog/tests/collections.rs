//! Tests of creating, listing and dropping collections, views and databases.

use quire_bson::{Bson, doc};
use quire_in_process::{Rig, first_batch};

#[test]
fn create_list_and_drop_collection() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c"});
    let reply = rig.ok("db", doc! {"listCollections": 1});
    let cursor = reply.get_document("cursor").unwrap();
    assert_eq!(cursor.get_i64("id").unwrap(), 0);
    assert_eq!(cursor.get_str("ns").unwrap(), "db.$cmd.listCollections");
    let [shown] = &first_batch(&reply)[..] else { panic!("{reply}") };
    assert_eq!(shown.get_str("name").unwrap(), "c");
    assert_eq!(shown.get_str("type").unwrap(), "collection");
    assert_eq!(shown.get_document("options").unwrap(), &doc! {});
    assert!(!shown.get_document("info").unwrap().get_bool("readOnly").unwrap());
    assert_eq!(
        shown.get_document("idIndex").unwrap(),
        &doc! {"v": 2, "key": {"_id": 1}, "name": "_id_"}
    );
    let dropped = rig.ok("db", doc! {"drop": "c"});
    assert_eq!(dropped, doc! {"nIndexesWas": 1, "ns": "db.c", "ok": 1.0});
    assert_eq!(rig.ok("db", doc! {"drop": "c"}), doc! {"ok": 1.0});
    assert!(first_batch(&rig.ok("db", doc! {"listCollections": 1})).is_empty());
}

#[test]
fn repeated_create_requires_same_options() {
    let rig = Rig::new();
    let capped = doc! {"create": "c", "capped": true, "size": 1000, "max": 5};
    rig.ok("db", capped.clone());
    rig.ok("db", capped);
    let (code, message) = rig.rejected("db", doc! {"create": "c"});
    assert_eq!(code, 48);
    assert!(message.starts_with("namespace db.c already exists, but with different options: {"));
    let shown = first_batch(&rig.ok("db", doc! {"listCollections": 1}));
    assert_eq!(
        shown[0].get_document("options").unwrap(),
        &doc! {"capped": true, "size": 1000, "max": 5}
    );
    assert_eq!(
        rig.rejected("db", doc! {"create": "c", "capped": true, "size": 700, "max": 5}).0,
        48
    );
}

#[test]
fn null_options_are_ignored() {
    let rig = Rig::new();
    rig.ok(
        "db",
        doc! {
            "create": "c", "capped": false, "size": Bson::Null, "max": Bson::Null,
            "expireAfterSeconds": Bson::Null, "validator": Bson::Null, "collation": Bson::Null,
        },
    );
    let index = doc! {"name": "a", "expireAfterSeconds": Bson::Null, "hidden": true};
    let indexes = [doc! {"key": {"a": 1}, "name": "a"}];
    rig.ok("db", doc! {"createIndexes": "c", "indexes": indexes.to_vec()});
    rig.ok("db", doc! {"collMod": "c", "index": index});
}

#[test]
fn invalid_create_options_are_rejected() {
    let rig = Rig::new();
    for (options, code) in [
        (doc! {"nonesuch": 1}, 40415),
        (doc! {"capped": true}, 72),
        (doc! {"size": 5}, 72),
        (doc! {"capped": true, "size": 0}, 2),
        (doc! {"pipeline": []}, 72),
        (doc! {"viewOn": "a", "capped": true, "size": 1}, 72),
        (doc! {"viewOn": "a", "pipeline": [{"$nonesuch": 1}]}, 40324),
        (doc! {"viewOn": "a", "pipeline": [{"$currentOp": {}}]}, 73),
        (doc! {"viewOn": "a", "pipeline": [{"$changeStream": {}}]}, 40573),
        (doc! {"viewOn": "c"}, 5),
        (doc! {"expireAfterSeconds": 5}, 72),
        (doc! {"encryptedFields": {}}, 40414),
        (doc! {"encryptedFields": {"fields": [1]}}, 14),
        (doc! {"encryptedFields": {"fields": [{"path": "a"}]}}, 40414),
        (doc! {"encryptedFields": {"fields": []}}, 6_346_402),
        (doc! {"encryptedFields": {"fields": []}, "capped": true, "size": 1}, 6_367_301),
        (doc! {"encryptedFields": {"fields": []}, "viewOn": "a"}, 6_346_401),
        (doc! {"temp": true}, 72),
        (doc! {"size": 0}, 2),
        (doc! {"max": 0}, 72),
        (doc! {"timeseries": {"timeField": "t"}, "autoIndexId": true}, 72),
        (doc! {"timeseries": {"timeField": "t"}, "clusteredIndex": false}, 72),
        (doc! {"changeStreamPreAndPostImages": {}}, 40414),
        (doc! {"changeStreamPreAndPostImages": {"enabled": 1}}, 14),
        (doc! {"viewOn": "a", "changeStreamPreAndPostImages": {"enabled": true}}, 72),
        (doc! {"validator": {"$nonesuch": 1}}, 2),
        (doc! {"validationLevel": "hard"}, 2),
        (doc! {"validationAction": "shrug"}, 2),
        (doc! {"collation": {"locale": "xx"}}, 2),
        (doc! {"storageEngine": {"wiredTiger": 1}}, 2),
        (doc! {"storageEngine": {"wiredTiger": {"configString": 1}}}, 14),
        (doc! {"storageEngine": {"mmapv1": {}}}, 72),
        (doc! {"indexOptionDefaults": {"storageEngine": {"mmapv1": {}}}}, 72),
        (doc! {"indexOptionDefaults": {"wiredTiger": {}}}, 40415),
        (doc! {"clusteredIndex": {"key": {"a": 1}, "unique": true}}, 197),
        (doc! {"clusteredIndex": {"key": {"_id": 1}, "unique": false}}, 5_979_700),
        (doc! {"clusteredIndex": {"key": {"_id": 1}, "unique": true}, "size": 1}, 6_049_200),
        (doc! {"clusteredIndex": {"key": {"_id": 1}, "unique": true}, "capped": true}, 6_127_800),
        (doc! {"autoIndexId": false}, 72),
    ] {
        let mut command = doc! {"create": "c"};
        command.extend(options);
        let (refused, message) = rig.rejected("db", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
    }
    assert_eq!(rig.rejected("db", doc! {"create": "system.mine"}).0, 73);
}

#[test]
fn views_are_listed_and_cycles_rejected() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "a", "viewOn": "b", "pipeline": [{"$match": {"x": 1}}]});
    let shown = first_batch(&rig.ok("db", doc! {"listCollections": 1}));
    assert_eq!(
        shown[0],
        doc! {
            "name": "a", "type": "view",
            "options": {"viewOn": "b", "pipeline": [{"$match": {"x": 1}}]},
            "info": {"readOnly": true},
        }
    );
    let (code, message) = rig.rejected("db", doc! {"create": "b", "viewOn": "a"});
    assert_eq!((code, message.as_str()), (5, "View cycle detected: db.b => db.a => db.b"));
    let mut below = "b".to_owned();
    for n in 0..19 {
        let name = format!("v{n}");
        rig.ok("db", doc! {"create": &name, "viewOn": &below});
        below = name;
    }
    rig.ok("db", doc! {"create": "v19", "viewOn": &below});
    assert_eq!(rig.rejected("db", doc! {"create": "v20", "viewOn": "v19"}).0, 165);
    assert_eq!(rig.ok("db", doc! {"drop": "a"}), doc! {"ns": "db.a", "ok": 1.0});
}

#[test]
fn name_only_limits_filterable_fields() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c", "capped": true, "size": 4096});
    rig.ok("db", doc! {"create": "d"});
    for (filter, name_only, wanted) in [
        (doc! {"options.capped": true}, false, 1),
        (doc! {"options.capped": true}, true, 0),
        (doc! {"name": "c"}, true, 1),
    ] {
        let list = doc! {"listCollections": 1, "filter": filter, "nameOnly": name_only};
        assert_eq!(first_batch(&rig.ok("db", list)).len(), wanted);
    }
}

#[test]
fn list_collections_honours_batch_size() {
    let rig = Rig::new();
    for name in ["a", "b", "c"] {
        rig.ok("db", doc! {"create": name});
    }
    let reply = rig.ok("db", doc! {"listCollections": 1, "cursor": {"batchSize": 2}});
    assert_eq!(first_batch(&reply).len(), 2);
    assert_ne!(reply.get_document("cursor").unwrap().get_i64("id").unwrap(), 0);
    assert_eq!(rig.server.cursors().counts().open, 1);
}

#[test]
fn list_and_drop_databases() {
    let rig = Rig::new();
    rig.ok("one", doc! {"create": "c"});
    rig.ok("two", doc! {"create": "c"});
    let reply = rig.ok("admin", doc! {"listDatabases": 1});
    let databases = reply.get_array("databases").unwrap();
    let names: Vec<_> =
        databases.iter().map(|db| db.as_document().unwrap().get_str("name").unwrap()).collect();
    assert_eq!(names, ["admin", "config", "local", "one", "two"]);
    let empty = |n: usize| databases[n].as_document().unwrap().get_bool("empty").unwrap();
    assert!((0..5).all(|n| !empty(n)), "admin, config and local are never reported as empty");
    let one = databases[3].as_document().unwrap();
    assert!(matches!(one.get("sizeOnDisk"), Some(Bson::Int64(_))));
    assert!(matches!(reply.get("totalSize"), Some(Bson::Int64(_))));
    let named =
        rig.ok("admin", doc! {"listDatabases": 1, "nameOnly": true, "filter": {"name": "two"}});
    assert_eq!(named, doc! {"databases": [{"name": "two"}], "ok": 1.0});
    assert_eq!(rig.rejected("one", doc! {"listDatabases": 1}).0, 13);
    for _ in 0..2 {
        assert_eq!(rig.ok("one", doc! {"dropDatabase": 1}), doc! {"ok": 1.0});
    }
    let left =
        rig.ok("admin", doc! {"listDatabases": 1, "nameOnly": true, "filter": {"name": "one"}});
    assert_eq!(left, doc! {"databases": [], "ok": 1.0});
    assert_eq!(rig.rejected("admin", doc! {"dropDatabase": 1}).0, 20);
    assert_eq!(rig.rejected("two", doc! {"dropDatabase": 2}).0, 5_255_100);
}
