//! A session's transaction between its commands, and while one of them runs.

use super::CheckedOutSession;
use quire_cursors::CursorOwner;
use quire_execution::OpenTransaction;
use quire_request::client::Client;
use quire_request::transaction_facts::TransactionFacts;
use quire_telemetry::counters::Latency;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How many transactions there were and are.
#[derive(Debug, Default)]
pub struct TransactionStats {
    pub started: AtomicU64,
    pub committed: AtomicU64,
    pub open: AtomicU64,
    /// Of those that are open, the ones with a command on its way.
    pub active: AtomicU64,
    /// How long those were open that are over.
    pub latency: Latency,
}

/// An open transaction, and what is known of it beside its work.
pub struct SessionTransaction {
    pub number: i64,
    pub open: OpenTransaction,
    pub facts: Arc<TransactionFacts>,
    /// The connection by which its last command came.
    pub client: Arc<Client>,
    /// By which its cursors know that it is not over.
    life: Arc<()>,
    stats: Arc<TransactionStats>,
}

impl SessionTransaction {
    pub fn new(
        (number, open): (i64, OpenTransaction),
        facts: TransactionFacts,
        client: &Arc<Client>,
        stats: &Arc<TransactionStats>,
    ) -> SessionTransaction {
        stats.started.fetch_add(1, Ordering::Relaxed);
        stats.open.fetch_add(1, Ordering::Relaxed);
        let (life, stats) = (Arc::default(), stats.clone());
        let (facts, client) = (Arc::new(facts), client.clone());
        SessionTransaction { number, open, facts, client, life, stats }
    }

    /// Whether its time is up, or it is of an epoch that is.
    pub fn is_over(&self, now_millis: i64) -> bool {
        self.facts.time_left(now_millis).is_zero() || !self.open.is_alive()
    }
}

impl Drop for SessionTransaction {
    fn drop(&mut self) {
        self.stats.latency.add(self.facts.open());
        self.stats.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counts a transaction as one with a command on its way.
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

/// A command on its way that is a statement of a transaction. Unless it ends well, the transaction is over.
pub struct TransactionStatement<'a> {
    // Dropped first: whoever gets the session next finds nothing of it.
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

    /// How long the transaction may still take.
    pub fn time_left(&self, now_millis: i64) -> Duration {
        self.transaction.facts.time_left(now_millis)
    }

    /// What its commands read and write.
    pub fn open(&self) -> &OpenTransaction {
        &self.transaction.open
    }

    pub fn number(&self) -> i64 {
        self.transaction.number
    }

    /// Whose a cursor is that a command of it leaves open.
    pub fn cursor_owner(&self) -> CursorOwner {
        CursorOwner { number: self.number(), life: Arc::downgrade(&self.transaction.life) }
    }

    /// Something failed, though the command as a whole does not.
    pub fn fail(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// The command succeeded: the transaction stays open, unless a part of the command failed.
    pub fn end(self) {
        if !self.has_failed.load(Ordering::Relaxed) {
            let TransactionStatement { transaction, session, began, .. } = self;
            transaction.facts.ran(began.elapsed());
            session.keep(transaction);
        }
    }
}
