//! Tests of time series collections: inserts, listing, updates and options.

use proptest::collection::vec;
use proptest::prelude::*;
use quire_bson::{Bson, DateTime, Document, doc};
use quire_in_process::{Rig, first_batch};

fn at(seconds: i64) -> DateTime {
    DateTime::from_millis(seconds * 1000)
}

fn rig() -> Rig {
    let rig = Rig::new();
    let options = doc! {"timeField": "at", "metaField": "of"};
    rig.ok("db", doc! {"create": "s", "timeseries": options});
    let documents: Vec<Document> =
        (0..6).map(|n| doc! {"_id": 1, "at": at(n), "of": {"no": n % 2}, "x": n}).collect();
    rig.ok("db", doc! {"insert": "s", "documents": documents});
    rig
}

fn listed_entry(rig: &Rig, name: &str) -> Document {
    let listed = rig.ok("db", doc! {"listCollections": 1, "filter": {"name": name}});
    first_batch(&listed)[0].clone()
}

fn count(rig: &Rig, query: Document) -> i32 {
    rig.ok("db", doc! {"count": "s", "query": query}).get_i32("n").unwrap()
}

#[test]
fn measurements_allow_duplicate_ids_and_require_time() {
    let rig = rig();
    assert_eq!(count(&rig, doc! {}), 6);
    assert_eq!(count(&rig, doc! {"_id": 1}), 6);
    assert_eq!(count(&rig, doc! {"at": {"$gte": at(2), "$lt": at(5)}}), 3);
    assert_eq!(count(&rig, doc! {"of.no": 1, "at": {"$gte": at(2)}}), 2);
    for document in [doc! {"of": 1}, doc! {"at": 5}] {
        let reply = rig.run("db", doc! {"insert": "s", "documents": [document]});
        let errors = reply.get_array("writeErrors").unwrap();
        assert_eq!(errors[0].as_document().unwrap().get_i32("code").unwrap(), 2);
    }
    let sorted = rig.ok("db", doc! {"find": "s", "sort": {"at": -1}, "limit": 1});
    assert_eq!(first_batch(&sorted)[0].get("x"), Some(&Bson::Int64(5)));
}

#[test]
fn time_series_is_listed_with_buckets() {
    let rig = rig();
    let series = listed_entry(&rig, "s");
    assert_eq!(series.get_str("type").unwrap(), "timeseries");
    let options = doc! {
        "timeField": "at", "metaField": "of", "granularity": "seconds", "bucketMaxSpanSeconds": 3600,
    };
    assert_eq!(series.get_document("options").unwrap(), &doc! {"timeseries": options});
    assert_eq!(series.get_document("info").unwrap(), &doc! {"readOnly": false});
    assert_eq!(series.get("idIndex"), None);
    let buckets = listed_entry(&rig, "system.buckets.s");
    assert!(buckets.get_document("options").unwrap().get_bool("clusteredIndex").unwrap());
    assert!(!first_batch(&rig.ok("db", doc! {"find": "system.buckets.s"})).is_empty());
    let (namespace, options) = ("system.buckets.s", buckets.get_document("options").unwrap());
    let mut copied = doc! {"create": namespace};
    copied.extend(options.clone());
    let copy = Rig::new();
    copy.ok("db", copied);
    assert_eq!(listed_entry(&copy, namespace).get_document("options").unwrap(), options);
    let indexes = first_batch(&rig.ok("db", doc! {"listIndexes": "s"}));
    assert_eq!(indexes, [doc! {"v": 2, "key": {"of": 1, "at": 1}, "name": "of_1_at_1"}]);
    assert_eq!(rig.ok("db", doc! {"collStats": "s"}).get_i32("nindexes").unwrap(), 1);
    rig.ok("db", doc! {"dropIndexes": "s", "index": "*"});
    assert!(first_batch(&rig.ok("db", doc! {"listIndexes": "s"})).is_empty());
    assert_eq!(count(&rig, doc! {"at": at(3)}), 1);
    let valid = rig.ok("db", doc! {"validate": "s"});
    assert!(valid.get_bool("valid").unwrap(), "{valid}");
}

#[test]
fn updates_may_change_only_meta_field() {
    let rig = rig();
    let update = |update: Document| doc! {"update": "s", "updates": [update]};
    let moved = doc! {"$set": {"of.no": 7}};
    rig.ok("db", update(doc! {"q": {"of.no": 1}, "u": &moved, "multi": true}));
    assert_eq!(count(&rig, doc! {"of.no": 7}), 3);
    for refused in [
        doc! {"q": {"of.no": 7}, "u": &moved},
        doc! {"q": {"of.no": 7}, "u": &moved, "multi": true, "upsert": true},
        doc! {"q": {"x": 1}, "u": &moved, "multi": true},
        doc! {"q": {}, "u": {"$set": {"x": 7}}, "multi": true},
        doc! {"q": {}, "u": [{"$set": {"of": 7}}], "multi": true},
    ] {
        assert_eq!(rig.rejected("db", update(refused.clone())).0, 72, "{refused}");
    }
    let modify = doc! {"findAndModify": "s", "query": {}, "update": {"$set": {"of": 7}}};
    assert_eq!(rig.rejected("db", modify).0, 72);
    rig.ok("db", doc! {"delete": "s", "deletes": [{"q": {"at": {"$lt": at(2)}}, "limit": 0}]});
    assert_eq!(count(&rig, doc! {}), 4);
}

