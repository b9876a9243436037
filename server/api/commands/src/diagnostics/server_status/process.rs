//! `serverStatus` sections about the process: asserts, catalog, connections, sessions, network and
//! memory.

use super::saturating_i64;
use quire_bson::{DocBuilder, RawValue};
use quire_documents::{Collection, Layout};
use quire_request::command::LatencyClass;
use quire_server_state::Context;
use quire_transactions::sessions::SessionJobStats;
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) fn asserts(b: &mut DocBuilder, context: &Context<'_>) {
    let counters = context.server.counters();
    let count = |counter: &AtomicU64| saturating_i64(counter.load(Ordering::Relaxed));
    b.append_i64("regular", saturating_i64(context.server.host().defects()));
    // `asserts.warning` is always zero, as in MongoDB, where warnings are only logged.
    b.append_i32("warning", 0);
    b.append_i64("msg", count(&counters.asserts_internal));
    b.append_i64("user", count(&counters.asserts_user));
    b.append_i64("tripwire", count(&counters.asserts_tripwire));
    // `asserts.rollovers` is always zero, because the assert counters are 64-bit.
    b.append_i32("rollovers", 0);
}

pub(super) fn catalog(b: &mut DocBuilder, context: &Context<'_>) {
    let catalog = context.server.groups().replicated().documents.catalog();
    let count = |matches: fn(&Collection) -> bool| {
        let all = catalog.collections().filter(|collection| matches(collection)).count();
        i32::try_from(all).unwrap_or(i32::MAX)
    };
    b.append_i32("collections", count(|c| c.layout != Layout::View));
    b.append_i32("capped", count(|c| c.capped().is_some()));
    b.append_i32("timeseries", count(|c| c.time_series().is_some()));
    b.append_i32("views", count(|c| c.layout == Layout::View));
    b.append_i32("internalCollections", count(|c| is_internal(c) && c.layout != Layout::View));
    b.append_i32("internalViews", count(|c| is_internal(c) && c.layout == Layout::View));
}

fn is_internal(collection: &Collection) -> bool {
    let namespace = &collection.namespace;
    namespace.collection().starts_with("system.")
        || matches!(namespace.database(), "admin" | "config" | "local")
}

pub(super) fn connections(b: &mut DocBuilder, context: &Context<'_>) {
    let counts = context.server.host().connections();
    for (name, count) in [
        ("current", counts.current),
        ("available", counts.available),
        ("totalCreated", counts.total_created),
        ("rejected", counts.rejected),
        ("active", counts.active),
    ] {
        b.append_i32(name, i32::try_from(count).unwrap_or(i32::MAX));
    }
    context.server.ingress().append_to_connections(b);
}

pub(super) fn queues(b: &mut DocBuilder, context: &Context<'_>) {
    context.server.ingress().append_queues(b, context.server.parameters());
}

pub(super) fn extra_info(b: &mut DocBuilder, context: &Context<'_>) {
    let used = context.server.host().process_usage();
    b.append_str("note", "fields vary by platform");
    for (name, count) in [
        ("user_time_us", used.user_micros),
        ("system_time_us", used.system_micros),
        ("maximum_resident_set_kb", used.resident_max_kib),
        ("input_blocks", used.blocks_read),
        ("output_blocks", used.blocks_written),
        ("page_reclaims", used.page_reclaims),
        ("page_faults", used.page_faults),
        ("voluntary_context_switches", used.voluntary_switches),
        ("involuntary_context_switches", used.involuntary_switches),
        ("threads", used.threads),
    ] {
        b.append_i64(name, saturating_i64(count));
    }
}

pub(super) fn feature_version(b: &mut DocBuilder, context: &Context<'_>) {
    let [major, minor, ..] = context.server.info().emulated_version.version_array();
    b.append_i32("major", major);
    b.append_i32("minor", minor);
    b.append_bool("transitioning", false);
}

/// Appends `globalLock`. Quire has no global lock, so the fields report active and queued
/// operations.
pub(super) fn global_lock(b: &mut DocBuilder, context: &Context<'_>) {
    let uptime = context.server.info().started.elapsed().as_micros();
    let (mut readers, mut writers) = (0, 0);
    for operation in context.server.operations().list() {
        match operation.command.data_use.latency() {
            LatencyClass::Reads => readers += 1,
            LatencyClass::Writes => writers += 1,
            LatencyClass::Commands => {}
        }
    }
    let count = |n: u64| i32::try_from(n).unwrap_or(i32::MAX);
    // In `currentQueue`, writers are writes waiting to enter the replicated log, and readers are
    // long-running requests waiting for a thread.
    let queued_writes = count(context.server.groups().replicated().replica().stats().queued);
    let queued_reads = count(context.server.counters().queued.load(Ordering::Relaxed));
    b.append_i64("totalTime", i64::try_from(uptime).unwrap_or(i64::MAX));
    for (name, readers, writers) in
        [("currentQueue", queued_reads, queued_writes), ("activeClients", readers, writers)]
    {
        b.append_with(name, |b| {
            b.append_i32("total", readers.saturating_add(writers));
            b.append_i32("readers", readers);
            b.append_i32("writers", writers);
        });
    }
}

