//! The leader's write path in the simulation, built on the server's concurrency control code.
//!
//! As in the server, a statement's writes are first computed from the applied data and the pending
//! writes. A later step checks them for conflicts with other statements and appends them to the
//! log.

mod transfers;

pub use transfers::TransferStep;

use crate::checks::OperationId;
use crate::lists::{
    Statement, WorkloadCollections, list_key, list_with, next_index_step, note_key, note_of,
    session_number, set_up,
};
use crate::planted::Planted;
use quire_bson::{DocBuf, RawDoc};
use quire_consensus::{Member, Membership, ProposalLost, Ticket};
use quire_documents::{Collection, Documents, Effect, RowLogging};
use quire_errors::{Code, CommandError};
use quire_execution::concurrency::{
    ApplyCost, BatchMode, ConcurrencyControl, EntrySizes, IdLocation, Lookup, PlannedEntry,
    PreparedWrites, Progress, WriteBatch,
};
use quire_execution::{BatchRejection, CurrentRow, ProposedPosition, RowChange, StatementRecord};
use quire_log::{StateMachine, Timestamp};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use transfers::OpenTransfer;

pub struct Primary {
    documents: Arc<Documents>,
    control: ConcurrencyControl,
    /// A counter that is incremented whenever proposed log entries are lost.
    epoch: u64,
    /// Each session's last proposed write, until its outcome is known.
    in_flight: BTreeMap<u32, ProposedPosition>,
    open: BTreeMap<u32, OpenTransfer>,
    planted: Option<Planted>,
    sizes: EntrySizes,
}

/// Returns how a session's changes are logged. The threshold of zero tests diff-only logging with
/// small documents.
fn row_logging(session: u32) -> RowLogging {
    match session % 3 {
        0 => RowLogging::DiffOnlyFrom(0),
        1 => RowLogging::REPLICATED,
        _ => RowLogging::SelfContained,
    }
}

/// A statement whose writes have been computed but not yet checked for conflicts and proposed.
pub struct EvaluatedStatement {
    session: u32,
    into: WorkloadCollections,
    list: RowChange,
    notes: Vec<RowChange>,
    record: StatementRecord,
}

/// Why a statement could not be proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delay {
    /// A concurrent write changed a row, so the statement must be evaluated again.
    Conflict,
    Busy,
}

pub enum Evaluation {
    Write(Box<EvaluatedStatement>),
    /// The statement is a retry, and an earlier attempt has already taken effect.
    Done,
    /// The statement must wait for other work to finish.
    Wait,
}

impl Primary {
    /// Creates the simulated leader's write path. With `split_transactions`, each document that a
    /// transaction writes gets its own log entry.
    pub fn new(
        documents: Arc<Documents>,
        planted: Option<Planted>,
        split_transactions: bool,
    ) -> Primary {
        let mut control = ConcurrencyControl::new(progress(&documents, 0));
        // The injected `SplitTransaction` bug needs each transaction in one entry, which it then
        // splits itself.
        let sizes = match split_transactions && planted != Some(Planted::SplitTransaction) {
            true => EntrySizes { unsplit_bytes_max: 0, part_bytes: 0 },
            false => EntrySizes::default(),
        };
        control.set_entry_sizes(sizes);
        let (in_flight, open) = (BTreeMap::new(), BTreeMap::new());
        Primary { documents, control, epoch: 0, in_flight, open, planted, sizes }
    }

    pub fn note_loss(&mut self) {
        self.epoch += 1;
    }

    fn catch_up(&mut self) {
        let reports_epoch = self.planted != Some(Planted::KeepLost);
        let progress = progress(&self.documents, if reports_epoch { self.epoch } else { 0 });
        self.control.catch_up(progress);
        let (epoch, applied) = (self.epoch, progress.applied);
        self.in_flight.retain(|_, last| last.epoch == epoch && last.revision > applied);
    }

    /// Discards all pending writes, to inject a bug.
    fn discard_pending(&mut self) {
        let last = self.control.last_proposed().revision;
        self.control = ConcurrencyControl::new(self.control.progress());
        self.control.set_entry_sizes(self.sizes);
        self.control.advance_past(last);
    }

