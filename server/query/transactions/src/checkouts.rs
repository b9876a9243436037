//! Session checkout for retryable writes and transactions.
//!
//! A session runs one command with a `txnNumber` at a time. A retry starts only once all earlier
//! writes with its `txnNumber` have committed or failed, so it sees a complete session record. A
//! higher `txnNumber` need not wait, because its record supersedes the old one. A guard keeps the
//! session checked out until the command ends. Open transactions are stored here between commands.

mod session_transaction;

pub use session_transaction::{SessionTransaction, TransactionStatement, TransactionStats};

use hashbrown::HashMap;
use parking_lot::Mutex;
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::Signal;
use quire_execution::{CommitDeadline, ProposedPosition, Sequencer};
use quire_replset::write_concern::timed_out;
use quire_request::lsid::format_session;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Maximum number of idle sessions in memory. Eviction is safe, because the stored session record
/// reflects every write.
const IDLE_MAX: usize = 65_536;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TxnNumberUse {
    #[default]
    RetryableWrite,
    Transaction,
}

/// The in-memory state of one session.
#[derive(Default)]
struct Slot {
    held: bool,
    /// Notified when the session is checked in. Allocated only while a command waits.
    freed: Option<Arc<Signal>>,
    /// The session's highest `txnNumber` that this member has started.
    number: Option<i64>,
    /// Set if the session's last command ended before it knew whether its writes had committed.
    unresolved: Option<UnresolvedProposals>,
    /// The session's open transaction, stored here while no command is using it.
    transaction: Option<Box<SessionTransaction>>,
    /// The session's highest started and committed transaction numbers.
    started: Option<i64>,
    committed: Option<i64>,
}

/// A session's proposed writes whose outcome is unknown, identified by transaction number and the
/// highest log position they can occupy.
#[derive(Clone, Copy, Debug)]
struct UnresolvedProposals {
    number: i64,
    reach: ProposedPosition,
}

/// The sessions recently used for retryable writes or transactions.
#[derive(Default)]
pub struct Checkouts {
    slots: Mutex<HashMap<SessionKey, Slot>>,
    pub transactions: Arc<TransactionStats>,
}

/// Guard that keeps a session checked out for one command.
pub struct CheckedOutSession<'a> {
    checkouts: &'a Checkouts,
    sequencer: &'a Sequencer,
    session: SessionKey,
    number: i64,
    /// Whether an earlier transaction with this number committed. `None` if no such transaction was
    /// started.
    prior_outcome: Option<bool>,
    /// Whether the command may have sent a write to the log without learning whether it committed.
    is_unresolved: bool,
}

impl Checkouts {
    /// Checks out a session. Waits until it is free and earlier writes with this transaction number
    /// have a known outcome.
    pub async fn take<'a>(
        &'a self,
        sequencer: &'a Sequencer,
        (session, number, wanted): (SessionKey, i64, TxnNumberUse),
        deadline: &CommitDeadline,
    ) -> Result<CheckedOutSession<'a>> {
        let (unresolved, prior_outcome) = loop {
            let (freed, generation) = {
                let mut slots = self.slots.lock();
                let slot = slots.entry(session).or_default();
                if let Some(newer) = slot.number.filter(|newer| *newer > number) {
                    let newer = (newer, slot.started == Some(newer));
                    return Err(too_old(&session, (number, wanted), newer));
                }
                if !slot.held {
                    slot.held = true;
                    let is_committed = slot.committed == Some(number);
                    break (
                        slot.unresolved,
                        (slot.started == Some(number)).then_some(is_committed),
                    );
                }
                let freed = slot.freed.get_or_insert_with(Arc::default);
                (freed.clone(), freed.generation())
            };
            freed.changed_since(generation).await;
        };
        let (checkouts, is_unresolved) = (self, false);
        let held = CheckedOutSession {
            checkouts,
            sequencer,
            session,
            number,
            prior_outcome,
            is_unresolved,
        };
        if let Some(unresolved) = unresolved.filter(|unresolved| unresolved.number >= number) {
            deadline.wait(sequencer.passed(unresolved.reach)).await.ok_or_else(timed_out)?;
            held.change(|slot| slot.unresolved = None);
        }
        Ok(held)
    }

    pub fn count(&self) -> usize {
        self.slots.lock().len()
    }

    /// Removes and returns the idle open transactions that satisfy `matches`.
    pub fn take_transactions(
        &self,
        matches: impl Fn(&SessionKey, &SessionTransaction) -> bool,
    ) -> Vec<(SessionKey, Box<SessionTransaction>)> {
        let mut taken = Vec::new();
        let mut slots = self.slots.lock();
        // Return early if no transaction is open, because this runs on every disconnect and there
        // may be many sessions. The count of open transactions is reliable, because it is raised
        // before a transaction is stored.
        if self.transactions.open.load(Ordering::Relaxed) == 0 {
            return taken;
        }
        for (session, slot) in slots.iter_mut() {
            if slot.transaction.as_ref().is_some_and(|open| matches(session, open)) {
                taken.extend(slot.transaction.take().map(|open| (*session, open)));
            }
        }
        taken
    }

    /// Visits every open transaction that is not running a command. `visit` must be short, because it runs
    /// under a lock that all sessions share.
    pub fn for_each_transaction(&self, mut visit: impl FnMut(&SessionKey, &SessionTransaction)) {
        for (session, slot) in self.slots.lock().iter() {
            slot.transaction.iter().for_each(|open| visit(session, open));
        }
    }
}

