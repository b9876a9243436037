//! The `transactions` section of `serverStatus`: retryable writes and multi-document transactions.

use super::metrics::append_counter;
use super::saturating_i64;
use quire_bson::DocBuilder;
use quire_server_state::Context;
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) const NAME: &str = "transactions";

pub(super) fn transactions(b: &mut DocBuilder, context: &Context<'_>) {
    let counters = context.server.counters();
    append_counter(b, "retriedCommandsCount", &counters.retried_commands);
    append_counter(b, "retriedStatementsCount", &counters.retried_statements);
    append_counter(b, "transactionsCollectionWriteCount", &counters.session_records);
    let stats = &context.server.transactions().checkouts().transactions;
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    // Read `started` last, so that it includes every transaction counted as open or committed.
    let (active, open) = (count(&stats.active), count(&stats.open));
    let (committed, started) = (count(&stats.committed), count(&stats.started));
    for (name, n) in [
        ("currentActive", active),
        ("currentInactive", open.saturating_sub(active)),
        ("currentOpen", open),
        ("totalAborted", started.saturating_sub(committed).saturating_sub(open)),
        ("totalCommitted", committed),
        ("totalStarted", started),
    ] {
        b.append_i64(name, saturating_i64(n));
    }
    // The counters of prepared transactions are always zero, because only cross-shard transactions
    // are prepared.
    for name in [
        "totalPrepared",
        "totalPreparedThenCommitted",
        "totalPreparedThenAborted",
        "currentPrepared",
    ] {
        b.append_i64(name, 0);
    }
}
