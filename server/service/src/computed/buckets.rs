//! The buckets of a time series, as MongoDB keeps them and its tools copy them.
//!
//! Measurements are single documents here. Whoever reads `system.buckets.…` gets them in buckets of the first,
//! uncompressed version, and whoever inserts buckets there, of whichever version, gets their measurements back.

mod column;
mod numbers;
mod objects;
mod track;
mod unpacking;

pub use unpacking::unpacked;

use super::Computed;
use crate::server::{Context, namespace};
use quire_bson::{DocBuf, DocBuilder, ObjectId, RawDoc, RawElement, RawValue, compare};
use quire_documents::{Collection, CollectionId, Direction, Namespace, Range, ReadView, Row};
use quire_errors::Result;
use quire_execution::{BUCKETS, DocumentMaker, local_failure};
use quire_query::interruption::checkpoint;
use std::collections::HashMap;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Measurements that are read before the buckets that are made of them are asked for.
const ROWS_MAX: usize = 4096;
const ROWS_BYTES_MAX: usize = 4 << 20;

/// What one bucket holds at the most, as MongoDB has it.
const MEASUREMENTS_MAX: usize = 1000;
const BUCKET_BYTES_MAX: usize = 125 * 1024;

pub(super) fn open(context: &Context<'_>, asked: &Namespace) -> Option<Computed> {
    let name = asked.collection().strip_prefix(BUCKETS)?;
    let catalog = context.catalog().ok()?;
    let collection = catalog.find_by_name(asked.database(), name)?.clone();
    collection.time_series()?;
    Some(Computed::from_makers(move || BucketMaker::over(&collection)))
}

/// The time series whose buckets a name stands for, if there is one.
pub fn series_of(context: &Context<'_>, asked: &Namespace) -> Result<Option<Arc<Collection>>> {
    let Some(name) = asked.collection().strip_prefix(BUCKETS) else { return Ok(None) };
    let named = namespace(asked.database(), name)?;
    let found = context.catalog()?.find(&named).cloned();
    Ok(found.filter(|found| found.time_series().is_some()))
}

/// A walk over the measurements.
struct BucketMaker {
    collection: CollectionId,
    time_field: String,
    meta_field: Option<String>,
    /// To how many milliseconds the time is rounded where a bucket begins, and how many it spans.
    rounding: i64,
    span: i64,
    after: Option<Vec<u8>>,
    ended: bool,
}

/// Measurements that go together.
struct Bucket {
    /// The second of the first one, rounded, and what tells the bucket from others.
    begins: i64,
    number: u64,
    measurements: Vec<DocBuf>,
    bytes: usize,
    /// No value is made of others, so that each compares by itself.
    is_flat: bool,
}

