//! The replicated records of a migration, in `config.system.migration`.

use crate::error::transient;
use crate::filter::NamespaceFilter;
use crate::local_primary::{LocalPrimary, Writes, namespace, row_change};
use quire_bson::{Binary, DocBuilder, Document, ObjectId, RawDoc, RawValue, Timestamp};
use quire_documents::{CollectionId, Namespace};
use quire_errors::{CommandError, Result};
use quire_groups::shared_settings::{DATABASE, MIGRATION, SharedSetting};
use quire_server_state::Server;
use quire_server_state::write_block::MIGRATION_BLOCK;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// ```text
///  Following ─► CuttingOver ─► Switched ◄─► CatchingUp ─► Returning ─► Unblocking ─► Returned
///      ▲            │
///      └─ Aborting ◄┘                  any phase ─► Finishing
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Phase {
    /// Includes the initial copy.
    #[default]
    Following,
    CuttingOver,
    /// The cut-over failed, and MongoDB may still be blocked.
    Aborting,
    /// Quire is the system of record.
    Switched,
    /// Before writes are blocked for the return, MongoDB must have little left to apply.
    CatchingUp,
    Returning,
    /// MongoDB is the system of record again, but may still be blocked.
    Unblocking,
    Returned,
    Finishing,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct CutoverOptions {
    /// Also take MongoDB's fsync lock, which no user can bypass.
    pub lock: bool,
    /// Proceed although users who can bypass the write block are connected.
    pub force: bool,
    pub keeps_way_back: bool,
}

/// Changes rarely. Every change restarts the job.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct MigrationState {
    pub(crate) id: ObjectId,
    pub(crate) version: i64,
    pub(crate) source_uri: String,
    pub(crate) source_hosts: String,
    /// The source is a standalone, which has no oplog.
    pub(crate) is_one_time_copy: bool,
    pub(crate) filter: NamespaceFilter,
    /// The users and roles that Quire had at the start, which are never changed.
    pub(crate) own_principals: BTreeSet<String>,
    pub(crate) phase: Phase,
    /// Whether the selected namespaces were found to be unused after writes were blocked.
    pub(crate) is_started: bool,
    /// The error that stopped the job. An operator must resume it.
    pub(crate) stopped: Option<String>,
    /// The namespaces that an operator asked to copy again.
    pub(crate) recopy: Vec<String>,
    /// While a verification is running, the queries that the operator supplied.
    pub(crate) verifying: Option<Vec<Document>>,
    pub(crate) verification: Option<Document>,
    pub(crate) cutover: CutoverOptions,
    pub(crate) cutover_deadline_millis: i64,
    pub(crate) cutover_error: Option<String>,
    pub(crate) pause_millis: Option<i64>,
    /// The operator allows the fsync lock to be released, because the applications have moved.
    pub(crate) may_unlock: bool,
    pub(crate) switched_at: LogPosition,
}

/// A position in Quire's log: after the entry `index`, and after `step` catalog changes of the
/// following transaction or entry.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPosition {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) step: usize,
}

/// Written only by the job, in the same log entry as the data that it describes.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct MigrationProgress {
    /// The copied data equals the source's at this time.
    pub(crate) position: Option<Timestamp>,
    /// Whether the source's catalog has been read.
    pub(crate) is_listed: bool,
    pub(crate) has_completed_copy: bool,
    /// The namespaces whose definitions must be read again, and whose data must then be copied.
    pub(crate) stale: BTreeSet<String>,
    /// Half-open ranges of the ids of the collections that are not completely copied.
    pub(crate) pending: VecDeque<(u32, u32)>,
    /// `{_id}` of the last copied document of the first pending collection.
    pub(crate) copied_through: Option<Binary>,
    /// Whether the way back has stored its position in MongoDB.
    pub(crate) has_remote_position: bool,
    /// The last [`MigrationState::version`] whose job caught up.
    pub(crate) caught_up_version: i64,
    pub(crate) copied_bytes: i64,
    pub(crate) total_bytes: i64,
    pub(crate) changes: i64,
    pub(crate) lag_millis: i64,
    pub(crate) started_millis: i64,
    pub(crate) updated_millis: i64,
    /// The error after which the job is being retried.
    pub(crate) retrying: Option<String>,
}

impl MigrationState {
    const ID: &str = "state";

    pub(crate) fn read(server: &Server) -> Result<Option<MigrationState>> {
        read(server, MigrationState::ID)
    }

