//! Tests that time series column blocks are transparent to readers.

use super::*;
use quire_bson::{Bson, DateTime, bson};

/// Creates a time series with one log entry per measurement. The index on `a` is in reverse
/// insertion order.
pub(super) fn series(count: i32) -> (Arc<MemoryEngine>, Documents) {
    let series = doc! { "timeseries": { "timeField": "at", "metaField": "of" } };
    let created = Effect::CreateCollection {
        id: COLLECTION,
        namespace: Namespace::new("db", "c").unwrap(),
        uuid: [0; 16],
        options: buf(series),
        layout: Layout::ByRecordId,
        id_index: IndexId(1),
    };
    let index = create_index(doc! { "key": { "a": 1 }, "name": "a" });
    applied([created, index, ready()].into_iter().chain((1..=count).map(measured)).collect())
}

pub(super) fn measured(n: i32) -> Effect {
    let at = DateTime::from_millis(1_766_000_000_000 + i64::from(n) * 1000);
    insert(n as u64, doc! { "_id": n, "at": at, "of": 1, "a": -n })
}

pub(super) fn delete_measurement(n: u64) -> Effect {
    let options = buf(doc! { "timeseries": { "timeField": "at", "metaField": "of" } });
    let Effect::InsertRow { doc, .. } = measured(n as i32) else { panic!("not an insert") };
    let series = crate::TimeSeries::of(options.as_raw()).unwrap();
    Effect::DeleteRow {
        collection: COLLECTION,
        row_key: series.row_key(doc.as_raw(), Timestamp(n)).encode(),
        revision: Timestamp(0),
        id: None,
        before: None,
    }
}

#[test]
fn measurements_are_stored_in_blocks_transparently() {
    let (engine, at_once) = series(900);
    for space in [KeySpace::Rows, KeySpace::Index] {
        assert!(dump(engine.as_ref(), space).len() < 100, "{space:?}");
    }
    let (_, one_by_one) = series(0);
    let next = one_by_one.applied().index.0 + 1;
    let effects = (1..=900).map(|n| vec![measured(n)]);
    let entries = (next..).zip(effects).map(|(n, effects)| entry(n, effects));
    entries.for_each(|entry| one_by_one.apply(&[entry]).unwrap());
    assert_eq!(one_by_one.state_hash().unwrap(), at_once.state_hash().unwrap());
    let next = at_once.applied().index.0 + 1;
    let deleted: Vec<Effect> = (100..800).map(delete_measurement).collect();
    for documents in [&at_once, &one_by_one] {
        documents
            .apply(&[entry(next, deleted.clone()), entry(next + 1, vec![delete_measurement(5)])])
            .unwrap();
        let left: Vec<i32> = (1..100).chain(800..=900).filter(|n| *n != 5).collect();
        let mut seen = ids(&documents.view());
        seen.reverse();
        assert_eq!(seen, left);
        assert_eq!(rows(&documents.view()).len(), left.len());
        assert_valid(documents);
    }
    assert_eq!(one_by_one.state_hash().unwrap(), at_once.state_hash().unwrap());
    let again = Documents::open(Arc::clone(&engine) as _).unwrap();
    assert_eq!(*again.catalog(), *at_once.catalog());
    assert_eq!(again.state_hash().unwrap(), at_once.state_hash().unwrap());
    let dropped = Effect::DropCollection { id: COLLECTION };
    at_once.apply(&[entry(next + 2, vec![dropped])]).unwrap();
    assert_eq!(dump(engine.as_ref(), KeySpace::Rows), []);
}

/// Checks that index entries are not mistaken for time series column blocks: an entry's value
/// starts with a BSON type byte, which must never equal the block marker.
#[test]
fn index_entry_is_not_mistaken_for_block() {
    let values = [bson!({"no": 1}), bson!([1]), bson!("x"), bson!(1.5), bson!(null), Bson::MaxKey];
    let (_, documents) = series(0);
    let next = documents.applied().index.0 + 1;
    let measured = |(n, value): (u64, &Bson)| {
        let effects = vec![insert(n, doc! { "_id": n as i32, "a": value })];
        documents.apply(&[entry(next + n - 1, effects)]).unwrap();
    };
    (1..).zip(&values).for_each(measured);
    let mut seen = ids(&documents.view());
    seen.sort_unstable();
    assert_eq!(seen, [1, 2, 3, 4, 5, 6]);
    assert_valid(&documents);
}
