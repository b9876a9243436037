//! Tests of `collStats`, `dbStats`, `dataSize`, `$collStats` and `validate`.

use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, first_batch};
use quire_replset::set::AdvertisedAddress;
use std::net::SocketAddr;

fn rig() -> Rig {
    let rig = Rig::new().with_documents((0..10).map(|n| doc! {"_id": n, "a": n}));
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}]});
    rig.ok("db", doc! {"create": "v", "viewOn": "c"});
    rig
}

/// BSON size of `{_id: int32, a: int32}`.
const DOCUMENT_BYTES: i32 = 4 + 9 + 7 + 1;

#[test]
fn coll_stats_reports_exact_sizes() {
    let rig = rig();
    let stats = rig.ok("db", doc! {"collStats": "c"});
    assert_eq!(stats.get_str("ns").unwrap(), "db.c");
    assert_eq!(stats.get_i32("count").unwrap(), 10);
    assert_eq!(stats.get_i32("size").unwrap(), 10 * DOCUMENT_BYTES);
    assert_eq!(stats.get_i32("avgObjSize").unwrap(), DOCUMENT_BYTES);
    assert_eq!(stats.get_i32("nindexes").unwrap(), 2);
    assert!(!stats.get_bool("capped").unwrap());
    let names: Vec<&String> = stats.get_document("indexSizes").unwrap().keys().collect();
    assert_eq!(names, ["_id_", "a_1"]);
    let scaled = rig.ok("db", doc! {"collStats": "c", "scale": 100});
    assert_eq!(scaled.get_i32("size").unwrap(), 10 * DOCUMENT_BYTES / 100);
    let missing = rig.ok("db", doc! {"collStats": "none"});
    assert_eq!(missing.get_i32("count").unwrap(), 0);
    assert!(missing.get("avgObjSize").is_none());
    assert_eq!(rig.rejected("db", doc! {"collStats": "v"}).0, 166);
    assert_eq!(rig.rejected("db", doc! {"collStats": "c", "scale": 0}).0, 2);
}

#[test]
fn db_stats_sums_collections() {
    let rig = rig();
    let stats = rig.ok("db", doc! {"dbStats": 1});
    assert_eq!(stats.get("collections"), Some(&Bson::Int64(1)));
    assert_eq!(stats.get("views"), Some(&Bson::Int64(1)));
    assert_eq!(stats.get("objects"), Some(&Bson::Int64(10)));
    assert_eq!(stats.get("indexes"), Some(&Bson::Int64(2)));
    assert_eq!(stats.get_f64("avgObjSize").unwrap(), f64::from(DOCUMENT_BYTES));
    assert_eq!(stats.get_f64("dataSize").unwrap(), f64::from(10 * DOCUMENT_BYTES));
    assert_eq!(rig.ok("none", doc! {"dbstats": 1}).get("objects"), Some(&Bson::Int64(0)));
}

#[test]
fn deleted_data_counts_as_free_storage() {
    let rig = rig();
    let free = |reply: &Document, name: &str| match reply.get(name) {
        Some(Bson::Int32(bytes)) => f64::from(*bytes),
        Some(Bson::Double(bytes)) => *bytes,
        other => panic!("{name} is {other:?} in {reply}"),
    };
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {}, "limit": 0}]});
    let of_collection = free(&rig.ok("db", doc! {"collStats": "c"}), "freeStorageSize");
    let stats = rig.ok("db", doc! {"dbStats": 1, "freeStorage": 1});
    assert_eq!(free(&stats, "freeStorageSize"), of_collection);
    let in_indexes = free(&stats, "indexFreeStorageSize");
    assert_eq!(free(&stats, "totalFreeStorageSize"), of_collection + in_indexes);
    assert!(!rig.ok("db", doc! {"dbStats": 1}).contains_key("freeStorageSize"));
    assert!(!rig.ok("db", doc! {"collStats": "none"}).contains_key("freeStorageSize"));
}

#[test]
fn data_size_counts_documents() {
    let rig = rig();
    let size = rig.ok("db", doc! {"dataSize": "db.c"});
    assert_eq!(size.get_i64("size").unwrap(), i64::from(10 * DOCUMENT_BYTES));
    assert_eq!(size.get_i64("numObjects").unwrap(), 10);
    assert_eq!(rig.rejected("db", doc! {"dataSize": "nodot"}).0, 73);
}

