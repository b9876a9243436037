//! The metrics of search indexes.

use super::text::MetricsPage;
use quire_server_state::Server;

pub(super) fn write_metrics(page: &mut MetricsPage<'_>, server: &Server) {
    let stats = server.search().stats();
    for (name, help, value) in [
        ("indexes", "Search indexes, including versions that are being replaced.", stats.indexes),
        ("failed_indexes", "Search indexes whose status is FAILED.", stats.failed_indexes),
        ("memory_bytes", "Heap memory of search indexes and merges.", stats.memory_bytes),
        ("memory_limit_bytes", "Memory limit for all search indexes.", stats.memory_limit_bytes),
    ] {
        page.gauge(&format!("quire_search_{name}"), help, value);
    }
}