#[test]
fn unsupported_time_series_operations_are_rejected() {
    let rig = rig();
    let index = |index: Document| doc! {"createIndexes": "s", "indexes": [index]};
    for (command, code) in [
        (doc! {"create": "t", "timeseries": {}}, 40414),
        (doc! {"create": "t", "timeseries": {"timeField": "a.b"}}, 72),
        (doc! {"create": "t", "timeseries": {"timeField": "a", "metaField": "a"}}, 72),
        (doc! {"create": "t", "timeseries": {"timeField": "a", "granularity": "days"}}, 2),
        (doc! {"create": "t", "timeseries": {"timeField": "a", "bucketMaxSpanSeconds": 60}}, 72),
        (doc! {"create": "t", "timeseries": {"timeField": "a"}, "capped": true, "size": 9}, 72),
        (
            doc! {"create": "t", "timeseries": {
                "timeField": "a", "granularity": "seconds", "bucketRoundingSeconds": 60,
            }},
            72,
        ),
        (doc! {"create": "t", "timeseries": {"timeField": "a"}, "clusteredIndex": true}, 72),
        (doc! {"create": "t", "timeseries": {"timeField": "a"}, "expireAfterSeconds": ""}, 14),
        (doc! {"collMod": "s", "timeseries": {"bogus": 1}}, 40415),
        (doc! {"collMod": "s", "index": {"name": "of_1_at_1", "prepareUnique": true}}, 72),
        (doc! {"collMod": "s", "validationLevel": "strict"}, 72),
        (doc! {"collMod": "s", "expireAfterSeconds": i64::from(u32::MAX)}, 72),
        (doc! {"convertToCapped": "s", "size": 4096}, 166),
        (doc! {"cloneCollectionAsCapped": "s", "toCollection": "t", "size": 4096}, 166),
        (doc! {"convertToCapped": "system.buckets.s", "size": 4096}, 20),
        (index(doc! {"key": {"x": 1}, "name": "x", "unique": true}), 72),
        (index(doc! {"key": {"x": "text"}, "name": "x"}), 72),
        (index(doc! {"key": {"x": 1}, "name": "x", "expireAfterSeconds": 5}), 72),
        (index(doc! {"key": {"at": 1}, "name": "x", "expireAfterSeconds": 5}), 72),
        (index(doc! {"key": {"x": 1}, "name": "x", "sparse": true}), 72),
        (index(doc! {"key": {"often": 1}, "name": "x", "sparse": true}), 72),
        (index(doc! {"key": {"x": "hashed"}, "name": "x"}), 67),
        (index(doc! {"key": {"at": "2dsphere"}, "name": "x"}), 67),
        (index(doc! {"key": {"$**": 1}, "name": "x"}), 67),
        (doc! {"collMod": "s", "index": {"name": "of_1_at_1", "expireAfterSeconds": 5}}, 72),
    ] {
        let (refused, message) = rig.rejected("db", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
    }
    rig.ok("db", doc! {"create": "other"});
    let over = doc! {"renameCollection": "db.other", "to": "db.s", "dropTarget": true};
    assert_eq!(rig.rejected("admin", over).0, 48);
    assert_eq!(rig.rejected("db", doc! {"reIndex": "s"}).0, 166);
    for key in [doc! {"of": "hashed"}, doc! {"x": 1}, doc! {"place": "2dsphere"}] {
        let name = key.to_string();
        rig.ok("db", index(doc! {"key": key, "name": name}));
    }
    let of_some = doc! {"of": {"$gt": 1}};
    rig.ok(
        "db",
        index(doc! {
            "key": {"at": 1}, "name": "x", "expireAfterSeconds": 5, "partialFilterExpression": of_some,
        }),
    );
    let rename = doc! {"renameCollection": "db.s", "to": "db.t"};
    assert_eq!(rig.rejected("admin", rename).0, 166);
}

#[test]
fn coll_mod_changes_granularity_and_expiry() {
    let rig = rig();
    let granularity = |name: &str| doc! {"collMod": "s", "timeseries": {"granularity": name}};
    rig.ok("db", granularity("hours"));
    assert_eq!(rig.rejected("db", granularity("minutes")).0, 72);
    rig.ok(
        "db",
        doc! {"createIndexes": "s", "indexes": [
            {"key": {"of.no": 1}, "name": "no", "sparse": true},
        ]},
    );
    rig.ok("db", doc! {"collMod": "s", "expireAfterSeconds": 3600});
    let options = listed_entry(&rig, "s").get_document("options").unwrap().clone();
    assert_eq!(options.get_i64("expireAfterSeconds").unwrap(), 3600);
    let series = options.get_document("timeseries").unwrap();
    assert_eq!(series.get_str("granularity").unwrap(), "hours");
    assert_eq!(series.get_i32("bucketMaxSpanSeconds").unwrap(), 2_592_000);
    rig.ok("db", doc! {"collMod": "s", "expireAfterSeconds": "off"});
    assert_eq!(
        listed_entry(&rig, "s").get_document("options").unwrap().get("expireAfterSeconds"),
        None
    );
}

#[derive(Clone, Debug)]
enum Change {
    Insert { of: i32, from: i64, count: i32 },
    UpdateMeta { of: i32, to: i32 },
    Delete { of: i32, before: i64 },
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        3 => (0_i32..3, 0_i64..400, 1_i32..200)
            .prop_map(|(of, from, count)| Change::Insert { of, from, count }),
        1 => (0_i32..3, 0_i32..3).prop_map(|(of, to)| Change::UpdateMeta { of, to }),
        1 => (0_i32..3, 0_i64..600).prop_map(|(of, before)| Change::Delete { of, before }),
    ]
}