    pub(crate) fn stored_version(server: &Server) -> Result<Option<i64>> {
        let setting = SharedSetting { collection: MIGRATION, id: MigrationState::ID };
        Ok(setting.read_with(server.groups(), version_of)?.flatten())
    }

    /// Compare-and-swap: commits this state and `more`, unless the state changed since it was read.
    pub(crate) async fn commit(mut self, local: &LocalPrimary, mut more: Writes) -> Result<()> {
        let expected = self.version;
        self.version += 1;
        more.extend(write(local, MigrationState::ID, Some(&self), Some(expected))?);
        let blocks = !matches!(self.phase, Phase::Switched | Phase::CatchingUp | Phase::Finishing);
        more.extend(write(local, MIGRATION_BLOCK.id, blocks.then_some(&Document::new()), None)?);
        local.commit(more).await
    }
}

impl MigrationProgress {
    const ID: &str = "progress";

    pub(crate) fn read(server: &Server) -> Result<MigrationProgress> {
        read(server, MigrationProgress::ID)?.ok_or_else(removed)
    }

    pub(crate) fn writes(&self, local: &LocalPrimary) -> Result<Writes> {
        write(local, MigrationProgress::ID, Some(self), None)
    }

    pub(crate) fn is_copied(&self) -> bool {
        self.is_listed && self.stale.is_empty() && self.pending.is_empty()
    }

    pub(crate) fn is_stale(&self, namespace: &Namespace) -> bool {
        !self.is_listed || !self.stale.is_empty() && self.stale.contains(&namespace.to_string())
    }

    pub(crate) fn is_pending(&self, id: CollectionId) -> bool {
        self.pending.iter().any(|(start, end)| (*start..*end).contains(&id.0))
    }

    pub(crate) fn first_pending(&self) -> Option<CollectionId> {
        self.pending.front().map(|(start, _)| CollectionId(*start))
    }

    pub(crate) fn push_pending(&mut self, CollectionId(id): CollectionId) {
        match self.pending.back_mut() {
            Some((_, end)) if *end == id => *end += 1,
            _ => self.pending.push_back((id, id + 1)),
        }
    }

    pub(crate) fn pop_pending(&mut self) {
        self.copied_through = None;
        if let Some((start, end)) = self.pending.pop_front().filter(|(start, end)| start + 1 < *end)
        {
            self.pending.push_front((start + 1, end));
        }
    }

    pub(crate) fn last_copied_id(&self) -> Option<RawDoc<'_>> {
        self.copied_through.as_ref().map(|it| RawDoc::from_validated(&it.bytes))
    }
}

pub(crate) fn records() -> Result<Namespace> {
    namespace(DATABASE, MIGRATION)
}

fn removed() -> CommandError {
    transient("the migration's records were removed")
}

fn version_of(state: RawDoc<'_>) -> Option<i64> {
    state.get("version").and_then(quire_bson::as_exact_i64)
}

pub(crate) fn decode<T: DeserializeOwned>(doc: RawDoc<'_>) -> Result<T> {
    let decoded = mongodb::bson::deserialize_from_slice(doc.as_bytes());
    decoded.map_err(|_| CommandError::internal("a record of the migration is corrupt"))
}

pub(crate) fn encode(value: &impl Serialize) -> Result<quire_bson::Bson> {
    mongodb::bson::serialize_to_bson(value)
        .map_err(|error| CommandError::internal(error.to_string()))
}

fn read<T: DeserializeOwned>(server: &Server, id: &str) -> Result<Option<T>> {
    SharedSetting { collection: MIGRATION, id }.read_with(server.groups(), decode)?.transpose()
}

fn write(
    local: &LocalPrimary,
    id: &str,
    value: Option<&impl Serialize>,
    version: Option<i64>,
) -> Result<Writes> {
    let collection = local.find(&records()?).ok_or_else(removed)?;
    let before = local.row(&collection, RawValue::String(id))?;
    let stored = before.as_ref().and_then(|(_, row)| version_of(row.doc.as_raw())).unwrap_or(0);
    if version.is_some_and(|expected| expected != stored) {
        return Err(transient("the migration's state changed concurrently"));
    }
    let after = value.map(encode).transpose()?.map(|fields| {
        let mut record = DocBuilder::new();
        record.append_str("_id", id);
        for (name, field) in fields.as_document().into_iter().flatten() {
            record.append_bson(name, field);
        }
        Arc::new(record.finish())
    });
    let change = row_change(&collection, before, after)?;
    Ok(vec![(collection, change.into_iter().collect())])
}
