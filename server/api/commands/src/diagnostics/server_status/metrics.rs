//! `serverStatus` sections with operation counters, latencies, and document and cursor metrics.

use super::saturating_i64;
use quire_bson::DocBuilder;
use quire_memory::{SpillCounts, SpillingStage};
use quire_request::command::CommandProperties;
use quire_server_state::Context;
use quire_telemetry::counters::Latency;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub(super) fn append_counter(b: &mut DocBuilder, name: &str, counter: &AtomicU64) {
    b.append_i64(name, saturating_i64(counter.load(Ordering::Relaxed)));
}

pub(super) fn operations(b: &mut DocBuilder, context: &Context<'_>) {
    let counters = context.server.counters();
    for (name, counter) in [
        ("insert", &counters.insert),
        ("query", &counters.query),
        ("update", &counters.update),
        ("delete", &counters.delete),
        ("getmore", &counters.getmore),
        ("command", &counters.command),
    ] {
        append_counter(b, name, counter);
    }
}

/// The section for operations applied by a secondary, which Quire does not count.
pub(super) const REPLICATED: &str = "opcountersRepl";

pub(super) fn replicated_operations(b: &mut DocBuilder, _: &Context<'_>) {
    for name in ["insert", "query", "update", "delete", "getmore", "command"] {
        b.append_i64(name, 0);
    }
}

pub(super) fn latencies(b: &mut DocBuilder, context: &Context<'_>) {
    let counters = context.server.counters();
    let append = |b: &mut DocBuilder, name: &str, latency: &Latency| {
        b.append_with(name, |b| {
            append_counter(b, "latency", &latency.micros);
            append_counter(b, "ops", &latency.operations);
        });
    };
    append(b, "reads", &counters.reads);
    append(b, "writes", &counters.writes);
    append(b, "commands", &counters.commands);
    append(b, "transactions", &context.server.transactions().checkouts().transactions.latency);
}

/// Appends the time spent in the two serial steps of a write, which bound its throughput.
pub(super) fn write_path(b: &mut DocBuilder, context: &Context<'_>) {
    let group = context.server.groups().replicated();
    let micros = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
    b.append_i64("sequencerLockMicros", micros(group.sequencer.lock_time()));
    b.append_i64("applyMicros", micros(group.documents.apply_time()));
    let stats = group.sequencer.replica().stats();
    b.append_i64("committedEntries", saturating_i64(stats.committed_entries));
    b.append_i64("logSyncs", saturating_i64(stats.log.syncs));
}

pub(super) fn metrics(b: &mut DocBuilder, context: &Context<'_>) {
    let counters = context.server.counters();
    let now = context.server.now_millis();
    b.append_with("apiVersions", |b| counters.api_usage.append(b, now));
    b.append_with("commands", |b| commands(b, context));
    b.append_with("cursor", |b| cursors(b, context));
    b.append_with("document", |b| {
        append_counter(b, "deleted", &counters.docs_deleted);
        append_counter(b, "inserted", &counters.docs_inserted);
        append_counter(b, "returned", &counters.docs_returned);
        append_counter(b, "updated", &counters.docs_updated);
    });
    b.append_with("operation", |b| append_counter(b, "writeConflicts", &counters.write_conflicts));
    b.append_with("query", |b| spills(b, context));
    b.append_with("queryExecutor", |b| {
        append_counter(b, "scanned", &counters.keys_examined);
        append_counter(b, "scannedObjects", &counters.docs_examined);
        b.append_with("collectionScans", |b| {
            append_counter(b, "nonTailable", &counters.scans_not_tailing);
            append_counter(b, "total", &counters.collection_scans);
        });
    });
    b.append_with("ttl", |b| {
        append_counter(b, "deletedDocuments", &counters.ttl_deleted);
        append_counter(b, "passes", &counters.ttl_passes);
    });
}

/// Appends spill-to-disk statistics per stage.
fn spills(b: &mut DocBuilder, context: &Context<'_>) {
    let spilled = |stage| context.server.workspace().memory.spilled.of(stage);
    b.append_with("group", |b| {
        let SpillCounts { spills, records, bytes } = spilled(SpillingStage::Group);
        b.append_i64("spilledDataStorageSize", saturating_i64(bytes));
        b.append_i64("spilledRecords", saturating_i64(records));
        b.append_i64("spills", saturating_i64(spills));
    });
    b.append_with("lookup", |b| {
        b.append_i64(
            "hashLookupSpillToDisk",
            saturating_i64(spilled(SpillingStage::Lookup).spills),
        );
    });
    b.append_with("sort", |b| {
        b.append_i64("spillToDisk", saturating_i64(spilled(SpillingStage::Sort).spills));
    });
}

/// Appends counters for every command, even unused ones, so that monitoring has a baseline before
/// the first call.
fn commands(b: &mut DocBuilder, context: &Context<'_>) {
    let server = context.server;
    let counted = server.counters().by_command.lock().clone();
    let offered = |command: &CommandProperties| {
        command.is_offered(server.info().emulated_version, server.parameters())
    };
    for command in server.commands().all().into_iter().filter(|command| offered(command)) {
        let (total, failed) = counted.get(command.name).copied().unwrap_or_default();
        b.append_with(command.name, |b| {
            b.append_i64("failed", saturating_i64(failed));
            b.append_i64("total", saturating_i64(total));
        });
    }
}

fn cursors(b: &mut DocBuilder, context: &Context<'_>) {
    let counts = context.server.cursors().counts();
    b.append_i64("timedOut", saturating_i64(counts.timed_out));
    b.append_i64("totalOpened", saturating_i64(counts.total_opened));
    b.append_with("open", |b| {
        b.append_i64("noTimeout", saturating_i64(counts.no_timeout));
        b.append_i64("pinned", saturating_i64(counts.pinned));
        b.append_i64("total", saturating_i64(counts.open));
    });
}
