//! The `latencyStats` and `queryExecStats` sections of `$collStats`.

use quire_bson::{DocBuilder, FieldReader, RawDoc};
use quire_errors::Result;
use quire_telemetry::counters::LATENCY_BOUNDS_MICROS;
use quire_telemetry::top::{CollectionUsage, LatencyUsage};

/// Returns whether `latencyStats` requests histograms. Unknown fields in `latencyStats` are
/// ignored, as in MongoDB, because the Prometheus exporter sends some.
pub fn wants_histograms(latency_stats: RawDoc<'_>) -> Result<bool> {
    FieldReader::arguments("$collStats.latencyStats", latency_stats)?.flag("histograms")
}

pub fn append_latencies(b: &mut DocBuilder, usage: &CollectionUsage, histograms: bool) {
    // MongoDB tracks transaction latency only per server, and reports zeros for a collection.
    let transactions = LatencyUsage::default();
    for (name, latencies) in [
        ("reads", &usage.reads),
        ("writes", &usage.writes),
        ("commands", &usage.others),
        ("transactions", &transactions),
    ] {
        b.append_with(name, |b| {
            if histograms {
                append_histogram(b, latencies);
            }
            append_long(b, "latency", latencies.all.micros);
            append_long(b, "ops", latencies.all.count);
        });
    }
}

/// Appends the non-empty histogram buckets, each with its lower bound.
fn append_histogram(b: &mut DocBuilder, latencies: &LatencyUsage) {
    let bounds = [0].into_iter().chain(LATENCY_BOUNDS_MICROS);
    b.append_array("histogram", |list| {
        for (lower_bound, count) in bounds.zip(latencies.buckets).filter(|(_, count)| *count > 0) {
            list.push_with(|entry| {
                append_long(entry, "micros", lower_bound);
                append_long(entry, "count", count);
            });
        }
    });
}

pub fn append_scans(b: &mut DocBuilder, usage: &CollectionUsage) {
    b.append_with("collectionScans", |b| {
        append_long(b, "total", usage.collection_scans);
        append_long(b, "nonTailable", usage.scans_not_tailing);
    });
}

fn append_long(b: &mut DocBuilder, name: &str, n: u64) {
    b.append_i64(name, i64::try_from(n).unwrap_or(i64::MAX));
}
