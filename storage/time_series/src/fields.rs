//! The time and meta fields of a collection, and the row key and indexes that follow from them.
//!
//! A time series collection stores rows by series and time. Measurements may share an `_id`, so
//! there is no `_id` index. In its place is an internal index on the time field, which records the
//! expiry and has no entries.

use crate::MeasurementKey;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_log::Timestamp;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSeries<'a> {
    pub time_field: &'a str,
    /// The optional field that identifies the series.
    pub meta_field: Option<&'a str>,
}

const TIME_INDEX: &str = "_time_";
const INTERNAL_MARKER: &str = "ofTimeSeries";

impl<'a> TimeSeries<'a> {
    /// Parses collection options. Returns `None` if they do not describe a time series.
    pub fn of(options: RawDoc<'a>) -> Option<TimeSeries<'a>> {
        let series = options.get("timeseries").and_then(RawValue::as_document)?;
        let time_field = series.get("timeField").and_then(RawValue::as_str)?;
        let meta_field = series.get("metaField").and_then(RawValue::as_str);
        Some(TimeSeries { time_field, meta_field })
    }

    /// Returns the row key of a new measurement. Inserts reject a measurement without a date, so
    /// its position does not matter.
    pub fn row_key(self, doc: RawDoc<'_>, inserted_at: Timestamp) -> MeasurementKey {
        let meta = self.meta_field.and_then(|name| doc.find(name));
        let series =
            meta.map_or(0, |meta| crc32c::crc32c_append(u32::from(meta.tag()), meta.value_bytes()));
        let time = match doc.get(self.time_field) {
            Some(RawValue::DateTime(millis)) => millis,
            _ => i64::MIN,
        };
        MeasurementKey { series, time, inserted_at: inserted_at.0 }
    }

    /// Returns the specification of the internal time index. `expire_after` is the collection's
    /// `expireAfterSeconds`.
    pub fn time_index(self, expire_after: Option<RawValue<'_>>) -> DocBuf {
        let mut spec = index(TIME_INDEX, &[self.time_field]);
        spec.append_bool(INTERNAL_MARKER, true);
        if let Some(seconds) = expire_after {
            spec.append("expireAfterSeconds", seconds);
        }
        spec.finish()
    }

    pub fn is_internal_index(spec: RawDoc<'_>) -> bool {
        spec.get(INTERNAL_MARKER).is_some()
    }

    /// Returns the specification of the default index on the meta and time fields, if there is a
    /// meta field.
    pub fn meta_index(self) -> Option<DocBuf> {
        let meta_field = self.meta_field?;
        let name = format!("{meta_field}_1_{}_1", self.time_field);
        Some(index(&name, &[meta_field, self.time_field]).finish())
    }
}

fn index(name: &str, fields: &[&str]) -> DocBuilder {
    let mut spec = DocBuilder::new();
    spec.append_i32("v", 2);
    spec.append_with("key", |key| {
        for field in fields {
            key.append_i32(field, 1);
        }
    });
    spec.append_str("name", name);
    spec
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::doc;
    use quire_keys::IndexSpec;

    #[test]
    fn options_determine_fields_and_indexes() {
        let options = doc! {"timeseries": {"timeField": "at", "metaField": "of"}};
        let options = DocBuf::from(&options);
        let series = TimeSeries::of(options.as_raw()).unwrap();
        assert_eq!((series.time_field, series.meta_field), ("at", Some("of")));
        let expire = series.time_index(Some(RawValue::Int64(60)));
        let expire = IndexSpec::parse(expire).unwrap();
        assert_eq!((&*expire.name, expire.expire_after_seconds), ("_time_", Some(60)));
        assert!(TimeSeries::is_internal_index(expire.document.as_raw()));
        let expected = doc! {"v": 2, "key": {"of": 1, "at": 1}, "name": "of_1_at_1"};
        assert_eq!(series.meta_index(), Some(DocBuf::from(&expected)));
        let plain = DocBuf::from(&doc! {"timeseries": {"timeField": "at"}});
        assert_eq!(TimeSeries::of(plain.as_raw()).unwrap().meta_index(), None);
        assert_eq!(TimeSeries::of(RawDoc::EMPTY), None);
    }
}
