//! The buckets of a time series, as MongoDB keeps them and its tools copy them.
//!
//! Quire stores each measurement as a row. Reading `system.buckets.…` returns one uncompressed bucket per measurement,
//! and the oplog shows the same buckets. Their `_id` depends only on the row, so replaying an oplog over a dump that
//! overlaps it is idempotent. Larger buckets would not have that property: a log entry does not know a row's neighbours.

mod column;
mod numbers;
mod objects;
mod presentation;
mod track;
mod unpacking;

pub(crate) use presentation::{SingleBucket, view_definition};
pub use unpacking::unpacked;

use super::Computed;
use crate::server::{Context, namespace};
use quire_bson::DocBuf;
use quire_documents::{Collection, Direction, Namespace, Range, ReadView};
use quire_errors::Result;
use quire_execution::{BUCKETS, DocumentMaker, local_failure};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// The most measurements that are read at once.
const ROWS_MAX: usize = 1024;
const ROWS_BYTES_MAX: usize = 1 << 20;

pub(super) fn open(context: &Context<'_>, asked: &Namespace) -> Option<Computed> {
    let name = asked.collection().strip_prefix(BUCKETS)?;
    let catalog = context.catalog().ok()?;
    let collection = catalog.find_by_name(asked.database(), name)?.clone();
    collection.time_series()?;
    Some(Computed::from_makers(move || BucketMaker {
        collection: collection.clone(),
        after: None,
        ended: false,
    }))
}

/// The time series whose buckets a name stands for, if there is one.
pub fn series_of(context: &Context<'_>, asked: &Namespace) -> Result<Option<Arc<Collection>>> {
    let Some(name) = asked.collection().strip_prefix(BUCKETS) else { return Ok(None) };
    let named = namespace(asked.database(), name)?;
    let found = context.catalog()?.find(&named).cloned();
    Ok(found.filter(|found| found.time_series().is_some()))
}

/// A scan of the measurements.
struct BucketMaker {
    collection: Arc<Collection>,
    after: Option<Vec<u8>>,
    ended: bool,
}

impl DocumentMaker for BucketMaker {
    fn more(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let Some(series) = self.collection.time_series().filter(|_| !self.ended) else {
            return Ok(Vec::new());
        };
        let lower = self.after.take().map_or(Bound::Unbounded, Bound::Excluded);
        let range = Range { lower, ..Range::ALL };
        let (mut buckets, mut bytes, mut last) = (Vec::new(), 0_usize, None);
        view.scan_rows(self.collection.id, &range, Direction::Forward, &mut |row_key, row| {
            bytes += row.doc.as_bytes().len();
            buckets
                .push(SingleBucket::new(series, row_key, row.doc).map(|bucket| bucket.document()));
            if buckets.len() < ROWS_MAX && bytes < ROWS_BYTES_MAX {
                return ControlFlow::Continue(());
            }
            last = Some(row_key.to_vec());
            ControlFlow::Break(())
        })
        .map_err(local_failure)?;
        self.ended = last.is_none();
        self.after = last;
        buckets.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use quire_bson::{Binary, BinarySubtype, DateTime, Document, doc};
    use quire_rig::{Rig, first_batch};

    /// Two time series, of which the first has measurements.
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
    fn a_bucket_that_is_small_only_as_one_is_refused() {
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
    fn a_series_is_copied_by_its_buckets() {
        let rig = Rig::new();
        filled(&rig);
        let buckets = first_batch(&rig.ok("db", doc! {"find": "system.buckets.s"}));
        assert_eq!(buckets.len(), 21);
        let inserted =
            rig.ok("db", doc! {"insert": "system.buckets.t", "documents": buckets.clone()});
        assert_eq!(inserted.get_i32("n").unwrap() as usize, buckets.len());
        let copied = rig.ok("db", doc! {"find": "t", "sort": {"_id": 1}});
        let same = |(a, b): (&Document, &Document)| {
            a.iter().all(|(name, value)| b.get(name) == Some(value))
        };
        let copied = first_batch(&copied);
        assert_eq!(copied.len(), 21);
        assert!(measurements().iter().zip(&copied).all(same), "{copied:?}");
        let newer = doc! {"_id": 1, "control": {"version": 4}, "data": {}};
        let insert = doc! {"insert": "system.buckets.t", "documents": [newer]};
        let errors = rig.run("db", insert).get_array("writeErrors").unwrap().clone();
        assert_eq!(errors[0].as_document().unwrap().get_i32("code").unwrap(), 115);
    }

    #[test]
    fn buckets_that_are_sent_again_are_not_inserted_twice() {
        let rig = Rig::primary();
        filled(&rig);
        let buckets = first_batch(&rig.ok("db", doc! {"find": "system.buckets.s"}));
        let session = Binary { subtype: BinarySubtype::Uuid, bytes: vec![1; 16] };
        let count = buckets.len() as i32;
        let insert = doc! {
            "insert": "system.buckets.t", "documents": buckets, "lsid": {"id": session},
            "txnNumber": 1_i64,
        };
        for _ in 0..2 {
            assert_eq!(rig.ok("db", insert.clone()).get_i32("n").unwrap(), count);
            assert_eq!(rig.ok("db", doc! {"count": "t"}).get_i32("n").unwrap(), 21);
        }
    }

    #[test]
    fn compressed_buckets_give_their_measurements() {
        let rig = Rig::new();
        filled(&rig);
        let column =
            |bytes: &[u8]| Binary { subtype: BinarySubtype::Column, bytes: bytes.to_vec() };
        // One number of 60 bits behind the first value: a second later, and one more.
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
        let expected = [
            doc! {"at": at(0), "of": "north", "x": 7},
            doc! {"at": at(1000), "of": "north", "x": 8},
        ];
        assert_eq!(found, expected);
    }
}
