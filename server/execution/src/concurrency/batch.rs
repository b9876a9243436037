//! What writers ask for, and what they are answered.
//!
//! Owns the form of a batch: changes of one or several collections that go into the log as one entry, so
//! that all members see all of them or none.

use super::claims::TransactionId;
use super::unique::{self, PreparedChange};
use super::{CurrentRow, ProposedPosition};
use crate::known::rules_of;
use quire_bson::DocBuf;
use quire_bson::difference::WholeValues;
use quire_documents::{
    Collection, CollectionId, Effect, Effects, IndexId, LeftOutFrom, ReadView, SessionKey,
    StatementResult, Statements,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use std::sync::Arc;

/// A write of one row, evaluated but not yet in order.
#[derive(Clone, Debug)]
pub enum RowChange {
    Insert {
        doc: Arc<DocBuf>,
        partial: Vec<IndexId>,
    },
    /// The document was changed in places, and the log is to tell which.
    Update {
        row_key: Vec<u8>,
        seen: CurrentRow,
        doc: Arc<DocBuf>,
        partial: Vec<IndexId>,
        /// The values that the log tells as a whole, where operators made the change.
        whole: Option<WholeValues>,
    },
    Replace {
        row_key: Vec<u8>,
        seen: CurrentRow,
        doc: Arc<DocBuf>,
        partial: Vec<IndexId>,
    },
    Delete {
        row_key: Vec<u8>,
        seen: CurrentRow,
    },
}

/// What a change that does not hold means for the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchMode {
    /// Nothing.
    Unordered,
    /// Those behind it are skipped.
    Ordered,
    /// All are.
    Atomic,
}

/// Changes of one collection, with all that can be found out before anybody has to wait for it.
#[derive(Debug)]
pub struct PreparedWrites<'a> {
    pub(super) collection: &'a Collection,
    pub(super) changes: Vec<PreparedChange>,
    /// How many changes follow that do not fit into the same entry.
    pub(super) deferred: usize,
}

/// What goes into the log together.
#[derive(Debug)]
pub struct WriteBatch<'a, 'c> {
    /// In this order. A collection may come more than once.
    pub writes: &'a mut [PreparedWrites<'c>],
    pub mode: BatchMode,
    pub record: Option<StatementRecord>,
}

/// What the log notes of a batch for its session, so that a retry can be answered.
#[derive(Debug)]
pub struct StatementRecord {
    pub session: SessionKey,
    pub number: i64,
    /// The epoch in which the session's record was read.
    pub epoch: u64,
    /// The statement that each change carries out, and what its retry is told. One that takes several
    /// changes stands at the first.
    pub statements: Vec<(i32, StatementResult)>,
}

/// What became of one change.
#[derive(Clone, Debug)]
pub enum ChangeVerdict {
    Accepted,
    /// The row is not the one the writer saw.
    Stale,
    /// A value that must be unique is taken; the error is the client's.
    Duplicate(CommandError),
    /// The document cannot be indexed; the error is the client's.
    Unindexable(CommandError),
    /// Another change of the batch failed.
    Skipped,
    /// The entry was full, so this change and all later ones were not examined. The caller must submit
    /// them again. The first change of a batch is never deferred.
    Deferred,
}

/// Why a batch could not be looked at.
#[derive(Debug)]
pub enum BatchRefusal {
    /// The plan was made under another catalogue, or over writes that were lost since.
    CatalogChanged,
    /// A change of the catalogue is in the log but not applied, or all writes are held, or a large commit is
    /// being planned, or is not through yet and this is another; wait past this generation.
    CatalogBusy { generation: u64 },
    /// A transaction has written one of the rows, or something in the collection that is to be altered:
    /// wait for its end.
    Claimed { by: TransactionId, collection: CollectionId },
    /// Nothing can be written now.
    Error(CommandError),
}

/// A batch that was looked at.
#[derive(Debug)]
pub struct Admitted {
    /// One for each change.
    pub verdicts: Vec<ChangeVerdict>,
    /// The pending writes that the verdicts rest on.
    pub rests_on: ProposedPosition,
    /// `None` when nothing holds.
    pub entry: Option<PlannedEntry>,
    /// A capped collection stays above its bounds: somebody has to go on.
    pub leaves_surplus: bool,
}

