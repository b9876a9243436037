//! Write batches and their validation results.
//!
//! A batch holds changes to one or more collections. It becomes a single log entry, so every member
//! sees all of its changes or none.

use super::duplicate_key::DuplicateKey;
use super::evicted_keys::PreparedEvictions;
use super::unique::{self, PreparedChange};
use super::write_locks::TransactionId;
use super::{ApplyCost, CurrentRow, ProposedPosition};
use crate::collection_cache::rules_of;
use quire_bson::DocBuf;
use quire_bson::difference::ReplacedPaths;
use quire_documents::{
    Collection, CollectionId, Effect, Effects, IndexId, ReadView, RowLogging, SessionKey,
    StatementResult, Statements,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use std::sync::Arc;

/// A single-row write that has been evaluated but not yet sequenced.
#[derive(Clone, Debug)]
pub enum RowChange {
    Insert {
        doc: Arc<DocBuf>,
        partial: Vec<IndexId>,
    },
    /// A partial update, which the oplog reports as a diff.
    Update {
        row_key: Vec<u8>,
        seen: CurrentRow,
        doc: Arc<DocBuf>,
        partial: Vec<IndexId>,
        /// The paths that the oplog reports in full rather than as a diff, for operators such as
        /// `$set`.
        replaced_paths: Option<ReplacedPaths>,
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

/// How a failed change affects the other changes in its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchMode {
    /// A failed change does not affect the rest of the batch.
    Unordered,
    /// A failed change causes the later changes of the batch to be skipped.
    Ordered,
    /// A failed change causes the whole batch to be skipped.
    Atomic,
}

/// Changes to one collection, prepared as far as possible before taking the lock that orders
/// writes.
#[derive(Clone, Debug)]
pub struct PreparedWrites<'a> {
    pub(super) collection: &'a Collection,
    pub(super) changes: Vec<PreparedChange>,
    /// Number of trailing changes deferred to a later log entry for lack of space.
    pub(super) deferred: usize,
    pub(super) row_logging: RowLogging,
    pub(super) evictions: Option<Arc<PreparedEvictions>>,
}

/// Writes that are proposed together as one log entry.
#[derive(Debug)]
pub struct WriteBatch<'a, 'c> {
    /// The writes in application order. A collection may appear more than once.
    pub writes: &'a mut [PreparedWrites<'c>],
    pub mode: BatchMode,
    pub record: Option<StatementRecord>,
}

/// Session record logged with a batch of retryable writes, used to answer retries.
#[derive(Clone, Debug)]
pub struct StatementRecord {
    pub session: SessionKey,
    pub txn_number: i64,
    /// The epoch in which the session record was read. The epoch increases whenever proposed log
    /// entries are lost, such as on a leader change.
    pub epoch: u64,
    /// For each change, its statement id and the result to return on retry. A statement with
    /// several changes is recorded at its first change.
    pub statements: Vec<(i32, StatementResult)>,
}

/// The validation result for one change.
#[derive(Clone, Debug)]
pub enum ChangeVerdict {
    Accepted,
    /// The row changed after the writer read it.
    Stale,
    /// Unique index violation.
    Duplicate(DuplicateKey),
    /// The document cannot be indexed. The error is returned to the client.
    Unindexable(CommandError),
    /// The change was skipped because another change in the batch failed.
    Skipped,
    /// The log entry was full, so this change and all later ones were not examined. The caller must
    /// submit them again. The first change of a batch is never deferred.
    Deferred,
}

/// The reason a whole batch was rejected before validation.
#[derive(Debug)]
pub enum BatchRejection {
    /// The batch was planned against an outdated catalog, or against writes that will never commit.
    CatalogChanged,
    /// Blocked by a pending catalog change, the fsync lock or a large commit. Retry once the log's
    /// progress counter exceeds `generation`.
    CatalogBusy { generation: u64 },
    /// A transaction has locked one of the rows, or has written to the collection being altered.
    /// The caller must wait for it to end.
    Locked { by: TransactionId, collection: CollectionId },
    /// Writes are currently not possible.
    Error(CommandError),
}

/// The result of validating a batch.
#[derive(Debug)]
pub struct Admitted {
    pub verdicts: Vec<ChangeVerdict>,
    /// Log position of the proposed but unapplied writes that the validation results depend on.
    pub depends_on: ProposedPosition,
    /// The timestamps of the pending writes to the batch's rows and unique index values.
    pub observed: Vec<Timestamp>,
    pub entry: Option<PlannedEntry>,
    /// A capped collection is still over its limits and needs further trimming.
    pub leaves_surplus: bool,
    /// If not empty, all changes were skipped, because they would evict these documents from a capped
    /// collection. Call [`PreparedWrites::prepare_evictions`], and submit the batch again.
    pub unprepared_evictions: Vec<Arc<DocBuf>>,
}

/// A log entry that is ready to be proposed.
#[derive(Debug)]
pub struct PlannedEntry {
    pub epoch: u64,
    pub timestamp: Timestamp,
    pub effects: Effects,
    /// The earlier entries of a multi-entry transaction, with their timestamps. This entry commits
    /// them.
    pub parts: Vec<(Timestamp, Effects)>,
    /// For each capped collection, the row key up to which this log entry evicts rows.
    pub(super) evicted: Vec<(CollectionId, Vec<u8>)>,
    pub(crate) changes_catalog: bool,
    /// The cost of generating the index keys that this log entry adds and removes.
    pub(crate) key_cost: usize,
}

pub(super) struct Draft {
    pub(super) now_millis: i64,
    pub(super) verdicts: Vec<ChangeVerdict>,
    pub(super) observed: Vec<Timestamp>,
    pub(super) effects: Vec<Effect>,
    pub(super) evicted: Vec<(CollectionId, Vec<u8>)>,
    pub(super) leaves_surplus: bool,
    pub(super) unprepared_evictions: Vec<Arc<DocBuf>>,
    pub(super) key_cost: usize,
}

