//! Simulated transactions. Each appends to a list document, inserts a marker document and transfers
//! money between two accounts. It also reads related lists at the start and again before
//! committing, to check repeatable reads.
//!
//! Isolation and locking come from the server's concurrency control code. As in the server, a
//! transaction aborts on any failure, on timeout, and when proposed writes are lost.

use super::{Delay, Primary, edited, millis, row_logging};
use crate::checks::{OperationId, SeenLists};
use crate::lists::{
    Statement, WorkloadCollections, account_with, list_key, list_with, note_key, note_of,
    read_list, sibling_keys, total_balance,
};
use crate::planted::Planted;
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_consensus::{Member, Ticket};
use quire_documents::{Collection, UncommittedState, id_row_key};
use quire_execution::concurrency::Transaction;
use quire_execution::{ChangeVerdict, ProposedPosition};
use std::sync::Arc;

/// Age at which an open transaction is aborted.
const LIFETIME_SECONDS: u32 = 2;

const ACCOUNTS: u32 = 4;

pub(super) struct OpenTransfer {
    id: OperationId,
    key: i32,
    /// The node's clock time at the start of the transaction.
    started_at: u32,
    into: WorkloadCollections,
    transaction: Transaction,
    steps: u32,
    seen: SeenLists,
}

pub enum TransferStep {
    More,
    /// The transaction's commit was proposed to Raft. Includes the list documents that the
    /// transaction read, for the isolation checker.
    Committing(Ticket, SeenLists),
    /// The transaction has already committed.
    Done,
    /// The transaction aborted and must be retried.
    Aborted(Delay),
    /// The transaction observed an invariant violation.
    Violation(String),
}

impl Primary {
    /// Starts a client operation's transaction, or executes its next step.
    pub fn advance(
        &mut self,
        member: &mut Member,
        seconds: u32,
        (id, key): (OperationId, i32),
    ) -> TransferStep {
        self.catch_up();
        self.abort_expired(seconds);
        let step = match self.open.remove(&id.0) {
            Some(open) if open.id == id => self.step(member, seconds, open),
            other => {
                other.into_iter().for_each(|open| self.end(&open));
                self.begin(seconds, id, key)
            }
        };
        step.unwrap_or_else(TransferStep::Aborted)
    }

    /// Aborts transactions and releases their locks if they have timed out, or if any Raft proposal
    /// has been lost since they started.
    pub(super) fn abort_expired(&mut self, seconds: u32) {
        let epoch = self.control.progress().epoch;
        let is_over = |open: &OpenTransfer| {
            open.transaction.epoch() != epoch
                || seconds.abs_diff(open.started_at) > LIFETIME_SECONDS
        };
        let over: Vec<u32> = self
            .open
            .iter()
            .filter(|(_, open)| is_over(open))
            .map(|(session, _)| *session)
            .collect();
        for session in over {
            let open = self.open.remove(&session);
            open.into_iter().for_each(|open| self.end(&open));
        }
    }

    fn end(&mut self, open: &OpenTransfer) {
        self.control.end_transaction(open.transaction.id());
    }

    fn begin(&mut self, seconds: u32, id: OperationId, key: i32) -> Result<TransferStep, Delay> {
        let into = WorkloadCollections::find(&self.documents.catalog()).ok_or(Delay::Busy)?;
        if self.in_flight.contains_key(&id.0) {
            return Err(Delay::Busy);
        }
        let (view, statement) = (self.documents.view(), Statement::of_transaction(id));
        let is_recorded = statement.is_recorded(&view).map_err(|_| Delay::Busy)?;
        if is_recorded && self.planted != Some(Planted::RepeatStatements) {
            return Ok(TransferStep::Done);
        }
        let state = UncommittedState::over(&view).map_err(|_| Delay::Busy)?;
        let transaction =
            self.control.begin_transaction(state, statement.name(), row_logging(id.0));
        let seen = SeenLists::new();
        let mut open =
            OpenTransfer { id, key, started_at: seconds, into, transaction, steps: 0, seen };
        self.record_reads(&mut open, sibling_keys(key).chain([key]));
        self.open.insert(id.0, open);
        Ok(TransferStep::More)
    }

    fn step(
        &mut self,
        member: &mut Member,
        seconds: u32,
        mut open: OpenTransfer,
    ) -> Result<TransferStep, Delay> {
        open.steps += 1;
        let done = match open.steps {
            1 => self.write_list(&mut open),
            2 => self.move_money(&mut open),
            _ => return self.commit(member, seconds, open),
        };
        if let Err(delay) = done {
            self.end(&open);
            return Err(delay);
        }
        let view = match open.transaction.view() {
            Ok(view) => view,
            Err(error) => {
                self.end(&open);
                return Err(error.into());
            }
        };
        match total_balance(&view) {
            Ok(0) | Err(_) => {
                self.open.insert(open.id.0, open);
                Ok(TransferStep::More)
            }
            Ok(sum) => Ok(TransferStep::Violation(format!(
                "money is not conserved in a transaction's snapshot: balances sum to {sum}"
            ))),
        }
    }

