//! The virtual collection `system.buckets.*`.

use quire_bson::{Binary, BinarySubtype, DateTime, Document, doc};
use quire_in_process::{Rig, first_batch, lsid};

fn filled(rig: &Rig) {
    for name in ["s", "t"] {
        let options = doc! {"timeField": "at", "metaField": "of"};
        rig.ok("db", doc! {"create": name, "timeseries": options});
    }
    rig.ok("db", doc! {"insert": "s", "documents": measurements()});
}

fn measurements() -> Vec<Document> {
    let at = |n: i32| DateTime::from_millis(1_700_000_000_000 + i64::from(n) * 400_000);
    let mut all: Vec<Document> =
        (0..20).map(|n| doc! {"_id": n, "at": at(n), "of": n % 2, "x": 7 - n}).collect();
    all.push(doc! {"_id": 20, "at": at(20), "y": {"z": [1]}});
    all
}

#[test]
fn oversized_unpacked_bucket_is_rejected() {
    let rig = Rig::new();
    let options = doc! {"timeField": "at", "metaField": "of"};
    rig.ok("db", doc! {"create": "s", "timeseries": options});
    let at = DateTime::from_millis(1_700_000_000_000);
    let times: Document = (0..1000).map(|n| (n.to_string(), at.into())).collect();
    let (control, meta) = (doc! {"version": 1}, "x".repeat(1 << 20));
    let bucket = doc! {"_id": 1, "control": control, "meta": meta, "data": {"at": times}};
    let insert = doc! {"insert": "system.buckets.s", "documents": [bucket]};
    let errors = rig.run("db", insert).get_array("writeErrors").unwrap().clone();
    assert_eq!(errors[0].as_document().unwrap().get_i32("code").unwrap(), 10_334);
}

#[test]
fn accepted_measurement_can_be_dumped_and_restored() {
    let at = DateTime::from_millis(1_700_000_000_000);
    let text = |bytes: usize| "x".repeat(bytes);
    let wide = |count: usize| Document::from_iter((0..count).map(|n| (n.to_string(), 1.into())));
    for (fields, fits) in [
        (doc! {"v": text(16_776_000)}, true),
        (doc! {"v": text(16_777_100)}, false),
        (doc! {"of": text(16_776_000)}, true),
        (doc! {"of": text(16_777_100)}, false),
        (doc! {text(5_592_000): 1}, true),
        (doc! {text(5_592_400): 1}, false),
        (wide(340_000), true),
        (wide(500_000), false),
    ] {
        let rig = Rig::new();
        for name in ["s", "t"] {
            rig.create("db", name, doc! {"timeseries": {"timeField": "at", "metaField": "of"}});
        }
        let mut measurement = doc! {"at": at};
        measurement.extend(fields);

        let inserted = rig.run("db", doc! {"insert": "s", "documents": [measurement]});
        assert_eq!(inserted.get_i32("n").unwrap(), i32::from(fits));
        if fits {
            let buckets = first_batch(&rig.ok("db", doc! {"find": "system.buckets.s"}));
            let restored = rig.ok("db", doc! {"insert": "system.buckets.t", "documents": buckets});
            assert_eq!(restored.get_i32("n").unwrap(), 1);
        }
    }
}

#[test]
fn update_cannot_make_a_measurement_too_large_for_a_bucket() {
    let rig = Rig::new();
    rig.create("db", "s", doc! {"timeseries": {"timeField": "at", "metaField": "of"}});
    let measurement = doc! {"at": DateTime::from_millis(0), "x".repeat(5_000_000): 1};
    rig.ok("db", doc! {"insert": "s", "documents": [measurement]});

    let update = doc! {"q": {}, "u": {"$set": {"of": "x".repeat(5_000_000)}}, "multi": true};
    let reply = rig.run("db", doc! {"update": "s", "updates": [update]});
    let error = reply.get_array("writeErrors").unwrap()[0].as_document().unwrap();
    assert_eq!(error.get_i32("code").unwrap(), 10_334);
}

#[test]
fn name_of_the_buckets_must_be_valid() {
    let rig = Rig::new();
    let create = |length| doc! {"create": "n".repeat(length), "timeseries": {"timeField": "at"}};
    rig.ok("db", create(237));
    rig.ok("db", doc! {"find": format!("system.buckets.{}", "n".repeat(237))});
    assert_eq!(rig.rejected("db", create(238)).0, 73);
}

#[test]
fn time_series_copies_through_buckets() {
    let rig = Rig::new();
    filled(&rig);
    let buckets = first_batch(&rig.ok("db", doc! {"find": "system.buckets.s"}));
    assert_eq!(buckets.len(), 21);
    let inserted = rig.ok("db", doc! {"insert": "system.buckets.t", "documents": buckets.clone()});
    assert_eq!(inserted.get_i32("n").unwrap() as usize, buckets.len());
    let copied = rig.ok("db", doc! {"find": "t", "sort": {"_id": 1}});
    let same =
        |(a, b): (&Document, &Document)| a.iter().all(|(name, value)| b.get(name) == Some(value));
    let copied = first_batch(&copied);
    assert_eq!(copied.len(), 21);
    assert!(measurements().iter().zip(&copied).all(same), "{copied:?}");
    let newer = doc! {"_id": 1, "control": {"version": 4}, "data": {}};
    let insert = doc! {"insert": "system.buckets.t", "documents": [newer]};
    let errors = rig.run("db", insert).get_array("writeErrors").unwrap().clone();
    assert_eq!(errors[0].as_document().unwrap().get_i32("code").unwrap(), 115);
}

#[test]
fn retried_bucket_insert_is_idempotent() {
    let rig = Rig::primary();
    filled(&rig);
    let buckets = first_batch(&rig.ok("db", doc! {"find": "system.buckets.s"}));
    let count = buckets.len() as i32;
    let insert = doc! {
        "insert": "system.buckets.t", "documents": buckets, "lsid": lsid(1),
        "txnNumber": 1_i64,
    };
    for _ in 0..2 {
        assert_eq!(rig.ok("db", insert.clone()).get_i32("n").unwrap(), count);
        assert_eq!(rig.ok("db", doc! {"count": "t"}).get_i32("n").unwrap(), 21);
    }
}

#[test]
fn compressed_bucket_is_unpacked() {
    let rig = Rig::new();
    filled(&rig);
    let column = |bytes: &[u8]| Binary { subtype: BinarySubtype::Column, bytes: bytes.to_vec() };
    // Each compressed column holds its first value and then one 60-bit delta: +1 second in `times`
    // and +1 in `values`.
    let later = [&[0x80][..], &(14_u64 | 2000 << 4).to_le_bytes(), &[0]].concat();
    let times = [&[9, 0][..], &1_766_000_000_000_i64.to_le_bytes(), &later].concat();
    let more = [&[0x80][..], &(14_u64 | 2 << 4).to_le_bytes(), &[0]].concat();
    let values = [&[16, 0][..], &7_i32.to_le_bytes(), &more].concat();
    let bucket = doc! {
        "_id": 1, "control": {"version": 2, "count": 2}, "meta": "north",
        "data": {"at": column(&times), "x": column(&values)},
    };
    rig.ok("db", doc! {"insert": "system.buckets.t", "documents": [bucket]});
    let found = first_batch(&rig.ok("db", doc! {"find": "t", "projection": {"_id": 0}}));
    let at = |millis: i64| DateTime::from_millis(1_766_000_000_000 + millis);
    let expected =
        [doc! {"at": at(0), "of": "north", "x": 7}, doc! {"at": at(1000), "of": "north", "x": 8}];
    assert_eq!(found, expected);
}