    /// Computes the writes of a client operation, which appends its id to the list document under
    /// `key`.
    pub fn evaluate(&mut self, id: OperationId, key: i32) -> Evaluation {
        self.catch_up();
        let OperationId(session, number) = id;
        let Some(into) = WorkloadCollections::find(&self.documents.catalog()) else {
            return Evaluation::Wait;
        };
        if self.in_flight.contains_key(&session) {
            return Evaluation::Wait;
        }
        if self.planted == Some(Planted::PlanWithoutPending) {
            self.discard_pending();
        }
        let statement = Statement::of(id);
        // If the read fails, the statement is retried later.
        let Ok(is_recorded) = statement.is_recorded(&self.documents.view()) else {
            return Evaluation::Wait;
        };
        if is_recorded && self.planted != Some(Planted::RepeatStatements) {
            return Evaluation::Done;
        }
        let before = OperationId(session, number.saturating_sub(1));
        let list = |before: Option<RawDoc<'_>>| Some(list_with(before, key, id));
        let list = self.change(&into.lists, &list_key(key), list);
        let note = self.change(&into.notes, &note_key(id), |_| Some(note_of(id)));
        // The previous operation's marker document may have been lost in a forced reconfiguration.
        let old = self.change(&into.notes, &note_key(before), |_| None);
        let (Ok(Some(list)), Ok(note), Ok(old)) = (list, note, old) else {
            return Evaluation::Wait;
        };
        let notes = note.into_iter().chain(old).collect();
        let record = statement.record(self.control.progress().epoch);
        Evaluation::Write(Box::new(EvaluatedStatement { session, into, list, notes, record }))
    }