#[test]
fn data_size_counts_index_range() {
    let rig = Rig::new().with_documents((0..10).map(|n| doc! {"_id": n, "x": 9 - n}));
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"x": 1}, "name": "x_1"}]});
    let within = |pattern: Document, min: Document, max: Document| {
        let command = doc! {"dataSize": "db.c", "keyPattern": pattern, "min": min, "max": max};
        rig.ok("db", command).get_i64("numObjects").unwrap()
    };
    assert_eq!(within(doc! {"x": 1}, doc! {"x": 2}, doc! {"x": 5}), 3);
    assert_eq!(within(doc! {"_id": 1}, doc! {"_id": 8}, doc! {"_id": 100}), 2);
    assert_eq!(within(doc! {"x": 1}, doc! {"x": 5}, doc! {"x": 2}), 0);
    for (command, code) in [
        (doc! {"dataSize": "db.c", "keyPattern": {"x": 1}, "min": {"x": 1}}, 2),
        (doc! {"dataSize": "db.c", "min": {"y": 1}, "max": {"y": 2}}, 96),
        (doc! {"dataSize": "db.c", "min": 1}, 14),
    ] {
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
}

#[test]
fn coll_stats_stage_returns_requested_sections() {
    let rig = rig();
    let aggregate = |collection: &str, options: Document| {
        doc! {"aggregate": collection, "pipeline": [{"$collStats": options}], "cursor": {}}
    };
    let reply = rig.ok("db", aggregate("c", doc! {"storageStats": {}, "count": {}}));
    let batch = reply.get_document("cursor").unwrap().get_array("firstBatch").unwrap();
    let stats = batch[0].as_document().unwrap();
    assert_eq!(stats.get_str("ns").unwrap(), "db.c");
    assert_eq!(stats.get_i32("count").unwrap(), 10);
    assert_eq!(stats.get_document("storageStats").unwrap().get_i32("count").unwrap(), 10);
    assert_eq!(rig.rejected("db", aggregate("none", doc! {"count": {}})).0, 26);
    for what in ["storageStats", "count", "queryExecStats"] {
        let (code, message) = rig.rejected("db", aggregate("v", doc! {what: {}}));
        assert!(code == 166 && message.contains("db.v is a view"), "{what}: {code} {message}");
    }
    assert_eq!(rig.rejected("db", aggregate("c", doc! {"nonesuch": {}})).0, 40415);
}

#[test]
fn coll_stats_stage_reports_latencies() {
    let rig = rig();
    for command in [
        doc! {"find": "c", "filter": {"a": 1}},
        doc! {"find": "c", "filter": {"b": 1}},
        doc! {"find": "v", "filter": {"a": 1}},
    ] {
        rig.ok("db", command);
    }
    let stats = |collection: &str, options: Document| {
        let pipeline = [doc! {"$collStats": options}];
        let command = doc! {"aggregate": collection, "pipeline": pipeline.to_vec(), "cursor": {}};
        first_batch(&rig.ok("db", command)).remove(0)
    };
    let shown = stats("c", doc! {"latencyStats": {"histograms": true}, "queryExecStats": {}});
    let latencies = shown.get_document("latencyStats").unwrap();
    let ops = |latencies: &Document, class| {
        latencies.get_document(class).unwrap().get_i64("ops").unwrap()
    };
    assert_eq!((ops(latencies, "reads"), ops(latencies, "writes")), (2, 1));
    assert_eq!(ops(latencies, "transactions"), 0);
    let histogram = latencies.get_document("reads").unwrap().get_array("histogram").unwrap();
    let counts = histogram.iter().map(|bucket| bucket.as_document().unwrap().get_i64("count"));
    assert_eq!(counts.map(Result::unwrap).sum::<i64>(), 2);
    let scans = doc! {"collectionScans": {"total": 1_i64, "nonTailable": 1_i64}};
    assert_eq!(shown.get_document("queryExecStats").unwrap(), &scans);
    // `latencyStats` must ignore unknown fields, which the Prometheus MongoDB exporter used to
    // send.
    let shown = stats("v", doc! {"latencyStats": {"key": "histograms", "value": true}});
    let latencies = shown.get_document("latencyStats").unwrap();
    assert_eq!(ops(latencies, "reads"), 1);
    assert!(!latencies.get_document("reads").unwrap().contains_key("histogram"));
}