impl<'a> PreparedWrites<'a> {
    /// Prepares row changes for validation. The read view must include all writes up to the
    /// timestamp `read_at`. Changes beyond `cost_target` are deferred.
    pub fn new(
        read: &ReadView,
        read_at: Timestamp,
        collection: &'a Collection,
        changes: Vec<RowChange>,
        row_logging: RowLogging,
        cost_target: ApplyCost,
    ) -> Result<PreparedWrites<'a>> {
        let rules = rules_of(collection)?;
        let count = changes.len();
        let mut changes = unique::prepare(collection, &rules, changes, row_logging, cost_target)?;
        read.prefetch(|| changes.iter().for_each(|change| change.read_inputs(read, collection)));
        if read.prefetcher().is_some() {
            for change in &mut changes {
                change.confirm_seen_row(read, read_at, collection)?;
            }
        }
        unique::check_keys_absent(read, read_at, collection, &mut changes)?;
        let deferred = count - changes.len();
        Ok(PreparedWrites { collection, changes, deferred, row_logging, evictions: None })
    }

    /// Generates the index keys of [`Admitted::unprepared_evictions`]. Call it without the sequencer's lock.
    pub fn prepare_evictions(&mut self, documents: Vec<Arc<DocBuf>>) -> Result<()> {
        let evictions = Arc::make_mut(self.evictions.get_or_insert_default());
        evictions.prepare(self.collection, documents)
    }

    pub fn collection(&self) -> &'a Collection {
        self.collection
    }

    pub(crate) fn apply_cost(&self) -> ApplyCost {
        let evicted_key_cost = self.evictions.as_deref().map_or(0, PreparedEvictions::key_cost);
        let changes = self.changes.iter().map(PreparedChange::apply_cost).sum();
        ApplyCost::ENTRY + changes + ApplyCost::of_keys(evicted_key_cost)
    }
}

impl PlannedEntry {
    /// Sets the cost of the index keys, and logs the entry's [`Effects::computation_cost`] for the other members.
    pub(super) fn with_key_cost(mut self, key_cost: usize) -> PlannedEntry {
        const LOGGED_COST_MIN: usize = 4 << 10;

        self.key_cost = key_cost;

        // The parts of a transaction are only staged until this entry commits them.
        let patched_by_parts: usize = self.parts.iter().map(|(_, part)| part.omitted_bytes()).sum();
        let computation_cost = key_cost + self.effects.omitted_bytes() + patched_by_parts;
        if computation_cost >= LOGGED_COST_MIN {
            self.effects.computation_cost = computation_cost;
        }
        self
    }

    /// Returns the cost of the entry and its parts.
    pub(crate) fn apply_cost(&self) -> ApplyCost {
        let parts = self.parts.iter().map(|(_, part)| ApplyCost::of_entry(&part.effects)).sum();
        ApplyCost::of_entry(&self.effects.effects) + parts + ApplyCost::of_keys(self.key_cost)
    }
}

impl WriteBatch<'_, '_> {
    pub fn is_self_contained(&self) -> bool {
        self.writes.iter().all(|writes| writes.row_logging == RowLogging::SelfContained)
    }

    /// Returns true if validation needs a snapshot, because it counts the rows of a capped
    /// collection. Other batches use the cheaper live state.
    pub fn needs_snapshot(&self) -> bool {
        let grows =
            |writes: &PreparedWrites<'_>| writes.changes.iter().any(PreparedChange::puts_row);
        self.writes.iter().any(|one| one.collection.capped().is_some() && grows(one))
    }
}

impl StatementRecord {
    /// Rejects the batch if its session record may be stale, as after a leader change.
    pub(super) fn check(&self, epoch: u64) -> Result<(), BatchRejection> {
        if self.epoch == epoch {
            return Ok(());
        }
        Err(BatchRejection::Error(CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "operation was interrupted because pending writes were lost or a new primary was \
             elected",
        )))
    }

    /// Builds the log operation that adds the accepted retryable statements to the session's
    /// record.
    pub(super) fn into_effect(self, verdicts: &[ChangeVerdict], revision: Timestamp) -> Effect {
        let StatementRecord { session, txn_number, statements: all, .. } = self;
        let mut statements = Vec::new();
        for ((id, result), verdict) in all.into_iter().zip(verdicts) {
            if matches!(verdict, ChangeVerdict::Accepted) {
                Statements::push(&mut statements, id, result);
            }
        }
        Effect::RecordStatements { session, txn_number, revision, statements }
    }
}

impl Draft {
    pub(super) fn new(changes: usize, now_millis: i64) -> Draft {
        let effects = Vec::with_capacity(changes.saturating_add(1));
        let verdicts = Vec::with_capacity(changes);
        Draft {
            now_millis,
            verdicts,
            observed: Vec::new(),
            effects,
            evicted: Vec::new(),
            leaves_surplus: false,
            unprepared_evictions: Vec::new(),
            key_cost: 0,
        }
    }

    /// Aborts the batch after its most recent change failed. All other changes are marked as
    /// skipped.
    pub(super) fn abort(&mut self, changes: usize) {
        let others = self.verdicts.iter_mut().rev().skip(1);
        others.for_each(|verdict| *verdict = ChangeVerdict::Skipped);
        self.verdicts.resize(changes, ChangeVerdict::Skipped);
        self.effects.clear();
        self.evicted.clear();
    }
}

impl From<CommandError> for BatchRejection {
    fn from(error: CommandError) -> BatchRejection {
        BatchRejection::Error(error)
    }
}
