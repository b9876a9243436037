//! Measures the disk space per document after compaction has finished.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::{quiet_launch, settle};
use quire_bson::doc;
use quire_harness::TestResult;
use std::fs;
use std::path::Path;

pub(super) static DISK_PER_DOCUMENT: Measure = Measure {
    name: "disk-per-document",
    summary: "disk bytes per document after compaction, excluding the log; for 1 KiB random \
              documents and 254-byte order documents",
    run: disk_per_document,
};

fn disk_per_document(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let mut values = Vec::new();
    for dataset in [Dataset::Numbered, Dataset::Business] {
        let bytes = dataset.document_bytes();
        let of_quired = stored(options, dataset)?;
        let of_raw = of_quired / bytes as f64;
        values.push(MeasuredValue::new(format!("{bytes} bytes: quired"), of_quired, "bytes"));
        values.push(MeasuredValue::new(format!("{bytes} bytes: quired vs. raw BSON"), of_raw, "x"));
    }
    Ok(values)
}

fn stored(options: &BenchOptions, dataset: Dataset) -> TestResult<f64> {
    let launch = quiet_launch(&options.quired);
    let mut quired = ServerInstance::start(&launch, &options.directory, "stored")?;
    let mut client = BenchClient::connect(quired.address)?;
    client.load(dataset, options.records)?;
    client.command("admin", doc! { "fsync": 1 })?;
    settle(&[quired.process_id()])?;
    // A clean shutdown flushes the memtables.
    quired.process.stop();
    Ok(directory_size(&quired.process.data().join("data"))? as f64 / options.records as f64)
}

pub(super) fn directory_size(directory: &Path) -> TestResult<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        bytes += if metadata.is_dir() { directory_size(&entry.path())? } else { metadata.len() };
    }
    Ok(bytes)
}
