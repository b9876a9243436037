//! Tests that time series queries return the results of an ordinary collection, and examine only
//! the measurements that they need.

use quire_bson::{Bson, DateTime, Document, doc};
use quire_in_process::{Rig, first_batch};

const HOSTS: i32 = 4;
const SECONDS: i32 = 1500;
const ALL: i64 = (HOSTS * SECONDS) as i64;

fn at(seconds: i32) -> DateTime {
    DateTime::from_millis(i64::from(seconds) * 1000)
}

fn measurement(n: i32) -> Document {
    let (host, second) = (n % HOSTS, n / HOSTS);
    let mut doc = doc! {"_id": n, "at": DateTime::from_millis(i64::from(n) * 250)};
    if host > 0 {
        doc.insert("of", doc! {"host": host, "rack": host % 2});
    }
    doc.insert("x", f64::from(n) / 4.0);
    doc.insert("cpu", doc! {"user": n * 37 % 1009});
    // Documents of equal length with different fields, and fields that are rare or of mixed types.
    doc.insert(if host == 1 && second % 3 == 0 { "a" } else { "b" }, second);
    match n % 1301 {
        0 => _ = doc.insert("rare", vec![n, -n]),
        1 => _ = doc.insert("rare", Bson::Null),
        2 => _ = doc.insert("rare", n),
        _ => {}
    }
    doc
}

/// Fills the time series `s` and the ordinary collection `c` with interleaved series.
fn rig(options: Document) -> Rig {
    let rig = Rig::new().with_test_commands();
    rig.ok("db", doc! {"create": "s", "timeseries": options});
    let all: Vec<Document> = (0..HOSTS * SECONDS).map(measurement).collect();
    for documents in all.chunks(150) {
        for name in ["s", "c"] {
            rig.ok("db", doc! {"insert": name, "documents": documents.to_vec()});
        }
    }
    rig
}

fn with_meta() -> Rig {
    rig(doc! {"timeField": "at", "metaField": "of"})
}

fn aggregate(name: &str, pipeline: &[Document]) -> Document {
    doc! {"aggregate": name, "pipeline": pipeline.to_vec(), "cursor": {"batchSize": 10_000}}
}

/// Compares the results of both collections, and returns the number of measurements examined.
fn check(rig: &Rig, pipeline: &[Document]) -> i64 {
    let results = |name| {
        let mut found = first_batch(&rig.ok("db", aggregate(name, pipeline)));
        found.sort_by_cached_key(Document::to_string);
        found
    };
    assert!(results("s") == results("c"), "{pipeline:?}");
    let explain = doc! {"explain": aggregate("s", pipeline), "verbosity": "executionStats"};
    examined(&rig.ok("db", explain).into()).unwrap()
}

fn examined(explained: &Bson) -> Option<i64> {
    match explained {
        Bson::Document(doc) => match doc.get("totalDocsExamined") {
            Some(n) => n.as_i64().or(n.as_i32().map(i64::from)),
            None => doc.values().find_map(examined),
        },
        Bson::Array(items) => items.iter().find_map(examined),
        _ => None,
    }
}

/// Pipelines, each with the most measurements that it may examine.
fn pipelines() -> Vec<(Vec<Document>, i64)> {
    let matching = |filter: Document| doc! {"$match": filter};
    let group = |key: &str, value: Document| doc! {"$group": {"_id": key, "value": value}};
    let minute = doc! {"$gte": at(700), "$lt": at(760)};
    let latest = doc! {"sortBy": {"at": -1}, "output": "$x"};
    let by_time = |direction: i32| doc! {"$sort": {"of": 1, "at": direction}};
    vec![
        (vec![matching(doc! {"of.host": 2})], ALL / 2),
        (vec![matching(doc! {"of.host": {"$in": [1, 3]}, "at": &minute})], ALL / 4),
        (vec![matching(doc! {"of": {"host": 2, "rack": 0}, "at": &minute})], 60),
        (vec![matching(doc! {"of": null, "at": {"$gt": at(1400)}})], ALL / 4),
        (vec![matching(doc! {"x": {"$lt": 10}})], ALL * 2 / 3),
        (vec![matching(doc! {"cpu.user": {"$gt": 2000}})], ALL / 4),
        (vec![matching(doc! {"$or": [{"x": 5}, {"rare": {"$lt": 0}}, {"_id": 4000}]})], ALL),
        (vec![matching(doc! {"$nor": [{"at": {"$gte": at(900)}}, {"of.rack": 1}]})], ALL * 2 / 3),
        (vec![matching(doc! {"a": {"$gte": 0}}), doc! {"$project": {"a": 1, "x": 1}}], ALL / 2),
        (vec![group("$of.rack", doc! {"$sum": "$b"})], ALL),
        (vec![matching(doc! {"at": &minute}), doc! {"$count": "n"}], ALL * 2 / 3),
        (vec![group("$of", doc! {"$max": "$cpu.user"})], ALL / 4),
        (vec![group("$of.rack", doc! {"$min": "$rare"})], ALL),
        (vec![matching(doc! {"at": {"$lt": at(1200)}}), group("$of", doc! {"$max": "$x"})], ALL),
        (vec![by_time(-1), group("$of", doc! {"$first": "$$ROOT"})], ALL / 4),
        (vec![by_time(1), group("$of", doc! {"$last": "$x"})], ALL / 4),
        (vec![by_time(1), group("$of.rack", doc! {"$firstN": {"input": "$x", "n": 3}})], ALL / 4),
        (vec![by_time(1), group("$b", doc! {"$last": "$x"})], ALL),
        (vec![group("$of.host", doc! {"$top": &latest})], ALL / 4),
        (vec![matching(doc! {"b": {"$lt": 800}}), group("$of", doc! {"$top": &latest})], ALL / 2),
        (vec![group("all", doc! {"$bottom": &latest})], 50),
        (vec![doc! {"$sort": {"at": -1}}, doc! {"$skip": 2}, doc! {"$limit": 3}], 50),
    ]
}

