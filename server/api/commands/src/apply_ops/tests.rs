use quire_bson::{Binary, BinarySubtype, Bson, Document, doc};
use quire_in_process::{Rig, first_batch};

fn uuid(byte: u8) -> Bson {
    Bson::Binary(Binary { subtype: BinarySubtype::Uuid, bytes: vec![byte; 16] })
}

fn apply(operations: &[Document]) -> Document {
    doc! {"applyOps": operations.to_vec()}
}

fn contents(rig: &Rig) -> Vec<(Document, Vec<Document>, Vec<Document>)> {
    let collections = first_batch(&rig.ok("db", doc! {"listCollections": 1}));
    let with_documents = |collection: Document| {
        let name = collection.get_str("name").unwrap();
        let indexes = match collection.get_str("type").unwrap() {
            "view" => Vec::new(),
            _ => first_batch(&rig.ok("db", doc! {"listIndexes": name})),
        };
        let documents = rig.stored("db", name);
        (collection, indexes, documents)
    };
    collections.into_iter().map(with_documents).collect()
}

/// Runs a workload that produces every kind of oplog entry except index builds, which
/// `mongorestore` handles itself.
fn work(rig: &Rig) {
    let documents: Vec<Document> = (0..20).map(|n| doc! {"_id": n, "a": {"b": [n]}}).collect();
    rig.ok("db", doc! {"insert": "c", "documents": documents});
    rig.ok("db", doc! {"create": "capped", "capped": true, "size": 4096, "max": 3});
    for n in 0..5 {
        rig.ok("db", doc! {"insert": "capped", "documents": [{"_id": n}]});
    }
    let updates = [
        doc! {"q": {"_id": {"$lt": 5}}, "u": {"$push": {"a.b": 1}}, "multi": true},
        doc! {"q": {"_id": "new"}, "u": {"$set": {"x": 1}}, "upsert": true},
        doc! {"q": {"_id": 7}, "u": {"replaced": true}},
    ];
    rig.ok("db", doc! {"update": "c", "updates": updates.to_vec()});
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {"_id": {"$gte": 10}}, "limit": 0}]});
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": [{"$match": {"x": 1}}]});
    rig.ok("db", doc! {"collMod": "c", "validator": {"a": {"$type": "object"}}});
    rig.ok("db", doc! {"collMod": "c", "validator": {}, "validationLevel": "moderate"});
    rig.ok("db", doc! {"collMod": "capped", "cappedMax": 4});
    rig.ok("db", doc! {"create": "gone"});
    rig.ok("db", doc! {"drop": "gone"});
    rig.ok("db", doc! {"create": "named"});
    rig.ok("admin", doc! {"renameCollection": "db.named", "to": "db.renamed"});
}

#[test]
fn replayed_oplog_reproduces_database() {
    let source = Rig::primary();
    work(&source);
    let filter = doc! {"ns": {"$regex": "^db\\."}, "op": {"$ne": "n"}};
    let operations = first_batch(
        &source.ok("local", doc! {"find": "oplog.rs", "filter": filter, "batchSize": 1000}),
    );
    assert!(operations.len() > 50, "{}", operations.len());
    for copy in [Rig::new(), Rig::primary()] {
        // Replay the oplog twice to test idempotence, since a dump may already contain the writes
        // made while it was taken.
        for _ in 0..2 {
            for operation in &operations {
                copy.ok("admin", apply(std::slice::from_ref(operation)));
            }
        }
        assert_eq!(contents(&copy), contents(&source));
    }
}

#[test]
fn create_takes_no_collection_from_another_database() {
    let rig = Rig::new();
    let create = |namespace| doc! {"op": "c", "ns": namespace, "ui": uuid(7), "o": {"create": "c"}};
    rig.ok("admin", apply(&[create("db.$cmd")]));

    assert_eq!(rig.rejected("admin", apply(&[create("other.$cmd")])).0, 40_655);
    assert_eq!(first_batch(&rig.ok("db", doc! {"listCollections": 1})).len(), 1);
}