/// An entry for the log.
#[derive(Debug)]
pub struct PlannedEntry {
    pub epoch: u64,
    pub timestamp: Timestamp,
    pub effects: Effects,
    /// Those that come right before it, with their times, and take effect with it: of a transaction that is too
    /// large for one entry.
    pub parts: Vec<(Timestamp, Effects)>,
    /// Keys up to which capped collections have no rows once this has its place.
    pub(super) evicted: Vec<(CollectionId, Vec<u8>)>,
    pub(super) changes_catalog: bool,
    /// The cost of the index entries that it adds and removes.
    pub(crate) key_cost: usize,
}

/// A batch that is being looked at.
pub(super) struct Draft {
    pub(super) now_millis: i64,
    pub(super) verdicts: Vec<ChangeVerdict>,
    pub(super) effects: Vec<Effect>,
    pub(super) evicted: Vec<(CollectionId, Vec<u8>)>,
    pub(super) leaves_surplus: bool,
    pub(super) key_cost: usize,
}

impl<'a> PreparedWrites<'a> {
    /// Prepares changes over a state in which everything up to `read_at` is applied.
    pub fn new(
        read: &ReadView,
        read_at: Timestamp,
        collection: &'a Collection,
        changes: Vec<RowChange>,
        left_out_from: LeftOutFrom,
    ) -> Result<PreparedWrites<'a>> {
        let rules = rules_of(collection)?;
        let count = changes.len();
        let mut changes = unique::prepare(collection, &rules, changes, left_out_from)?;
        unique::look_for_rows(read, read_at, collection, &mut changes)?;
        Ok(PreparedWrites { collection, deferred: count - changes.len(), changes })
    }

    pub fn collection(&self) -> &'a Collection {
        self.collection
    }
}

impl WriteBatch<'_, '_> {
    /// Whether it has to be checked against a snapshot, because rows of a capped collection are counted.
    /// All else is looked up in the live state, which costs less.
    pub fn needs_snapshot(&self) -> bool {
        let grows =
            |writes: &PreparedWrites<'_>| writes.changes.iter().any(PreparedChange::puts_row);
        self.writes.iter().any(|one| one.collection.capped().is_some() && grows(one))
    }
}

impl StatementRecord {
    /// Refuses what was decided from a record that may have grown elsewhere since.
    pub(super) fn check(&self, epoch: u64) -> Result<(), BatchRefusal> {
        if self.epoch == epoch {
            return Ok(());
        }
        Err(BatchRefusal::Error(CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "writes were lost or another primary was elected while this one was on its way",
        )))
    }

    /// The effect that records what was accepted.
    pub(super) fn into_effect(self, verdicts: &[ChangeVerdict], revision: Timestamp) -> Effect {
        let StatementRecord { session, number, statements: all, .. } = self;
        let mut statements = Vec::new();
        for ((id, result), verdict) in all.into_iter().zip(verdicts) {
            if matches!(verdict, ChangeVerdict::Accepted) {
                Statements::push(&mut statements, id, result);
            }
        }
        Effect::RecordStatements { session, number, revision, statements }
    }
}

impl Draft {
    pub(super) fn new(changes: usize, now_millis: i64) -> Draft {
        // Behind them comes what is recorded of a numbered command.
        let effects = Vec::with_capacity(changes.saturating_add(1));
        let verdicts = Vec::with_capacity(changes);
        Draft {
            now_millis,
            verdicts,
            effects,
            evicted: Vec::new(),
            leaves_surplus: false,
            key_cost: 0,
        }
    }

    /// The last verdict is why none of so many changes is carried out.
    pub(super) fn give_up(&mut self, changes: usize) {
        let others = self.verdicts.iter_mut().rev().skip(1);
        others.for_each(|verdict| *verdict = ChangeVerdict::Skipped);
        self.verdicts.resize(changes, ChangeVerdict::Skipped);
        self.effects.clear();
        self.evicted.clear();
    }
}

impl From<CommandError> for BatchRefusal {
    fn from(error: CommandError) -> BatchRefusal {
        BatchRefusal::Error(error)
    }
}
