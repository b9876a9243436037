//! Measures the disk space per measurement in a time series collection and in an ordinary
//! collection.

use super::disk::directory_size;
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::op_msg::DATABASE;
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::{quiet_launch, settle};
use quire_bson::{DateTime, Document, ObjectId, doc};
use quire_harness::TestResult;

const MEASUREMENTS: u32 = 24 * 60 * 60;
const BATCH: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum StorageKind {
    Empty,
    TimeSeries,
    Ordinary,
}

pub(super) static DISK_PER_MEASUREMENT: Measure = Measure {
    name: "disk-per-measurement",
    summary: "disk bytes per measurement for one day of per-second sensor data, in a time series \
              collection with its index and in an ordinary collection without one; excludes the \
              size of an empty store",
    run: disk_per_measurement,
};

fn disk_per_measurement(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let empty = stored(options, StorageKind::Empty)?;
    let each = |kind| -> TestResult<f64> {
        Ok((stored(options, kind)? as f64 - empty as f64) / f64::from(MEASUREMENTS))
    };
    let (series, ordinary) = (each(StorageKind::TimeSeries)?, each(StorageKind::Ordinary)?);
    Ok(vec![
        MeasuredValue::new("time series", series, "bytes"),
        MeasuredValue::new("ordinary collection", ordinary, "bytes"),
        MeasuredValue::new("time series vs. ordinary collection", series / ordinary, "x"),
    ])
}

fn stored(options: &BenchOptions, kind: StorageKind) -> TestResult<u64> {
    let launch = quiet_launch(&options.quired);
    let mut quired = ServerInstance::start(&launch, &options.directory, "measured")?;
    let mut client = BenchClient::connect(quired.address)?;
    if kind == StorageKind::TimeSeries {
        let series = doc! { "timeField": "at", "metaField": "of" };
        client.command(DATABASE, doc! { "create": "measured", "timeseries": series })?;
    }
    if kind != StorageKind::Empty {
        let all: Vec<Document> = (0..MEASUREMENTS).map(measurement).collect();
        for batch in all.chunks(BATCH) {
            let batch = batch.to_vec();
            client.command(DATABASE, doc! { "insert": "measured", "documents": batch })?;
        }
        client.command(DATABASE, doc! { "compact": "measured" })?;
    }
    client.command("admin", doc! { "fsync": 1 })?;
    settle(&[quired.process_id()])?;
    quired.process.stop();
    directory_size(&quired.process.data().join("data"))
}

fn measurement(second: u32) -> Document {
    let noise = second.wrapping_mul(2_654_435_761) >> 26;
    let hundredths = 2000 + second / 1000 * 7 + noise;
    let mut id = [7; 12];
    let (begin, end) = id.split_at_mut(8);
    begin[..4].copy_from_slice(&(1_766_000_000 + second).to_be_bytes());
    end.copy_from_slice(&second.to_be_bytes());
    doc! {
        "_id": ObjectId::from_bytes(id),
        "at": DateTime::from_millis((1_766_000_000 + i64::from(second)) * 1000),
        "of": { "sensor": 17, "site": "north" },
        "value": f64::from(hundredths) / 100.0,
    }
}
