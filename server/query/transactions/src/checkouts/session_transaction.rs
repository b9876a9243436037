//! A session's open multi-document transaction, between commands and during one.

use super::CheckedOutSession;
use crate::cursors::CursorOwner;
use quire_execution::OpenTransaction;
use quire_memory::QuotaClaim;
use quire_request::client::Client;
use quire_request::transaction_info::TransactionInfo;
use quire_telemetry::counters::Latency;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Transaction counters for `serverStatus`.
#[derive(Debug, Default)]
pub struct TransactionStats {
    pub started: AtomicU64,
    pub committed: AtomicU64,
    pub open: AtomicU64,
    /// Open transactions that are running a command.
    pub active: AtomicU64,
    /// Durations of finished transactions.
    pub latency: Latency,
}

/// An open transaction with its session-level metadata.
pub struct SessionTransaction {
    pub number: i64,
    pub open: OpenTransaction,
    pub info: Arc<TransactionInfo>,
    /// The connection that sent the transaction's latest command.
    pub client: Arc<Client>,
    /// A token that is dropped with the transaction. The transaction's cursors hold weak references
    /// to it, to detect that the transaction has ended.
    life: Arc<()>,
    pub claim: QuotaClaim,
    stats: Arc<TransactionStats>,
}

impl SessionTransaction {
    pub fn new(
        (number, open): (i64, OpenTransaction),
        info: TransactionInfo,
        client: &Arc<Client>,
        stats: &Arc<TransactionStats>,
        claim: QuotaClaim,
    ) -> SessionTransaction {
        stats.started.fetch_add(1, Ordering::Relaxed);
        stats.open.fetch_add(1, Ordering::Relaxed);
        let (life, stats) = (Arc::default(), stats.clone());
        let (info, client) = (Arc::new(info), client.clone());
        SessionTransaction { number, open, info, client, life, claim, stats }
    }

    /// Returns whether the transaction has expired, or can no longer commit because uncommitted
    /// writes were lost, as in a leadership change.
    pub fn is_over(&self, now_millis: i64) -> bool {
        self.info.time_left(now_millis).is_zero() || !self.open.is_alive()
    }
}

impl Drop for SessionTransaction {
    fn drop(&mut self) {
        self.stats.latency.add(self.info.open());
        self.stats.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Guard that counts a transaction as active while a command runs.
struct ActiveTransaction(Arc<TransactionStats>);

impl ActiveTransaction {
    fn among(stats: &Arc<TransactionStats>) -> ActiveTransaction {
        stats.active.fetch_add(1, Ordering::Relaxed);
        ActiveTransaction(stats.clone())
    }
}

impl Drop for ActiveTransaction {
    fn drop(&mut self) {
        self.0.active.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A running command in a transaction. Dropping it without calling `end` aborts the transaction.
pub struct TransactionStatement<'a> {
    // Declared before `session` so that an aborted transaction is dropped before the session's next
    // command can start.
    transaction: Box<SessionTransaction>,
    session: CheckedOutSession<'a>,
    began: Instant,
    has_failed: AtomicBool,
    _active: ActiveTransaction,
}

impl<'a> TransactionStatement<'a> {
    pub fn new(
        transaction: Box<SessionTransaction>,
        session: CheckedOutSession<'a>,
    ) -> TransactionStatement<'a> {
        let _active = ActiveTransaction::among(&transaction.stats);
        let (began, has_failed) = (Instant::now(), AtomicBool::new(false));
        TransactionStatement { transaction, session, began, has_failed, _active }
    }

    /// Returns the time until the transaction expires.
    pub fn time_left(&self, now_millis: i64) -> Duration {
        self.transaction.info.time_left(now_millis)
    }

    /// Returns the transaction state that commands read and write.
    pub fn open(&self) -> &OpenTransaction {
        &self.transaction.open
    }

    pub fn number(&self) -> i64 {
        self.transaction.number
    }

    /// Returns the owner to record for cursors opened in this transaction.
    pub fn cursor_owner(&self) -> CursorOwner {
        CursorOwner { number: self.number(), life: Arc::downgrade(&self.transaction.life) }
    }

    /// Marks the transaction for abort even though the command succeeds, as after a write error.
    pub fn fail(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Ends a successful command. The transaction stays open unless a part of the command failed.
    pub fn end(self) {
        if !self.has_failed.load(Ordering::Relaxed) {
            let TransactionStatement { transaction, session, began, .. } = self;
            transaction.info.add_active_time(began.elapsed());
            session.keep(transaction);
        }
    }
}