#[test]
fn create_of_an_existing_time_series_changes_nothing() {
    const BUCKETS: &str = "system.buckets.series";

    let rig = Rig::new();
    rig.ok("db", doc! {"create": "series", "timeseries": {"timeField": "t"}});
    let list = || first_batch(&rig.ok("db", doc! {"listCollections": 1}));
    let before = list();
    let buckets = before.iter().find(|entry| entry.get_str("name").unwrap() == BUCKETS).unwrap();

    let uuid = buckets.get_document("info").unwrap().get("uuid").unwrap();
    let mut create = doc! {"create": BUCKETS};
    create.extend(buckets.get_document("options").unwrap().clone());
    rig.ok("admin", apply(&[doc! {"op": "c", "ns": "db.$cmd", "ui": uuid, "o": create}]));
    assert_eq!(list(), before);
}

#[test]
fn create_preserves_collection_uuid() {
    let rig = Rig::new();
    let create = |name: &str, id: u8| {
        doc! {
            "op": "c", "ns": "db.$cmd", "ui": uuid(id),
            "o": {"create": name, "idIndex": {"v": 2, "key": {"_id": 1}, "name": "_id_"}},
        }
    };
    let reply = rig.ok("admin", apply(&[create("c", 7)]));
    assert_eq!(reply, doc! {"applied": 1, "results": [true], "ok": 1.0});
    rig.ok("admin", apply(&[create("c", 7)]));
    let listed = first_batch(&rig.ok("db", doc! {"listCollections": 1}));
    assert_eq!(listed[0].get_document("info").unwrap().get("uuid"), Some(&uuid(7)));
    assert_eq!(rig.rejected("admin", apply(&[create("c", 8)])).0, 48);
    // A collection is identified by its UUID, so `create` with an existing UUID and another name
    // refers to the same collection.
    rig.ok("admin", apply(&[create("d", 7)]));
    rig.ok("admin", apply(&[create("c", 7)]));
    let insert = |id: u8| doc! {"op": "i", "ns": "db.c", "ui": uuid(id), "o": {"_id": 1}};
    assert_eq!(rig.rejected("admin", apply(&[insert(9)])).0, 3_318_200);
    rig.ok("admin", apply(&[insert(7)]));
    // A drop with another collection's UUID is ignored.
    let drop = |id: u8| doc! {"op": "c", "ns": "db.$cmd", "ui": uuid(id), "o": {"drop": "c"}};
    rig.ok("admin", apply(&[drop(9)]));
    assert_eq!(rig.stored("db", "c").len(), 1);
    rig.ok("admin", apply(&[drop(7)]));
    assert!(first_batch(&rig.ok("db", doc! {"listCollections": 1})).is_empty());
}

#[test]
fn applies_mongodb_update_formats() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 1, "b": {"c": [1, 2]}}]});
    let update = |o: Document| doc! {"op": "u", "ns": "db.c", "o": o, "o2": {"_id": 1}};
    let difference = doc! {"$v": 2, "diff": {"u": {"a": 2}, "sb": {"sc": {"a": true, "u0": 9}}}};
    rig.ok("admin", apply(&[update(difference), update(doc! {"$v": 1, "$set": {"d": 3}})]));
    let expected = doc! {"_id": 1, "a": 2, "b": {"c": [9, 2]}, "d": 3};
    assert_eq!(rig.stored("db", "c"), [expected]);
    let empty = quire_bson::Timestamp { time: 0, increment: 0 };
    rig.ok("admin", apply(&[update(doc! {"_id": 1, "t": empty})]));
    assert_eq!(
        rig.stored("db", "c"),
        [doc! {"_id": 1, "t": empty}],
        "an empty timestamp must not be replaced"
    );
}

#[test]
fn id_is_immutable() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 1}]});
    let update = |id: i32, o: Document| doc! {"op": "u", "ns": "db.c", "o": o, "o2": {"_id": id}};
    let difference = |sections: Document| doc! {"$v": 2, "diff": sections};
    for (id, o) in [
        (1, doc! {"_id": 2}),
        (1, difference(doc! {"u": {"_id": 2}})),
        (5, doc! {"_id": 6}),
        (5, difference(doc! {"i": {"_id": 6}})),
    ] {
        assert_eq!(rig.rejected("admin", apply(&[update(id, o.clone())])).0, 66, "{o}");
    }
    rig.ok("admin", apply(&[update(1, difference(doc! {"d": {"_id": false}, "u": {"a": 2}}))]));
    rig.ok("admin", apply(&[update(5, doc! {"a": 5})]));
    assert_eq!(rig.stored("db", "c"), [doc! {"_id": 1, "a": 2}, doc! {"_id": 5, "a": 5}]);
}

