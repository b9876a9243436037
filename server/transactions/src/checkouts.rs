//! Which sessions are in use by a numbered command, and what they keep between two of them.
//!
//! Owns that a session runs one such command at a time, and that a retry begins only once the fate of
//! everything that was proposed under its number is known: whoever finds a record then finds all of
//! it. A command with a newer number need not wait for that: it has no record yet, and what comes
//! behind it in the log takes the place of what stood there. A session is checked out for as long as
//! a guard lives, whatever ends the command. Its open transaction rests here meanwhile.

mod session_transaction;

pub use session_transaction::{SessionTransaction, TransactionStatement, TransactionStats};

use hashbrown::HashMap;
use parking_lot::Mutex;
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::Signal;
use quire_execution::{CommitDeadline, ProposedPosition, Sequencer};
use quire_replset::write_concern::timed_out;
use quire_request::lsid::shown;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Sessions that are remembered while nobody uses them. What is forgotten is only that a number was
/// used for something that changed nothing: whatever did change something is in the record.
const IDLE_MAX: usize = 65_536;

/// What a session's number is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NumberedUse {
    #[default]
    RetryableWrite,
    Transaction,
}

/// One session.
#[derive(Default)]
struct Slot {
    held: bool,
    /// Rings when it is free again. There only while somebody waits for that.
    freed: Option<Arc<Signal>>,
    /// The highest number that was begun here.
    number: Option<i64>,
    /// What the last holder may have proposed, when it ended without knowing its fate.
    unsure: Option<Unsure>,
    /// The transaction that is open, while no command of it runs.
    transaction: Option<Box<SessionTransaction>>,
    /// The highest numbers under which a transaction was begun, and committed.
    begun: Option<i64>,
    committed: Option<i64>,
}

/// Proposals under a number, and how far they may reach.
#[derive(Clone, Copy, Debug)]
struct Unsure {
    number: i64,
    reach: ProposedPosition,
}

/// All sessions that numbered commands have used lately.
#[derive(Default)]
pub struct Checkouts {
    slots: Mutex<HashMap<SessionKey, Slot>>,
    pub transactions: Arc<TransactionStats>,
}

/// Keeps a session for one command.
pub struct CheckedOutSession<'a> {
    checkouts: &'a Checkouts,
    sequencer: &'a Sequencer,
    session: SessionKey,
    number: i64,
    /// Of a transaction that was begun under its number before: whether it was committed.
    fate: Option<bool>,
    /// It may have proposed something whose fate it does not know.
    is_unsure: bool,
}

impl Checkouts {
    /// Waits for the session and for the fate of what was written in it under this number.
    pub async fn take<'a>(
        &'a self,
        sequencer: &'a Sequencer,
        (session, number, wanted): (SessionKey, i64, NumberedUse),
        deadline: &CommitDeadline,
    ) -> Result<CheckedOutSession<'a>> {
        let (unsure, fate) = loop {
            let (freed, generation) = {
                let mut slots = self.slots.lock();
                let slot = slots.entry(session).or_default();
                if let Some(newer) = slot.number.filter(|newer| *newer > number) {
                    let newer = (newer, slot.begun == Some(newer));
                    return Err(too_old(&session, (number, wanted), newer));
                }
                if !slot.held {
                    slot.held = true;
                    let is_committed = slot.committed == Some(number);
                    break (slot.unsure, (slot.begun == Some(number)).then_some(is_committed));
                }
                let freed = slot.freed.get_or_insert_with(Arc::default);
                (freed.clone(), freed.generation())
            };
            freed.changed_since(generation).await;
        };
        let (checkouts, is_unsure) = (self, false);
        let held = CheckedOutSession { checkouts, sequencer, session, number, fate, is_unsure };
        if let Some(unsure) = unsure.filter(|unsure| unsure.number >= number) {
            deadline.wait(sequencer.passed(unsure.reach)).await.ok_or_else(timed_out)?;
            held.change(|slot| slot.unsure = None);
        }
        Ok(held)
    }

    /// How many sessions are remembered.
    pub fn count(&self) -> usize {
        self.slots.lock().len()
    }

    /// Takes those open transactions away that `matches` picks, of which no command runs.
    pub fn take_transactions(
        &self,
        matches: impl Fn(&SessionKey, &SessionTransaction) -> bool,
    ) -> Vec<(SessionKey, Box<SessionTransaction>)> {
        let mut taken = Vec::new();
        let mut slots = self.slots.lock();
        // It is asked for now and then, and by every client that leaves, and there may be many sessions. Those
        // that have a transaction have counted it before they got the lock.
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

    /// Calls `show` with every open transaction of which no command runs.
    pub fn for_each_transaction(&self, mut show: impl FnMut(&SessionKey, &SessionTransaction)) {
        for (session, slot) in self.slots.lock().iter() {
            slot.transaction.iter().for_each(|open| show(session, open));
        }
    }
}

