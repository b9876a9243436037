//! Fuzz target for compressed time series buckets. Any column decodes to valid documents in bounded
//! memory.

use crate::memory::peak_growth;
use quire_bson::validate::{DEPTH_MAX, validate};
use quire_bson::{DocBuilder, DocumentLimits, RawValue};
use quire_documents::TimeSeries;
use quire_execution::writes::unpack_bucket;

/// Memory limit for decompression: several times the maximum size of a bucket's measurements.
const BYTES_MAX: usize = 512 << 20;

const LIMITS: DocumentLimits = DocumentLimits { bytes_max: 64 << 20, depth_max: DEPTH_MAX };

pub(crate) fn check(input: &[u8]) {
    let mut bucket = DocBuilder::new();
    bucket.append_i32("_id", 1);
    bucket.append_with("control", |control| _ = control.append_i32("version", 2));
    bucket.append_with("data", |data| {
        for name in ["at", "x"] {
            data.append(name, RawValue::Binary { subtype: 7, bytes: input });
        }
    });
    let bucket = bucket.finish();
    let series = TimeSeries { time_field: "at", meta_field: None };
    let (measurements, grown) = peak_growth(|| unpack_bucket(bucket.as_raw(), series));
    assert!(grown <= BYTES_MAX, "{} input bytes expanded to {grown} bytes", input.len());
    for measurement in measurements.unwrap_or_default() {
        assert!(
            validate(measurement.as_bytes(), LIMITS).is_ok(),
            "{:02x?}",
            measurement.as_bytes()
        );
    }
}