#[test]
fn inserted_document_may_resemble_diff() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c"});
    let document = doc! {"_id": 1, "$v": 2, "diff": {"u": {"a": 1}}};
    for _ in 0..2 {
        let insert = doc! {"op": "i", "ns": "db.c", "o": &document};
        rig.ok("admin", apply(&[insert]));
        assert_eq!(rig.stored("db", "c"), std::slice::from_ref(&document));
    }
}

#[test]
fn update_upserts_unless_always_upsert_is_false() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c"});
    let update = doc! {"op": "u", "ns": "db.c", "o": {"_id": 1, "a": 1}, "o2": {"_id": 1}};
    let mut strict = apply(std::slice::from_ref(&update));
    strict.insert("alwaysUpsert", false);
    let reply = rig.run("admin", strict);
    assert_eq!(reply.get_i32("code").unwrap(), 218);
    assert_eq!(reply.get_array("results").unwrap(), &[Bson::Boolean(false)]);
    rig.ok("admin", apply(&[update]));
    assert_eq!(rig.stored("db", "c"), [doc! {"_id": 1, "a": 1}]);
}

#[test]
fn failure_keeps_earlier_operations() {
    let rig = Rig::new();
    rig.ok("db", doc! {"create": "c"});
    let insert = |name: &str| doc! {"op": "i", "ns": name, "o": {"_id": 1}};
    let reply = rig.run("admin", apply(&[insert("db.c"), insert("db.d"), insert("db.c")]));
    assert_eq!(reply.get_i32("code").unwrap(), 26);
    assert_eq!(reply.get_i32("applied").unwrap(), 2);
    assert_eq!(rig.stored("db", "c").len(), 1);
    let gone = doc! {"op": "d", "ns": "db.d", "o": {"_id": 1}};
    rig.ok("admin", apply(&[gone, doc! {"op": "n", "ns": "", "o": {"msg": "x"}}]));
    let index = doc! {"createIndexes": "c", "v": 2, "key": {"a": 1}, "name": "a_1"};
    let mut nested = doc! {"op": "c", "ns": "admin.$cmd", "o": {"applyOps": []}};
    for _ in 0..12 {
        nested = doc! {"op": "c", "ns": "admin.$cmd", "o": {"applyOps": [nested]}};
    }
    for (operation, code) in [
        (doc! {"op": "c", "ns": "db.$cmd", "o": index}, 115),
        (doc! {"op": "x", "ns": "db.c", "o": {}}, 2),
        (doc! {"op": "i", "ns": "db.c", "o": {}}, 4),
        (doc! {"op": "i", "o": {"_id": 1}}, 40414),
        (doc! {"op": "i", "ns": 1, "o": {"_id": 1}}, 14),
        (doc! {"op": "i", "ns": "nowhere", "o": {"_id": 1}}, 73),
        (nested, 9),
    ] {
        assert_eq!(
            rig.rejected("admin", apply(std::slice::from_ref(&operation))).0,
            code,
            "{operation}"
        );
    }
    assert_eq!(rig.rejected("admin", doc! {"applyOps": 1}).0, 14);
}

#[test]
fn local_database_is_rejected() {
    let rig = Rig::with_local_group();
    rig.ok("admin", doc! {"replSetInitiate": {}});
    for operation in [
        doc! {"op": "c", "ns": "local.$cmd", "o": {"create": "marks"}},
        doc! {"op": "d", "ns": "local.marks", "o": {"_id": 1}},
    ] {
        assert_eq!(rig.rejected("admin", apply(&[operation])).0, 115);
    }
    assert!(!rig.server.groups().replicated().documents.catalog().has_database("local"));
}