/// A name, and what measurements have under it, with their positions.
type BucketColumn<'b> = (&'b str, Vec<(usize, RawValue<'b>)>);

impl BucketMaker {
    fn over(collection: &Collection) -> BucketMaker {
        let options = collection.option("timeseries").and_then(RawValue::as_document);
        let options = options.unwrap_or(RawDoc::EMPTY);
        let seconds = |name: &str| match options.get(name) {
            Some(RawValue::Int32(seconds)) => Some(i64::from(seconds)),
            _ => None,
        };
        let rounding = match options.get("granularity").and_then(RawValue::as_str) {
            Some("hours") => 24 * 3600,
            Some("minutes") => 3600,
            Some(_) => 60,
            None => seconds("bucketRoundingSeconds").unwrap_or(60),
        };
        let series = collection.time_series();
        BucketMaker {
            collection: collection.id,
            time_field: series.map_or("", |series| series.time_field).to_owned(),
            meta_field: series.and_then(|series| series.meta_field).map(str::to_owned),
            rounding: rounding.max(1) * 1000,
            span: seconds("bucketMaxSpanSeconds").unwrap_or(3600) * 1000,
            after: None,
            ended: false,
        }
    }

    /// Puts a measurement into the last bucket of what it is of, or into a new one.
    fn put(&self, row: Row<'_>, latest: &mut HashMap<Vec<u8>, usize>, buckets: &mut Vec<Bucket>) {
        let meta = self.meta_field.as_ref().and_then(|meta| row.doc.find(meta));
        let meta = meta.map_or_else(Vec::new, |meta| [&[meta.tag()], meta.value_bytes()].concat());
        let time = match row.doc.get(&self.time_field) {
            Some(RawValue::DateTime(millis)) => millis,
            _ => 0,
        };
        let bytes = row.doc.as_bytes().len();
        let is_flat = !self.columns(row.doc).any(|field| matches!(field.tag(), 0x03 | 0x04));
        let last = latest.get(&meta).and_then(|last| buckets.get_mut(*last)).filter(|last| {
            last.is_flat
                && is_flat
                && (last.begins..last.begins.saturating_add(self.span)).contains(&time)
                && last.measurements.len() < MEASUREMENTS_MAX
                && last.bytes + bytes <= BUCKET_BYTES_MAX
        });
        if let Some(last) = last {
            last.measurements.push(row.doc.into());
            last.bytes += bytes;
            return;
        }
        latest.insert(meta, buckets.len());
        buckets.push(Bucket {
            begins: time.div_euclid(self.rounding).saturating_mul(self.rounding),
            number: row.arrival.0,
            measurements: vec![row.doc.into()],
            bytes,
            is_flat,
        });
    }

    /// What a measurement has besides what it is of.
    fn columns<'a>(&self, measurement: RawDoc<'a>) -> impl Iterator<Item = RawElement<'a>> {
        let meta_field = self.meta_field.as_deref();
        measurement.iter().filter(move |field| Some(field.key()) != meta_field)
    }

    /// The columns of a bucket, that of the time first.
    fn columns_of<'b>(&'b self, bucket: &'b Bucket) -> Vec<BucketColumn<'b>> {
        let time_field = self.time_field.as_str();
        let mut columns = vec![(time_field, Vec::new())];
        let mut places = HashMap::from([(time_field, 0)]);
        for (n, measurement) in bucket.measurements.iter().enumerate() {
            for field in self.columns(measurement.as_raw()) {
                let place = *places.entry(field.key()).or_insert_with(|| {
                    columns.push((field.key(), Vec::new()));
                    columns.len() - 1
                });
                // Of fields with the same name in one document the first counts.
                if let Some((_, values)) = columns.get_mut(place)
                    && values.last().is_none_or(|(last, _)| *last != n)
                {
                    values.push((n, field.value()));
                }
            }
        }
        columns
    }

    fn document(&self, bucket: &Bucket) -> DocBuf {
        let columns = self.columns_of(bucket);
        let mut b = DocBuilder::new();
        b.append("_id", RawValue::ObjectId(bucket.id()));
        b.append_with("control", |control| {
            control.append_i32("version", 1);
            control.append_with("min", |min| {
                for (name, values) in &columns {
                    let values = values.iter().map(|(_, value)| *value);
                    match values.min_by(|a, b| compare(*a, *b)) {
                        Some(_) if **name == *self.time_field => {
                            min.append(name, RawValue::DateTime(bucket.begins));
                        }
                        Some(least) => {
                            min.append(name, least);
                        }
                        None => {}
                    }
                }
            });
            control.append_with("max", |max| {
                for (name, values) in &columns {
                    let values = values.iter().map(|(_, value)| *value);
                    if let Some(greatest) = values.max_by(|a, b| compare(*a, *b)) {
                        max.append(name, greatest);
                    }
                }
            });
        });
        let first = bucket.measurements.first().map_or(RawDoc::EMPTY, DocBuf::as_raw);
        if let Some(meta) = self.meta_field.as_ref().and_then(|meta| first.get(meta)) {
            b.append("meta", meta);
        }
        b.append_with("data", |data| {
            for (name, values) in &columns {
                data.append_with(name, |column| {
                    for (n, value) in values {
                        column.append(&n.to_string(), *value);
                    }
                });
            }
        });
        b.finish()
    }
}

impl Bucket {
    fn id(&self) -> ObjectId {
        let second = u32::try_from(self.begins.div_euclid(1000)).unwrap_or(0);
        let mut bytes = [0; 12];
        let (time, number) = bytes.split_at_mut(4);
        time.copy_from_slice(&second.to_be_bytes());
        number.copy_from_slice(&self.number.to_be_bytes());
        ObjectId::from_bytes(bytes)
    }
}

impl DocumentMaker for BucketMaker {
    fn more(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        if self.ended {
            return Ok(Vec::new());
        }
        let after = self.after.take();
        let lower = after.map_or(Bound::Unbounded, Bound::Excluded);
        let range = Range { lower, ..Range::ALL };
        let (mut latest, mut buckets) = (HashMap::new(), Vec::new());
        let (mut rows, mut bytes, mut last) = (0_usize, 0_usize, None);
        view.scan_rows(self.collection, &range, Direction::Forward, &mut |row_key, row| {
            rows += 1;
            bytes += row.doc.as_bytes().len();
            self.put(row, &mut latest, &mut buckets);
            if rows < ROWS_MAX && bytes < ROWS_BYTES_MAX {
                return ControlFlow::Continue(());
            }
            last = Some(row_key.to_vec());
            ControlFlow::Break(())
        })
        .map_err(local_failure)?;
        self.ended = last.is_none();
        self.after = last;
        let document = |bucket: &Bucket| -> Result<DocBuf> {
            checkpoint()?;
            Ok(self.document(bucket))
        };
        buckets.iter().map(document).collect()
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
        assert!((3..21).contains(&buckets.len()), "{buckets:?}");
        let control = buckets[0].get_document("control").unwrap();
        let (min, max) =
            (control.get_document("min").unwrap(), control.get_document("max").unwrap());
        assert!(min.get_i32("x").unwrap() < max.get_i32("x").unwrap(), "{control}");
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