#[test]
fn scans_skip_unneeded_measurements() {
    let rig = with_meta();
    for (pipeline, most) in pipelines() {
        let examined = check(&rig, &pipeline);
        assert!(examined <= most, "{pipeline:?} examined {examined}");
    }
}

#[test]
fn results_follow_meta_updates_deletes_and_snapshots() {
    let rig = with_meta();
    let late: Vec<Document> = (-400..0).map(|n| measurement(n * HOSTS + 2)).collect();
    let early = doc! {"of.host": 3, "at": {"$gte": at(100), "$lt": at(1450)}};
    for name in ["s", "c"] {
        let update = doc! {"q": {"of.host": 2}, "u": {"$set": {"of.host": 7}}, "multi": true};
        rig.ok("db", doc! {"update": name, "updates": [update]});
        // These measurements have the same key prefix as the updated ones, but the old meta value.
        let of = |doc: &Document| {
            let mut doc = doc.clone();
            doc.insert("of", doc! {"host": 2, "rack": 0});
            doc
        };
        rig.ok("db", doc! {"insert": name, "documents": late.iter().map(of).collect::<Vec<_>>()});
    }
    pipelines().iter().for_each(|(pipeline, _)| _ = check(&rig, pipeline));
    rig.ok("admin", doc! {"quireSnapshot": "before"});
    for name in ["s", "c"] {
        rig.ok("db", doc! {"delete": name, "deletes": [{"q": &early, "limit": 0}]});
    }
    pipelines().iter().step_by(3).for_each(|(pipeline, _)| _ = check(&rig, pipeline));
    assert!(rig.ok("db", doc! {"validate": "s"}).get_bool("valid").unwrap());
}

#[test]
fn single_series_is_read_in_time_order_across_batches() {
    let rig = rig(doc! {"timeField": "at"});
    for direction in [1, -1] {
        let filter = doc! {"at": {"$gte": at(200), "$lt": at(900)}};
        let find = doc! {"find": "s", "filter": filter, "sort": {"at": direction}, "batchSize": 1};
        assert!(!rig.ok("db", doc! {"explain": &find}).to_string().contains("SORT"));
        let reply = rig.ok("db", find);
        let mut found = first_batch(&reply);
        let mut id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
        while id != 0 {
            let reply = rig.ok("db", doc! {"getMore": id, "collection": "s", "batchSize": 333});
            let cursor = reply.get_document("cursor").unwrap();
            let batch = cursor.get_array("nextBatch").unwrap();
            found.extend(batch.iter().filter_map(Bson::as_document).cloned());
            id = cursor.get_i64("id").unwrap();
        }
        if direction < 0 {
            found.reverse();
        }
        assert!(found == (800..3600).map(measurement).collect::<Vec<_>>());
    }
}

#[test]
fn expiry_deletes_old_measurements_of_every_series() {
    let rig = with_meta();
    let now = rig.server.now_millis();
    let fresh = [-50_000, 0].map(|age| doc! {"at": DateTime::from_millis(now + age)});
    rig.ok("db", doc! {"insert": "s", "documents": fresh.to_vec()});
    let count = || rig.ok("db", doc! {"count": "s"}).get_i32("n").unwrap();
    // The first threshold lies in the middle of the column blocks.
    for (seconds, left) in [(now / 1000 - 1000, 1990..2005), (60, 2..3), (30, 1..2)] {
        rig.ok("db", doc! {"collMod": "s", "expireAfterSeconds": seconds});
        quire_in_process::block_on(rig.server.delete_expired()).unwrap();
        assert!(left.contains(&count()), "{} left after {seconds} s", count());
    }
    assert!(rig.ok("db", doc! {"validate": "s"}).get_bool("valid").unwrap());
}