#[test]
fn drop_resets_usage_statistics() {
    let rig = rig();
    for drop in [doc! {"drop": "c"}, doc! {"dropDatabase": 1}] {
        rig.ok("db", doc! {"find": "c"});
        rig.ok("db", drop.clone());
        rig.ok("db", doc! {"create": "c"});
        let pipeline = [doc! {"$collStats": {"queryExecStats": {}}}];
        let command = doc! {"aggregate": "c", "pipeline": pipeline.to_vec(), "cursor": {}};
        let shown = first_batch(&rig.ok("db", command)).remove(0);
        let scans = doc! {"collectionScans": {"total": 0_i64, "nonTailable": 0_i64}};
        assert_eq!(shown.get_document("queryExecStats").unwrap(), &scans, "{drop}");
    }
}

#[test]
fn validate_counts_non_compliant_documents() {
    let rig = rig();
    for (validator, refused) in [
        (doc! {"a": {"$gte": 4}}, 4),
        (doc! {"$expr": {"$lt": ["$a", {"$year": "$$NOW"}]}}, 0),
        (doc! {}, 0),
    ] {
        rig.ok("db", doc! {"collMod": "c", "validator": validator.clone()});
        let report = rig.ok("db", doc! {"validate": "c"});
        assert_eq!(report.get_i32("nNonCompliantDocuments").unwrap(), refused, "{validator}");
        assert!(report.get_bool("valid").unwrap());
        let warnings = report.get_array("warnings").unwrap();
        assert_eq!(warnings.is_empty(), refused == 0, "{warnings:?}");
    }
}

#[test]
fn validate_accepts_arrays_without_index_keys() {
    let rig = rig();
    rig.ok("db", doc! {"insert": "sparse", "documents": [{"a": [{"c": 1}]}]});
    let indexes = [
        doc! {"key": {"a.b": 1}, "name": "sparse", "sparse": true},
        doc! {"key": {"a.b.$**": 1}, "name": "wildcard"},
    ];
    rig.ok("db", doc! {"createIndexes": "sparse", "indexes": indexes.to_vec()});

    let report = rig.ok("db", doc! {"validate": "sparse"});
    assert!(report.get_bool("valid").unwrap(), "{report}");
}

#[test]
fn validate_accepts_intact_collection() {
    let rig = rig();
    let report = rig.ok("db", doc! {"validate": "c", "full": true});
    assert!(report.get_bool("valid").unwrap());
    assert_eq!(report.get_i32("nrecords").unwrap(), 10);
    assert_eq!(report.get_document("keysPerIndex").unwrap(), &doc! {"_id_": 10i64, "a_1": 10i64});
    assert_eq!(
        report.get_document("indexDetails").unwrap(),
        &doc! {"_id_": {"valid": true}, "a_1": {"valid": true}}
    );
    assert!(report.get_array("errors").unwrap().is_empty());
    for (options, mode) in [
        (doc! {}, "None"),
        (doc! {"fixMultikey": true}, "AdjustMultikey"),
        (doc! {"repair": true, "fixMultikey": true}, "FixErrors"),
    ] {
        let mut command = doc! {"validate": "c"};
        command.extend(options);
        let report = rig.ok("db", command);
        assert_eq!(report.get_str("repairMode").unwrap(), mode);
        assert!(!report.get_bool("repaired").unwrap());
        assert!(report.get_array("warnings").unwrap().is_empty());
    }
    rig.ok(
        "db",
        doc! {"collMod": "c", "validator": {"_id": {"$lt": 8}}, "validationAction": "warn"},
    );
    let report = rig.ok("db", doc! {"validate": "c"});
    assert_eq!(report.get_i32("nNonCompliantDocuments").unwrap(), 2);
    assert_eq!(report.get_array("warnings").unwrap().len(), 1);
    assert!(report.get_bool("valid").unwrap());
    for (command, code) in [
        (doc! {"validate": "none"}, 26),
        (doc! {"validate": "v"}, 166),
        (doc! {"validate": "c", "full": true, "background": true}, 72),
    ] {
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
}

#[test]
fn background_validate_requires_replica_set() {
    let rig = Rig::single_node(AdvertisedAddress::AsReached);
    rig.ok("db", doc! {"create": "c"});
    let background = || doc! {"validate": "c", "background": true};
    let client = rig.connect_at(SocketAddr::from(([127, 0, 0, 1], 27017)));
    assert!(client.ok("admin", doc! {"hello": 1}).contains_key("setName"));
    assert!(client.ok("db", background()).get_bool("valid").unwrap());
    // `validate` still accepts options that MongoDB allows only on a standalone server, such as
    // `repair`.
    client.ok("db", doc! {"validate": "c", "repair": true});
    assert_eq!(
        rig.rejected("db", background()).0,
        115,
        "the server appears as a standalone over a Unix socket"
    );
}