impl CheckedOutSession<'_> {
    /// Starts a retryable write. Returns the open transaction that the write supersedes, if any.
    pub fn begin(&mut self) -> Option<Box<SessionTransaction>> {
        self.is_unresolved = true;
        let number = Some(self.number);
        self.with_slot(|slot| {
            slot.number = slot.number.max(number);
            slot.transaction.take()
        })
    }

    /// Records that the current transaction number has started a transaction.
    pub fn begin_transaction(&self) {
        let number = Some(self.number);
        self.change(|slot| (slot.number, slot.started) = (slot.number.max(number), number));
    }

    /// Records that the transaction with this number has committed.
    pub fn note_committed(&self) {
        self.change(|slot| slot.committed = Some(self.number));
    }

    /// Returns the highest transaction number started in the session.
    pub fn newest(&self) -> Option<i64> {
        self.with_slot(|slot| slot.number)
    }

    /// Returns whether an earlier attempt with this transaction number committed on this member, or
    /// `None` if there was no attempt.
    pub fn prior_outcome(&self) -> Option<bool> {
        self.prior_outcome
    }

    pub fn take_transaction(&self) -> Option<Box<SessionTransaction>> {
        self.with_slot(|slot| slot.transaction.take())
    }

    /// Keeps a transaction open for the next command.
    pub fn keep(&self, transaction: Box<SessionTransaction>) {
        self.change(|slot| slot.transaction = Some(transaction));
    }

    fn with_slot<T>(&self, with_slot: impl FnOnce(&mut Slot) -> Option<T>) -> Option<T> {
        self.checkouts.slots.lock().get_mut(&self.session).and_then(with_slot)
    }

    /// Releases the session, recording that the outcome of all its writes is known.
    pub fn resolve(mut self) {
        self.is_unresolved = false;
    }

    fn change(&self, change: impl FnOnce(&mut Slot)) {
        if let Some(slot) = self.checkouts.slots.lock().get_mut(&self.session) {
            change(slot);
        }
    }
}

impl Drop for CheckedOutSession<'_> {
    fn drop(&mut self) {
        let unresolved = self.is_unresolved.then(|| UnresolvedProposals {
            number: self.number,
            reach: self.sequencer.proposed_position(),
        });
        let mut slots = self.checkouts.slots.lock();
        if let Some(slot) = slots.get_mut(&self.session) {
            slot.held = false;
            slot.unresolved = unresolved.or(slot.unresolved);
            if let Some(freed) = slot.freed.take() {
                freed.notify();
            }
        }
        if slots.len() > IDLE_MAX {
            let is_unresolved = |slot: &Slot| {
                slot.unresolved
                    .is_some_and(|unresolved| !self.sequencer.has_passed(unresolved.reach))
            };
            slots.retain(|_, slot| slot.held || slot.transaction.is_some() || is_unresolved(slot));
        }
    }
}

pub fn too_old(
    session: &SessionKey,
    (number, wanted): (i64, TxnNumberUse),
    (newer, is_transaction): (i64, bool),
) -> CommandError {
    let (session, newest) =
        (format_session(session), if is_transaction { "transaction" } else { "retryable write" });
    let message = match wanted {
        TxnNumberUse::RetryableWrite => format!(
            "Retryable write with txnNumber {number} is prohibited on session {session} because a newer \
             {newest} with txnNumber {newer} has already started on this session."
        ),
        TxnNumberUse::Transaction => format!(
            "Cannot start transaction with {{ txnNumber: {number} }} on session {session} because a newer \
             {newest} with txnNumberAndRetryCounter {{ txnNumber: {newer}, txnRetryCounter: 0 }} has \
             already started on this session."
        ),
    };
    CommandError::new(Code::TransactionTooOld, message)
}
