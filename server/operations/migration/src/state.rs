//! The replicated records of a migration, stored in `config.system.migration`.
//!
//! | Record | Written by | Written when |
//! |---|---|---|
//! | [`MigrationState`] | commands and the job | rarely, by compare-and-swap; restarts the job |
//! | [`MigrationProgress`] | the job | atomically with each batch of migrated documents |
//! | the write block | [`MigrationState::commit`] | atomically with each change of state |
//!
//! The names of fields and phases are a stored format: renaming one makes existing records
//! unreadable.

#[cfg(test)]
mod tests;

use crate::error::transient;
use crate::filter::NamespaceFilter;
use crate::local_primary::{LocalPrimary, RowChanges, namespace};
use quire_bson::{
    Binary, BinarySubtype, Bson, DocBuf, DocBuilder, Document, ObjectId, RawDoc, RawValue,
    Timestamp,
};
use quire_documents::{CollectionId, Namespace};
use quire_errors::{CommandError, Result};
use quire_groups::shared_settings::{DATABASE, MIGRATION, SharedSetting};
use quire_security::secrets::SealedSecret;
use quire_server_state::Server;
use quire_server_state::write_block::MIGRATION_BLOCK;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};

/// How often an idle job stores its progress, to show that it is still running.
pub(crate) const HEARTBEAT_MILLIS: i64 = 1000;

/// The `--recopy` argument that restarts the whole copy.
pub(crate) const RECOPY_ALL: &str = "*";

/// The stage that a migration has reached. The [`crate::job`] module describes the transitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Phase {
    /// Quire copies MongoDB's data and applies its ongoing changes.
    #[default]
    Following,
    /// Quire blocks writes on MongoDB and applies the remaining changes.
    CuttingOver,
    /// The cut-over failed, and Quire is re-enabling writes on MongoDB.
    Aborting,
    /// The cut-over succeeded: Quire accepts writes and is the system of record.
    Switched,
    /// The operator asked to return to MongoDB. Quire accepts writes while MongoDB catches up.
    CatchingUp,
    /// Quire rejects writes and sends its remaining changes to MongoDB.
    Returning,
    /// MongoDB has all of Quire's changes, and Quire is re-enabling writes on MongoDB.
    Unblocking,
    /// MongoDB accepts writes again, and Quire rejects them.
    Returned,
    /// Quire is deleting the migration's records.
    Finishing,
}

impl Phase {
    fn quire_accepts_writes(self) -> bool {
        matches!(self, Phase::Switched | Phase::CatchingUp | Phase::Finishing)
    }
}

/// The options of `quired migrate cutover`.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct CutoverOptions {
    /// Whether to take MongoDB's fsync lock, which stops even the writes of privileged users.
    pub lock: bool,
    /// Whether to proceed although a connected user can bypass MongoDB's write block.
    pub force: bool,
    /// Whether to replicate Quire's writes to MongoDB afterwards, so the cut-over can be undone.
    pub keeps_way_back: bool,
}