    /// Records the contents of the given list documents as the transaction sees them, for the
    /// isolation check. Read errors are ignored.
    fn record_reads(&self, open: &mut OpenTransfer, keys: impl Iterator<Item = i32>) {
        let view = match self.planted {
            Some(Planted::SeeNewest) => Ok(self.documents.view()),
            _ => open.transaction.view(),
        };
        let Ok(view) = view else { return };
        let lists = keys.filter_map(|key| Some((key, read_list(&view, key).ok()??)));
        open.seen.extend(lists);
    }

    fn write_list(&mut self, open: &mut OpenTransfer) -> Result<(), Delay> {
        let (id, key, into) = (open.id, open.key, open.into.clone());
        let before = OperationId(id.0, id.1.saturating_sub(1));
        let outdated = match self.planted {
            Some(Planted::ForgetSnapshot) => {
                Some(self.restart(open, &into.lists, &list_key(key))?)
            }
            _ => None,
        };
        let list = |now: Option<RawDoc<'_>>| {
            let seen = outdated.as_ref().map(|seen| seen.as_ref().map(DocBuf::as_raw));
            Some(list_with(seen.unwrap_or(now), key, id))
        };
        self.edit(open, &into.lists, &list_key(key), list)?;
        self.edit(open, &into.notes, &note_key(id), |_| Some(note_of(id)))?;
        self.edit(open, &into.notes, &note_key(before), |_| None)
    }

    fn move_money(&mut self, open: &mut OpenTransfer) -> Result<(), Delay> {
        let into = open.into.clone();
        for (account, amount) in transfer_of(open.id) {
            let account_with =
                |before: Option<RawDoc<'_>>| Some(account_with(before, account, amount));
            self.edit(open, &into.accounts, &account_key(account), account_with)?;
        }
        Ok(())
    }

    fn edit(
        &mut self,
        open: &mut OpenTransfer,
        collection: &Arc<Collection>,
        id_key: &[u8],
        edit: impl FnOnce(Option<RawDoc<'_>>) -> Option<DocBuf>,
    ) -> Result<(), Delay> {
        let transaction = &mut open.transaction;
        let row_key = transaction.locate(collection, id_key)?.row_key;
        let row = match &row_key {
            Some(row_key) => transaction.look_up(collection.id, row_key)?.row,
            None => None,
        };
        let Some(change) = edited(row_key.zip(row), edit) else { return Ok(()) };
        let verdicts = transaction.write(collection, vec![change])?;
        if !matches!(verdicts.as_slice(), [ChangeVerdict::Accepted]) {
            return Err(Delay::Conflict);
        }
        Ok(self.control.acquire_locks(&self.documents.live(), transaction)?)
    }

    fn commit(
        &mut self,
        member: &mut Member,
        seconds: u32,
        mut open: OpenTransfer,
    ) -> Result<TransferStep, Delay> {
        let siblings = sibling_keys(open.key);
        self.record_reads(&mut open, siblings);
        let live = self.documents.live();
        let planned = self.control.commit(&live, &mut open.transaction, millis(seconds));
        self.end(&open);
        let entry = planned?;
        let ticket = match self.planted {
            Some(Planted::SplitTransaction) => self.propose_in_two(member, entry, &open.into.notes),
            _ => self.propose(member, &entry),
        };
        let unsure = ProposedPosition { epoch: self.epoch, ..self.control.last_proposed() };
        self.in_flight.insert(open.id.0, unsure);
        Ok(TransferStep::Committing(ticket, open.seen))
    }

    /// Restarts the transaction on a fresh snapshot. Returns the row with the given `_id` in the old
    /// snapshot.
    fn restart(
        &mut self,
        open: &mut OpenTransfer,
        collection: &Collection,
        id_key: &[u8],
    ) -> Result<Option<DocBuf>, Delay> {
        let (then, mut seen) = (open.transaction.view()?, None);
        let read = then.get_by_id(collection, id_key, &mut |row| seen = Some(row.doc.into()));
        read.map_err(|_| Delay::Busy)?;
        self.end(open);
        let state = UncommittedState::over(&self.documents.view()).map_err(|_| Delay::Busy)?;
        let name = Statement::of_transaction(open.id).name();
        open.transaction = self.control.begin_transaction(state, name, row_logging(open.id.0));
        Ok(seen)
    }
}

fn transfer_of(OperationId(session, number): OperationId) -> [(i32, i64); 2] {
    let from = session % ACCOUNTS;
    let to = (from + 1 + number % (ACCOUNTS - 1)) % ACCOUNTS;
    let (amount, account) =
        (i64::from(1 + number % 5), |n: u32| i32::try_from(n).unwrap_or_default());
    [(account(from), -amount), (account(to), amount)]
}

fn account_key(account: i32) -> Vec<u8> {
    id_row_key(RawValue::Int32(account))
}
