//! The metrics of table files in object storage.

use super::text::MetricsPage;
use quire_documents::BucketStats;

pub(super) fn write_metrics(page: &mut MetricsPage<'_>, stats: &BucketStats) {
    if let Some(bytes) = stats.capacity_bytes {
        page.gauge("quire_bucket_capacity_bytes", "Local disk space for table files.", bytes);
    }
    for (name, help, value) in [
        ("available", "1 if the bucket is reachable, otherwise 0.", u64::from(stats.is_available)),
        ("local_bytes", "Size of the table data on the local disk.", stats.local_bytes),
        ("remote_bytes", "Size of this member's table files in the bucket.", stats.remote_bytes),
        ("pending_bytes", "Size of the table files not yet uploaded.", stats.pending_bytes),
        ("damaged_tables", "Table files with a missing or corrupt object.", stats.damaged_tables),
    ] {
        page.gauge(&format!("quire_bucket_{name}"), help, value);
    }
    for (name, help, value) in [
        ("cache_hits", "Table file reads served by the local disk.", stats.hits),
        ("cache_misses", "Table file reads that needed the bucket.", stats.misses),
        ("requests", "Requests to the bucket.", stats.requests),
        ("failed_requests", "Requests to the bucket that failed.", stats.failed_requests),
        ("downloaded_bytes", "Bytes downloaded from the bucket.", stats.downloaded_bytes),
        ("uploaded_bytes", "Bytes uploaded to the bucket.", stats.uploaded_bytes),
    ] {
        page.counter(&format!("quire_bucket_{name}_total"), help, value);
    }
}