/// A migration's configuration, its phase, and the operator's outstanding requests.
///
/// Committing a new state cancels the running job and starts the job for the new state.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct MigrationState {
    /// A unique id, which distinguishes this migration from others of the same source.
    pub(crate) id: ObjectId,
    /// A counter that every commit of the state increments, for compare-and-swap.
    pub(crate) version: i64,
    /// MongoDB's connection string, encrypted.
    pub(crate) sealed_uri: SealedSecret,
    /// MongoDB's host names without credentials, for status reports.
    pub(crate) source_hosts: String,
    /// Whether the source is a standalone server, which has no oplog and is copied only once.
    pub(crate) is_one_time_copy: bool,
    pub(crate) filter: NamespaceFilter,
    /// The users and roles that existed in Quire before the migration, such as `user admin.root`.
    /// They are not replicated in either direction.
    pub(crate) own_principals: BTreeSet<String>,
    pub(crate) phase: Phase,
    /// Whether the job has confirmed, with Quire's writes blocked, that none of the collections to
    /// migrate already exists in Quire.
    pub(crate) is_started: bool,
    /// The message of the error that stopped the migration. `quired migrate resume` clears it.
    pub(crate) stopped: Option<String>,
    /// The namespaces that the operator asked to copy again.
    pub(crate) recopy: Vec<String>,
    /// The sample queries for the requested verification, or `None` if none is requested.
    pub(crate) verifying: Option<Vec<Document>>,
    /// The report of the last verification.
    pub(crate) verification: Option<Document>,
    pub(crate) cutover: CutoverOptions,
    /// The wall clock time at which an unfinished cut-over, in either direction, is aborted.
    /// While catching up, it only limits the retries after an error.
    pub(crate) cutover_deadline_millis: i64,
    /// The reason why the last cut-over was aborted.
    pub(crate) cutover_error: Option<String>,
    /// How long the last cut-over kept applications from writing.
    pub(crate) pause_millis: Option<i64>,
    /// Whether the operator has allowed MongoDB's fsync lock to be released after the cut-over.
    pub(crate) may_unlock: bool,
    /// The position of Quire's log at the cut-over, where reverse replication starts.
    pub(crate) switched_at: LogPosition,
}

impl MigrationState {
    const RECORD: SharedSetting<'static> = SharedSetting { collection: MIGRATION, id: "state" };

    /// Reads the stored state. Returns `None` if there is no migration.
    pub(crate) fn read(server: &Server) -> Result<Option<MigrationState>> {
        Self::RECORD.read_with(server.groups(), decode)?.transpose()
    }

    /// Reads only the version of the stored state, which is cheap enough for polling.
    pub(crate) fn stored_version(server: &Server) -> Result<Option<i64>> {
        Ok(Self::RECORD.read_with(server.groups(), version_of)?.flatten())
    }

    /// Stores the state, and atomically blocks or unblocks Quire's clients as its phase requires.
    ///
    /// This is a compare-and-swap: it fails with a transient error if the stored state has changed
    /// since this one was read.
    pub(crate) async fn commit(self, local: &LocalPrimary) -> Result<()> {
        local.commit(self.into_writes(local)?).await
    }

    /// Stores the state like [`Self::commit`], and the progress record in the same log entry.
    pub(crate) async fn commit_with_progress(
        self,
        local: &LocalPrimary,
        progress: &MigrationProgress,
    ) -> Result<()> {
        let mut writes = vec![progress.to_write(local)?];
        writes.extend(self.into_writes(local)?);
        local.commit(writes).await
    }

    fn into_writes(mut self, local: &LocalPrimary) -> Result<Vec<RowChanges>> {
        let expected_version = self.version;
        self.version += 1;
        let fields = encode(&self)?;
        let state = record_write(local, Self::RECORD.id, Some(fields), Some(expected_version))?;

        // Quire rejects its clients' writes for as long as the write block record exists.
        let block_fields = (!self.phase.quire_accepts_writes()).then(|| Document::new().into());
        let block = record_write(local, MIGRATION_BLOCK.id, block_fields, None)?;

        Ok(vec![state, block])
    }
}

/// A position in Quire's Raft log, up to which changes have been replicated to MongoDB.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPosition {
    /// The index of the last log entry that is completely replicated.
    pub(crate) index: u64,
    /// The Raft term of the entry at `index`, to detect that the log was replaced.
    pub(crate) term: u64,
    /// How many catalog changes of the next log entry or transaction are already replicated.
    pub(crate) step: usize,
}

