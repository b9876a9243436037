//! The sizes and usage of the largest collections.

use super::text::MetricsPage;
use quire_server_state::Server;
use std::cmp::Reverse;

/// Limits the number of time series.
const COLLECTIONS_MAX: usize = 200;

const METRICS: [(&str, &str, &str); 4] = [
    ("quire_collection_documents", "gauge", "Documents in the collection."),
    ("quire_collection_bytes", "gauge", "Uncompressed size of the collection's documents."),
    ("quire_collection_operations_total", "counter", "Operations on the collection."),
    ("quire_collection_scans_total", "counter", "Full scans of the collection."),
];

pub(super) fn write_metrics(page: &mut MetricsPage<'_>, server: &Server) {
    let view = server.groups().replicated().documents.live();
    let stored = view.catalog().collections().filter(|it| !it.is_view());
    // A scrape must also succeed while storage is failing.
    let mut largest: Vec<_> =
        stored.filter_map(|it| Some((it, view.counts(it.id).ok()?))).collect();
    largest.sort_by_key(|(_, counts)| Reverse(counts.bytes));
    let rows = Vec::from_iter(largest.iter().take(COLLECTIONS_MAX).map(|(collection, counts)| {
        let name = collection.namespace.to_string();
        let usage = server.counters().top.of(&name);
        (name, [counts.documents, counts.bytes, usage.total.count, usage.collection_scans])
    }));
    for (column, (name, kind, help)) in METRICS.into_iter().enumerate() {
        page.describe(name, kind, help);
        rows.iter().for_each(|(collection, values)| {
            page.labelled(name, "collection", collection, values[column])
        });
    }
}
