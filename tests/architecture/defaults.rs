//! Checks that storage, backup, consensus and the write path report broken invariants as errors.
//!
//! A default value or an ignored result can hide a broken invariant. Every remaining use is listed
//! here with the reason why it is safe, so that each new use is reviewed.

use crate::sources::files;
use std::collections::BTreeMap;

const CHECKED_PATHS: &[&str] = &[
    "storage/",
    "server/operations/backup/",
    "server/operations/tiering/",
    "server/search/analysis/",
    "server/search/inverted_index/",
    "server/search/vectors/",
    "server/replication/consensus/src/",
    "server/query/execution/src/concurrency",
    "server/query/execution/src/index_build",
    "server/query/execution/src/open_transaction",
    "server/query/execution/src/sequencer",
    "server/query/execution/src/capped_trim",
    "server/query/execution/src/ttl",
    "server/query/execution/src/writes",
];

/// Path fragments of tests and test helpers, which this check skips.
const EXEMPT: &[&str] = &["tests", "conformance", "storage/log/src/segments/memory"];

const PATTERNS: &[&str] = &["unwrap_or_default()", "unwrap_or(0", "let _ ="];

/// The permitted default values and ignored results, as (file, number of matching lines, why they
/// are safe).
#[rustfmt::skip]
const REVIEWED: &[(&str, usize, &str)] = &[
    ("server/operations/backup/src/scratch_directory.rs", 1, "cleanup in Drop"),
    ("server/operations/backup/src/service/maintenance.rs", 1, "an empty bucket resets the scrubbing cursor"),
    ("server/operations/backup/src/service/status.rs", 1, "without a manifest, nothing is restorable"),
    ("server/operations/backup/src/tasks.rs", 1, "a best-effort round at startup and shutdown"),
    ("server/operations/backup/src/tasks/seeder.rs", 1, "the panic hook logs a panic during seeding"),
    ("server/operations/tiering/src/cache.rs", 1, "cleanup in Drop, which the next start repeats"),
    ("server/operations/tiering/src/cache/table.rs", 2, "an evicted chunk stays evicted; caching a download is optional"),
    ("server/operations/tiering/src/engine.rs", 2, "cleanup, which the next start repeats; a failed spawn closes the store in place"),
    ("server/operations/tiering/src/membership.rs", 1, "the panic hook logs a panic during seeding"),
    ("server/operations/tiering/src/objects.rs", 1, "the probe stores its result in the circuit breaker"),
    ("server/operations/tiering/src/service/tasks.rs", 1, "the probe stores its result in the circuit breaker"),
    ("server/replication/consensus/src/raft_core.rs", 2, "Raft ignores messages that it rejects"),
    ("server/replication/consensus/src/member/progress.rs", 1, "a peer has not reported yet"),
    ("server/replication/consensus/src/member/snapshot_sender.rs", 1, "the last chunk is empty"),
    ("server/replication/consensus/src/proposal.rs", 1, "the client has disconnected"),
    ("server/replication/consensus/src/replica.rs", 2, "joins threads in Drop; the first client probe stays"),
    ("server/query/execution/src/capped_trim.rs", 1, "a lost batch deleted nothing and is planned again"),
    ("server/query/execution/src/concurrency/capped.rs", 2, "clamps a negative limit; a ControlFlow"),
    ("server/query/execution/src/concurrency/duplicate_key.rs", 1, "an error's text"),
    ("server/query/execution/src/concurrency/unique.rs", 4, "a document without _id; a change without keys; prefetches, which validation repeats"),
    ("server/query/execution/src/writes/insert.rs", 1, "clamps a negative limit"),
    ("server/search/analysis/src/builtin.rs", 1, "a language without stop words"),
    ("server/search/analysis/src/char_filter.rs", 1, "the end of the text"),
    ("server/search/analysis/src/pattern.rs", 3, "the bounds of a match; the first digit of a number"),
    ("server/search/analysis/src/stream.rs", 2, "the bounds of a token"),
    ("storage/allocator/src/overrun.rs", 1, "the last message before the process aborts"),
    ("storage/collation/src/long_runs.rs", 2, "the first and the last piece of a text have an empty neighbour"),
    ("storage/documents/src/catalog/change.rs", 1, "the caller has just found the index"),
    ("storage/documents/src/catalog/collection.rs", 1, "a view has no indexes"),
    ("storage/documents/src/catalog/derived.rs", 1, "a cache miss"),
    ("storage/documents/src/catalog/index_uses.rs", 1, "the first value of a statistic stays"),
    ("storage/documents/src/time_series.rs", 1, "a key without a series is grouped by its id"),
    ("storage/documents/src/time_series/writer.rs", 1, "nothing follows the last column block"),
    ("storage/documents/src/index/compound.rs", 1, "an index has at most 32 fields"),
    ("storage/documents/src/layers/merge_scan.rs", 1, "strips the id that the scan selected by"),
    ("storage/documents/src/machine/prefetch.rs", 1, "a prefetch, which apply repeats"),
    ("storage/documents/src/machine/sizes.rs", 3, "size estimates"),
    ("storage/documents/src/machine/step/index_entries.rs", 1, "see stored_keys"),
    ("storage/documents/src/read.rs", 1, "strips the id that the scan selected by"),
    ("storage/documents/src/read/time_series.rs", 1, "a prefix is never longer than its key"),
    ("storage/engine/src/cold_reads.rs", 1, "no read missed the cache"),
    ("storage/engine/src/rocks/blob_files.rs", 1, "the next check retries"),
    ("storage/engine/src/rocks/disk.rs", 1, "a load with no rest"),
    ("storage/engine/src/rocks/maintenance.rs", 3, "statistics; cleanup in Drop"),
    ("storage/engine/src/rocks/scan_cache/area.rs", 1, "the maximum of an empty set"),
    ("storage/engine/src/rocks/scan_cache/area_set.rs", 1, "pads a short key"),
    ("storage/engine/src/rocks/scan_cache/lookup.rs", 1, "filling the cache is optional"),
    ("storage/engine/src/rocks/scan_cache/page.rs", 3, "pads a short key; a prefetch; an empty tail"),
    ("storage/engine/src/rocks/scan_cache/recent_writes.rs", 1, "the maximum of an empty set"),
    ("storage/engine/src/rocks/tombstone_scan.rs", 1, "an unbounded range starts at the empty key"),
    ("storage/geometry/src/plane/grid.rs", 2, "a shift by 64 bits gives zero"),
    ("storage/keys/src/ordered/number.rs", 1, "the range is checked just before"),
    ("storage/log/src/segments/acknowledged.rs", 1, "the previous record remains a lower bound"),
    ("storage/log/src/segments/contents.rs", 1, "an empty range"),
    ("storage/log/src/segments/files.rs", 3, "cleanup; file systems without creation times"),
    ("storage/log/src/segments/format.rs", 1, "a frame within one sector"),
    ("storage/log/src/segments/preallocator.rs", 3, "cleanup of spare files"),
    ("storage/log/src/segments/recovery.rs", 1, "a new log has no segment"),
    ("storage/log/src/segments/state.rs", 1, "position zero compacts nothing"),
    ("storage/object_store/src/durable_file.rs", 1, "cleanup after a failed write, whose error is returned"),
    ("storage/object_store/src/s3.rs", 1, "the process already has a TLS crypto provider"),
    ("server/search/inverted_index/src/rows.rs", 1, "offsets in a section whose checksum was verified"),
    ("server/search/vectors/src/builder.rs", 1, "fails only if cancelled, which this caller never is"),
    ("server/search/vectors/src/column.rs", 3, "offsets in a section whose checksum was verified"),
    ("server/search/vectors/src/graph.rs", 1, "offsets in a section whose checksum was verified"),
    ("server/search/vectors/src/graph_builder.rs", 1, "there is no graph to extend"),
    ("storage/text_index/src/language.rs", 1, "a test checks that every language has stop words"),
    ("storage/text_index/src/query.rs", 2, "an empty phrase; a ControlFlow"),
    ("storage/text_index/src/rules.rs", 2, "English is the default language; a ControlFlow"),
    ("storage/time_series/src/column_block.rs", 1, "an empty column block is rejected when it is decoded"),
    ("storage/time_series/src/column_block/columns.rs", 3, "a column without steps; bit padding"),
    ("storage/time_series/src/options.rs", 1, "validated options have a granularity or a span"),
    ("storage/time_series/src/system_buckets/bson_column/delta_stream.rs", 5, "slices within a parsed value; a long value has the delta base 0"),
    ("storage/time_series/src/system_buckets/bson_column/interleaved.rs", 1, "skips a byte that was just read"),
    ("storage/time_series/src/system_buckets/bson_column/simple8b.rs", 1, "an unknown selector has no bit width"),
];

#[test]
fn defaults_and_ignored_results_are_reviewed() {
    let is_checked = |path: &str| {
        CHECKED_PATHS.iter().any(|prefix| path.starts_with(prefix))
            && !EXEMPT.iter().any(|part| path.contains(part))
    };
    let mut counts = BTreeMap::new();
    for (path, text) in files("rs").into_iter().filter(|(path, _)| is_checked(path)) {
        let code = text.lines().take_while(|line| *line != "mod tests {");
        let found = code.filter(|line| PATTERNS.iter().any(|pattern| line.contains(pattern)));
        counts.insert(path, (found.count(), 0));
    }
    for (path, reviewed, _) in REVIEWED {
        counts.entry((*path).to_owned()).or_insert((0, 0)).1 = *reviewed;
    }
    counts.retain(|_, (found, reviewed)| found != reviewed);
    assert!(
        counts.is_empty(),
        "return a corruption error, or update REVIEWED with a reason. (found, reviewed): {counts:#?}"
    );
}