impl CheckedOutSession<'_> {
    /// From here on the holder may write under its number. Gives the transaction that was open until then: a
    /// session has one thing open at a time.
    pub fn begin(&mut self) -> Option<Box<SessionTransaction>> {
        self.is_unsure = true;
        let number = Some(self.number);
        self.ask(|slot| {
            slot.number = slot.number.max(number);
            slot.transaction.take()
        })
    }

    /// A transaction begins under the holder's number.
    pub fn begin_transaction(&self) {
        let number = Some(self.number);
        self.change(|slot| (slot.number, slot.begun) = (slot.number.max(number), number));
    }

    /// The transaction of the holder's number is committed.
    pub fn note_committed(&self) {
        self.change(|slot| slot.committed = Some(self.number));
    }

    /// The highest number that was begun in the session, if one was.
    pub fn newest(&self) -> Option<i64> {
        self.ask(|slot| slot.number)
    }

    /// What became here of an earlier transaction under the holder's number: whether it was committed; `None`
    /// if there was none.
    pub fn fate(&self) -> Option<bool> {
        self.fate
    }

    /// The session's open transaction, which is nobody else's then.
    pub fn take_transaction(&self) -> Option<Box<SessionTransaction>> {
        self.ask(|slot| slot.transaction.take())
    }

    /// Keeps a transaction open for the next command.
    pub fn keep(&self, transaction: Box<SessionTransaction>) {
        self.change(|slot| slot.transaction = Some(transaction));
    }

    fn ask<T>(&self, ask: impl FnOnce(&mut Slot) -> Option<T>) -> Option<T> {
        self.checkouts.slots.lock().get_mut(&self.session).and_then(ask)
    }

    /// The fate of all that was written is known.
    pub fn settled(mut self) {
        self.is_unsure = false;
    }

    fn change(&self, change: impl FnOnce(&mut Slot)) {
        if let Some(slot) = self.checkouts.slots.lock().get_mut(&self.session) {
            change(slot);
        }
    }
}

impl Drop for CheckedOutSession<'_> {
    fn drop(&mut self) {
        let unsure =
            self.is_unsure.then(|| Unsure { number: self.number, reach: self.sequencer.horizon() });
        let mut slots = self.checkouts.slots.lock();
        if let Some(slot) = slots.get_mut(&self.session) {
            slot.held = false;
            slot.unsure = unsure.or(slot.unsure);
            if let Some(freed) = slot.freed.take() {
                freed.notify();
            }
        }
        if slots.len() > IDLE_MAX {
            let is_unsure = |slot: &Slot| {
                slot.unsure.is_some_and(|unsure| !self.sequencer.has_passed(unsure.reach))
            };
            slots.retain(|_, slot| slot.held || slot.transaction.is_some() || is_unsure(slot));
        }
    }
}

/// The error for a number below the one that the session is at, which may be a transaction's.
pub fn too_old(
    session: &SessionKey,
    (number, wanted): (i64, NumberedUse),
    (newer, is_transaction): (i64, bool),
) -> CommandError {
    let (session, newest) =
        (shown(session), if is_transaction { "transaction" } else { "retryable write" });
    let message = match wanted {
        NumberedUse::RetryableWrite => format!(
            "Retryable write with txnNumber {number} is prohibited on session {session} because a newer \
             {newest} with txnNumber {newer} has already started on this session."
        ),
        NumberedUse::Transaction => format!(
            "Cannot start transaction with {{ txnNumber: {number} }} on session {session} because a newer \
             {newest} with txnNumberAndRetryCounter {{ txnNumber: {newer}, txnRetryCounter: 0 }} has \
             already started on this session."
        ),
    };
    CommandError::new(Code::TransactionTooOld, message)
}