    fn change(
        &self,
        collection: &Collection,
        id_key: &[u8],
        edit: impl FnOnce(Option<RawDoc<'_>>) -> Option<DocBuf>,
    ) -> Result<Option<RowChange>, CommandError> {
        let index = collection.stored_id_index();
        let located = match index.and_then(|index| self.control.pending_id(index.id, id_key)) {
            Some(pending) => pending,
            None => IdLocation::applied(&self.documents.live(), collection, id_key)?,
        };
        let row = match &located.row_key {
            Some(row_key) => self.look_up(collection, row_key)?.row,
            None => None,
        };
        Ok(edited(located.row_key.zip(row), edit))
    }

    fn look_up(&self, collection: &Collection, row_key: &[u8]) -> Result<Lookup, CommandError> {
        if let Some(pending) = self.control.pending_row(collection.id, row_key) {
            return Ok(pending);
        }
        let as_of = self.control.progress().applied;
        Lookup::applied(&self.documents.live(), as_of, collection.id, row_key)
    }

    /// Checks an evaluated statement for conflicts and proposes its log entry.
    pub fn execute(
        &mut self,
        member: &mut Member,
        seconds: u32,
        evaluated: EvaluatedStatement,
    ) -> Result<Ticket, Delay> {
        self.catch_up();
        self.abort_expired(seconds);
        if self.planted == Some(Planted::PlanWithoutPending) {
            self.discard_pending();
        }
        let EvaluatedStatement { session, into, mut list, notes, record } = evaluated;
        if self.planted == Some(Planted::WriteOverOthers)
            && let RowChange::Update { row_key, seen, .. } = &mut list
        {
            *seen = self.look_up(&into.lists, row_key)?.row.ok_or(Delay::Conflict)?;
        }
        let (live, as_of) = (self.documents.live(), self.control.progress().applied);
        let prepare = |collection, changes| {
            PreparedWrites::new(
                &live,
                as_of,
                collection,
                changes,
                row_logging(session),
                ApplyCost::UNLIMITED,
            )
        };
        let mut writes = [prepare(&into.lists, vec![list])?, prepare(&into.notes, notes)?];
        let batch =
            WriteBatch { writes: &mut writes, mode: BatchMode::Atomic, record: Some(record) };
        let admitted = self.control.admit(&live, batch, millis(seconds))?;
        let entry = admitted.entry.ok_or(Delay::Conflict)?;
        let ticket = match self.planted {
            Some(Planted::SplitBatch) => self.propose_in_two(member, entry, &into.notes),
            _ => self.propose(member, &entry),
        };
        let in_flight = ProposedPosition { epoch: self.epoch, ..self.control.last_proposed() };
        self.in_flight.insert(session, in_flight);
        Ok(ticket)
    }

    fn propose(&mut self, member: &mut Member, entry: &PlannedEntry) -> Ticket {
        // Safe before submitting: Raft reports a rejected proposal before accepting the next one.
        self.control.note_proposed(entry);
        for (time, part) in &entry.parts {
            drop(member.submit(*time, part.encode()));
        }
        member.submit(entry.timestamp, entry.effects.encode())
    }

    fn propose_in_two(
        &mut self,
        member: &mut Member,
        mut entry: PlannedEntry,
        second: &Collection,
    ) -> Ticket {
        let effects = &mut entry.effects.effects;
        let is_second = |effect: &Effect| effect.collection() == Some(second.id);
        let rest = effects.split_off(effects.iter().position(is_second).unwrap_or_default());
        let timestamp = Timestamp(entry.timestamp.0.saturating_sub(1));
        drop(member.submit(timestamp, entry.effects.encode()));
        entry.effects.effects = rest;
        self.propose(member, &entry)
    }

    /// Creates the workload collections unless they exist or are pending.
    pub fn set_up(&mut self, member: &mut Member, seconds: u32) -> Option<Ticket> {
        self.catch_up();
        self.control.check_not_busy().ok()?;
        let catalog = self.documents.catalog();
        let effects = WorkloadCollections::find(&catalog).is_none().then(|| set_up(&catalog))?;
        Some(self.append(member, seconds, effects))
    }

    /// Proposes the next step of a cycle that creates, builds and drops an index.
    pub fn change_indexes(&mut self, member: &mut Member, seconds: u32) -> Option<Ticket> {
        self.catch_up();
        self.control.check_not_busy().ok()?;
        let effects = next_index_step(&self.documents, &self.control);
        self.control.check_collections_unlocked(&effects).ok()?;
        (!effects.is_empty()).then(|| self.append(member, seconds, effects))
    }

    /// Proposes removing the session records that the predicate selects, and returns their number.
    /// A session that writes concurrently keeps its record, because the removal applies only to the
    /// version that was read.
    pub fn expire_sessions(
        &mut self,
        member: &mut Member,
        seconds: u32,
        can_expire: impl Fn(u32) -> bool,
    ) -> u64 {
        self.catch_up();
        let mut effects = Vec::new();
        let view = self.documents.view();
        let scanned = view.scan_sessions(None, usize::MAX, &mut |session, header| {
            if can_expire(session_number(&session)) {
                effects.push(Effect::RemoveSession { session, revision: header.revision });
            }
            ControlFlow::Continue(())
        });
        let count = effects.len() as u64;
        if scanned.is_err() || count == 0 {
            return 0;
        }
        drop(self.append(member, seconds, effects));
        count
    }

    fn append(&mut self, member: &mut Member, seconds: u32, effects: Vec<Effect>) -> Ticket {
        let entry = self.control.plan(&self.documents.catalog(), effects, millis(seconds));
        self.propose(member, &entry)
    }

    /// Proposes a membership change. It takes its timestamp from the same sequence as writes.
    pub fn propose_membership(
        &mut self,
        member: &mut Member,
        seconds: u32,
        next: &Membership,
    ) -> Result<Ticket, ProposalLost> {
        self.catch_up();
        let timestamp = self.control.next_timestamp(millis(seconds));
        let ticket = member.propose_membership(timestamp, next)?;
        self.control.note_membership(timestamp);
        Ok(ticket)
    }
}

fn edited(
    row: Option<(Vec<u8>, CurrentRow)>,
    edit: impl FnOnce(Option<RawDoc<'_>>) -> Option<DocBuf>,
) -> Option<RowChange> {
    let doc = edit(row.as_ref().map(|(_, row)| row.doc.as_raw())).map(Arc::new);
    let partial = Vec::new();
    match (row, doc) {
        (None, None) => None,
        (None, Some(doc)) => Some(RowChange::Insert { doc, partial }),
        (Some((row_key, seen)), None) => Some(RowChange::Delete { row_key, seen }),
        (Some((row_key, seen)), Some(doc)) => {
            Some(RowChange::Update { row_key, seen, doc, partial, replaced_paths: None })
        }
    }
}

impl From<CommandError> for Delay {
    fn from(error: CommandError) -> Delay {
        match error.code() {
            Code::WriteConflict => Delay::Conflict,
            _ => Delay::Busy,
        }
    }
}

impl From<BatchRejection> for Delay {
    fn from(rejection: BatchRejection) -> Delay {
        match rejection {
            BatchRejection::Error(error) => Delay::from(error),
            _ => Delay::Busy,
        }
    }
}

fn progress(documents: &Documents, epoch: u64) -> Progress {
    Progress { generation: 0, epoch, applied: documents.applied().timestamp }
}

fn millis(seconds: u32) -> i64 {
    i64::from(seconds) * 1000
}
