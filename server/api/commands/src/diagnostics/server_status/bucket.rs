//! The `bucket` section: table files in object storage.

use quire_bson::DocBuilder;
use quire_documents::BucketStats;
use quire_server_state::Context;

pub(super) const NAME: &str = "bucket";

pub(super) fn stats(context: &Context<'_>) -> Option<BucketStats> {
    context.server.groups().metadata().documents.engine_stats().bucket
}

pub(super) fn append(b: &mut DocBuilder, context: &Context<'_>) {
    let Some(stats) = stats(context) else { return };
    let counts = [
        ("localBytes", stats.local_bytes),
        ("remoteBytes", stats.remote_bytes),
        ("pendingBytes", stats.pending_bytes),
        ("hits", stats.hits),
        ("misses", stats.misses),
        ("requests", stats.requests),
        ("failedRequests", stats.failed_requests),
        ("downloadedBytes", stats.downloaded_bytes),
        ("uploadedBytes", stats.uploaded_bytes),
        ("damagedTables", stats.damaged_tables),
    ];
    for (name, count) in
        stats.capacity_bytes.map(|it| ("capacityBytes", it)).into_iter().chain(counts)
    {
        b.append_i64(name, count.cast_signed());
    }
    b.append_bool("available", stats.is_available);
}