fn command(change: &Change, collection: &str, next: i32) -> Document {
    match *change {
        Change::Insert { of, from, count } => {
            let measured = |n: i32| {
                let value = f64::from((next + n) * 37 % 100) / 10.0;
                doc! {"_id": next + n, "at": at(from + i64::from(n)), "of": {"no": of}, "x": value}
            };
            let documents: Vec<Document> = (0..count).map(measured).collect();
            doc! {"insert": collection, "documents": documents}
        }
        Change::UpdateMeta { of, to } => {
            let moved = doc! {"q": {"of.no": of}, "u": {"$set": {"of.no": to}}, "multi": true};
            doc! {"update": collection, "updates": [moved]}
        }
        Change::Delete { of, before } => {
            let query = doc! {"of.no": of, "at": {"$lt": at(before)}};
            doc! {"delete": collection, "deletes": [{"q": query, "limit": 0}]}
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn time_series_matches_regular_collection(
        changes in vec(change(), 1..10), of in 0_i32..3, from in 0_i64..400, seconds in 1_i64..300,
    ) {
        let rig = Rig::new();
        rig.ok("db", doc! {"create": "s", "timeseries": {"timeField": "at", "metaField": "of"}});
        let mut next = 0;
        for change in &changes {
            for collection in ["s", "c"] {
                rig.ok("db", command(change, collection, next));
            }
            next += 1000;
        }
        let between = doc! {"$gte": at(from), "$lt": at(from + seconds)};
        for filter in [
            doc! {},
            doc! {"at": &between},
            doc! {"of.no": of, "at": &between},
            doc! {"of": {"no": of}},
            doc! {"x": {"$gt": 5}},
        ] {
            let found = |collection: &str| {
                let find = doc! {
                    "find": collection, "filter": &filter, "sort": {"_id": 1}, "batchSize": 10_000,
                };
                first_batch(&rig.ok("db", find))
            };
            prop_assert_eq!(found("s"), found("c"), "{}", filter);
        }
        let valid = rig.ok("db", doc! {"validate": "s"});
        prop_assert!(valid.get_bool("valid").unwrap(), "{}", valid);
    }
}

#[test]
fn meta_field_order_is_normalised() {
    let rig = rig();
    let of = [doc! {"b": [{"z": 1, "y": 2}], "a": 1}, doc! {"a": 1, "b": [{"y": 2, "z": 1}]}];
    let documents = of.clone().map(|of| doc! {"at": at(0), "of": of, "x": {"z": 1, "y": 2}});
    rig.ok("db", doc! {"insert": "s", "documents": documents.to_vec()});
    assert_eq!(count(&rig, doc! {"of": &of[1], "x": {"z": 1, "y": 2}}), 2);
}

#[test]
fn near_operator_is_rejected() {
    let rig = rig();
    let near = doc! {"of": {"$near": [0, 0]}};
    for command in [doc! {"find": "s", "filter": &near}, doc! {"count": "s", "query": &near}] {
        assert_eq!(rig.rejected("db", command).0, 5_626_500);
    }
}

#[test]
fn geo_near_works_without_index() {
    let rig = rig();
    let documents = [4, 9, 3].map(|x| doc! {"at": at(0), "where": [x, 0]});
    rig.ok("db", doc! {"insert": "s", "documents": documents.to_vec()});
    let near = doc! {"near": [0, 0], "key": "where", "distanceField": "far", "maxDistance": 5};
    let pipeline = vec![doc! {"$geoNear": near}, doc! {"$project": {"_id": 0, "far": 1}}];
    let found = rig.ok("db", doc! {"aggregate": "s", "pipeline": pipeline, "cursor": {}});
    assert_eq!(first_batch(&found), [doc! {"far": 3.0}, doc! {"far": 4.0}]);
}