pub(super) fn sessions(b: &mut DocBuilder, context: &Context<'_>) {
    let active = context.server.sessions().count();
    let count = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
    let millis = |job: &SessionJobStats| i32::try_from(job.took.as_millis()).unwrap_or(i32::MAX);
    b.append_i32("activeSessionsCount", count(active));
    let refresh = context.server.sessions().stats.refreshes();
    b.append_i32("sessionsCollectionJobCount", count(refresh.count));
    b.append_i32("lastSessionsCollectionJobDurationMillis", millis(&refresh));
    b.append("lastSessionsCollectionJobTimestamp", RawValue::DateTime(refresh.at_millis));
    b.append_i32("lastSessionsCollectionJobEntriesRefreshed", count(refresh.used));
    b.append_i32("lastSessionsCollectionJobEntriesEnded", count(refresh.ended));
    b.append_i32("lastSessionsCollectionJobCursorsClosed", count(refresh.cursors_closed));
    let reap = context.server.sessions().stats.reaps();
    b.append_i32("transactionReaperJobCount", count(reap.count));
    b.append_i32("lastTransactionReaperJobDurationMillis", millis(&reap));
    b.append("lastTransactionReaperJobTimestamp", RawValue::DateTime(reap.at_millis));
    b.append_i32("lastTransactionReaperJobEntriesCleanedUp", count(reap.ended));
    b.append_i32("sessionCatalogSize", count(context.server.transactions().checkouts().count()));
}

/// Appends the server's memory budget for requests, with the bytes in use and the number of
/// rejected allocations for each kind of consumer.
pub(super) fn request_memory(b: &mut DocBuilder, context: &Context<'_>) {
    let budget = &context.server.workspace().memory;
    b.append_i64("bytesMax", saturating_i64(budget.bytes_max() as u64));
    b.append_i64("bytes", saturating_i64(budget.used() as u64));
    for share in budget.shares() {
        b.append_with(share.user.name(), |b| {
            b.append_i64("bytes", saturating_i64(share.bytes as u64));
            b.append_i64("refused", saturating_i64(share.rejected));
        });
    }
}

/// Appends the memory limit of the process and its use, and counts the cancellations and CPU stalls.
pub(super) fn isolation(b: &mut DocBuilder, context: &Context<'_>) {
    let budget = &context.server.workspace().memory;
    for (name, value) in [
        ("memoryLimitBytes", budget.process.limit_bytes() as u64),
        ("memoryBytes", budget.process.used_bytes() as u64),
        ("operationMemoryBytes", budget.consumers.bytes() as u64),
        ("scriptMemoryBytes", budget.process.children.bytes() as u64),
        ("operationsCancelled", budget.consumers.cancellations()),
        ("cpuStalls", quire_tasks::cpu_stalls::count()),
    ] {
        b.append_i64(name, saturating_i64(value));
    }
}

pub(super) fn network(b: &mut DocBuilder, context: &Context<'_>) {
    let counts = context.server.host().network();
    b.append_i64("bytesIn", saturating_i64(counts.bytes_in));
    b.append_i64("bytesOut", saturating_i64(counts.bytes_out));
    b.append_i64("physicalBytesIn", saturating_i64(counts.physical_bytes_in));
    b.append_i64("physicalBytesOut", saturating_i64(counts.physical_bytes_out));
    b.append_i64("numRequests", saturating_i64(counts.requests));
    let compressors = &context.server.info().compressors;
    if !compressors.is_empty() {
        b.append_with("compression", |b| {
            for name in compressors {
                b.append_with(name, |b| compression(b, context, name));
            }
        });
    }
    context.server.ingress().append_to_network(b, context.server.parameters());
}

fn compression(b: &mut DocBuilder, context: &Context<'_>, name: &str) {
    let counts = context.server.host().compression(name);
    for (side, recoded) in
        [("compressor", counts.compressed), ("decompressor", counts.decompressed)]
    {
        b.append_with(side, |b| {
            b.append_i64("bytesIn", saturating_i64(recoded.bytes_in));
            b.append_i64("bytesOut", saturating_i64(recoded.bytes_out));
        });
    }
}

pub(super) fn storage_engine(b: &mut DocBuilder, context: &Context<'_>) {
    let name = context.server.info().storage_engine;
    b.append_str("name", name);
    b.append_bool("supportsCommittedReads", true);
    b.append_bool("supportsPendingDrops", false);
    // A standalone does not support snapshot read concern, because it has no cluster time to
    // identify a snapshot.
    b.append_bool("supportsSnapshotReadConcern", context.server.replica_set().is_some());
    b.append_bool("readOnly", context.server.info().read_only);
    b.append_bool("persistent", !matches!(name, "inMemory" | "ephemeralForTest"));
    b.append_bool("backupCursorOpen", false);
}

pub(super) fn memory(b: &mut DocBuilder, context: &Context<'_>) {
    let memory = context.server.host().memory();
    let mebibytes = |bytes: u64| i32::try_from(bytes >> 20).unwrap_or(i32::MAX);
    b.append_i32("bits", 64);
    b.append_i32("resident", mebibytes(memory.resident));
    b.append_i32("virtual", mebibytes(memory.virtual_size));
    b.append_bool("supported", true);
}

pub(super) fn format_version(b: &mut DocBuilder, context: &Context<'_>) {
    b.append_i32(
        "current",
        context.server.groups().replicated().documents.format_version().0.into(),
    );
    b.append_i32("newest", quire_documents::FormatVersion::newest().0.into());
}