/// The checkpoint from which a restarted job continues, and the counters for status reports.
///
/// It is committed atomically with the migrated documents, so the two always agree.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct MigrationProgress {
    /// The oplog timestamp at which the copied data equals MongoDB's. A standalone source has none.
    pub(crate) position: Option<Timestamp>,
    /// Whether MongoDB's collections have been listed and created in Quire.
    pub(crate) is_listed: bool,
    /// Whether the initial copy has finished. It stays true while single collections are recopied.
    pub(crate) has_completed_copy: bool,
    /// The namespaces that must be dropped in Quire and copied from MongoDB again.
    pub(crate) stale: BTreeSet<String>,
    /// The queue of collections whose documents are not completely copied, in copy order.
    pending: VecDeque<CollectionIdRange>,
    /// The `_id` of the last document copied from the first collection in the queue, encoded as the
    /// BSON document `{_id}`.
    copied_through: Option<Binary>,
    /// Whether reverse replication has created the document in MongoDB that stores its position.
    pub(crate) has_remote_position: bool,
    /// The value of [`MigrationState::version`] when replication last caught up. The status reports
    /// `caughtUp` only if this is still the current version.
    pub(crate) caught_up_version: i64,
    pub(crate) copied_bytes: i64,
    /// The size of the data to copy, as estimated when the migration started.
    pub(crate) total_bytes: i64,
    /// The number of changes processed so far, in both directions. The cut-over relies on it to
    /// detect writes that bypassed the write block.
    pub(crate) changes: i64,
    /// The replication lag at the time when this record was stored.
    pub(crate) lag_millis: i64,
    pub(crate) started_millis: i64,
    pub(crate) updated_millis: i64,
    /// The message of the transient error after which the job is being retried.
    pub(crate) retrying: Option<String>,
}

impl MigrationProgress {
    const RECORD: SharedSetting<'static> = SharedSetting { collection: MIGRATION, id: "progress" };

    /// Returns the progress of a migration that starts now and has copied nothing.
    pub(crate) fn new(total_bytes: i64, now_millis: i64) -> MigrationProgress {
        MigrationProgress {
            total_bytes,
            started_millis: now_millis,
            updated_millis: now_millis,
            ..MigrationProgress::default()
        }
    }

    /// Reads the stored progress. Fails with a transient error if there is no migration.
    pub(crate) fn read(server: &Server) -> Result<MigrationProgress> {
        Self::RECORD.read_with(server.groups(), decode)?.ok_or_else(records_removed)?
    }

    /// Returns the write that stores this record, for the caller to commit with other writes.
    pub(crate) fn to_write(&self, local: &LocalPrimary) -> Result<RowChanges> {
        record_write(local, Self::RECORD.id, Some(encode(self)?), None)
    }

    /// Stores this record in a log entry of its own.
    pub(crate) async fn commit(&self, local: &LocalPrimary) -> Result<()> {
        local.commit(vec![self.to_write(local)?]).await
    }

    /// Returns whether the record is old enough to be stored again even if nothing has changed.
    pub(crate) fn is_heartbeat_due(&self, now_millis: i64) -> bool {
        (now_millis - self.updated_millis).abs() >= HEARTBEAT_MILLIS
    }

    /// Returns whether every collection of the migration is completely copied.
    pub(crate) fn is_copied(&self) -> bool {
        self.is_listed && self.stale.is_empty() && self.pending.is_empty()
    }

    /// Returns whether the namespace is waiting to be created or recreated from MongoDB's catalog.
    pub(crate) fn is_stale(&self, namespace: &Namespace) -> bool {
        !self.is_listed || (!self.stale.is_empty() && self.stale.contains(&namespace.to_string()))
    }

    /// Returns whether the collection is waiting to be copied, or is only partly copied.
    pub(crate) fn is_pending(&self, CollectionId(id): CollectionId) -> bool {
        self.pending.iter().any(|ids| (ids.start..ids.end).contains(&id))
    }

    /// Returns the collection at the front of the copy queue, which is the one being copied.
    pub(crate) fn first_pending(&self) -> Option<CollectionId> {
        self.pending.front().map(|ids| CollectionId(ids.start))
    }

    /// Appends a collection to the copy queue.
    pub(crate) fn push_pending(&mut self, CollectionId(id): CollectionId) {
        match self.pending.back_mut() {
            Some(last) if last.end == id => last.end += 1,
            _ => self.pending.push_back(CollectionIdRange { start: id, end: id + 1 }),
        }
    }

    /// Removes the first collection from the copy queue, and forgets how far it was copied.
    pub(crate) fn pop_pending(&mut self) {
        self.copied_through = None;

        let Some(first) = self.pending.front_mut() else { return };
        debug_assert!(first.start < first.end, "the copy queue contains an empty range");
        first.start += 1;
        if first.start >= first.end {
            self.pending.pop_front();
        }
    }

    /// Returns the `{_id}` after which the copy of the current collection continues.
    pub(crate) fn last_copied_id(&self) -> Option<RawDoc<'_>> {
        self.copied_through.as_ref().map(|id| RawDoc::from_validated(&id.bytes))
    }

    pub(crate) fn set_last_copied_id(&mut self, id: DocBuf) {
        debug_assert!(!self.pending.is_empty(), "no collection is being copied");
        self.copied_through =
            Some(Binary { subtype: BinarySubtype::Generic, bytes: id.into_bytes() });
    }
}

/// A half-open range of collection ids, stored as the array `[start, end]`. Collections that are
/// created together have consecutive ids, so ranges keep the progress record small.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(from = "[u32; 2]", into = "[u32; 2]")]
struct CollectionIdRange {
    start: u32,
    end: u32,
}

impl From<[u32; 2]> for CollectionIdRange {
    fn from([start, end]: [u32; 2]) -> CollectionIdRange {
        CollectionIdRange { start, end }
    }
}

impl From<CollectionIdRange> for [u32; 2] {
    fn from(ids: CollectionIdRange) -> [u32; 2] {
        [ids.start, ids.end]
    }
}

/// Returns `config.system.migration`, the collection that holds the migration's records.
pub(crate) fn records_namespace() -> Result<Namespace> {
    namespace(DATABASE, MIGRATION)
}

/// Deserialises a stored record. The error omits the details, which could quote user data.
pub(crate) fn decode<T: DeserializeOwned>(record: RawDoc<'_>) -> Result<T> {
    mongodb::bson::deserialize_from_slice(record.as_bytes())
        .map_err(|_| CommandError::internal("a record of the migration is corrupt"))
}

/// Serialises a record, or one of its fields, to BSON.
pub(crate) fn encode(value: &impl Serialize) -> Result<Bson> {
    mongodb::bson::serialize_to_bson(value)
        .map_err(|error| CommandError::internal(error.to_string()))
}

/// Returns the write that replaces the record `id` with `fields`, or deletes it if `fields` is
/// `None`. Fails if `expected_version` is given and differs from the stored version, which is 0 for
/// a missing record.
fn record_write(
    local: &LocalPrimary,
    id: &str,
    fields: Option<Bson>,
    expected_version: Option<i64>,
) -> Result<RowChanges> {
    let collection = local.find(&records_namespace()?).ok_or_else(records_removed)?;
    let before = local.row(&collection, RawValue::String(id))?;

    let stored_version = before.as_ref().and_then(|row| version_of(row.doc())).unwrap_or(0);
    if expected_version.is_some_and(|expected| expected != stored_version) {
        return Err(transient("the migration's state changed concurrently"));
    }

    let after = fields.map(|fields| build_record(id, &fields));
    RowChanges::single(collection, before, after)
}

fn build_record(id: &str, fields: &Bson) -> DocBuf {
    debug_assert!(fields.as_document().is_some(), "a record must be a document");

    let mut record = DocBuilder::new();
    record.append_str("_id", id);
    for (name, value) in fields.as_document().into_iter().flatten() {
        record.append_bson(name, value);
    }
    record.finish()
}

fn version_of(state: RawDoc<'_>) -> Option<i64> {
    state.get("version").and_then(quire_bson::as_exact_i64)
}

fn records_removed() -> CommandError {
    transient("the migration's records were removed")
}
