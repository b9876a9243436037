//! Reverse replication, or "the way back": applies Quire's Raft log to MongoDB after the cut-over.
//!
//! MongoDB stores the log position that it has reached, in `quire_migration.position`. Log entries
//! are collected into a batch, which is written in these steps:
//!
//! | Step | Writes | After a crash |
//! |---|---|---|
//! | 1 | users, roles and time series, which transactions cannot write | repeated idempotently |
//! | 2 | start a transaction, and compare-and-swap the position | rolled back |
//! | 3 | ordinary collections, inside the transaction | rolled back |
//! | 3 | capped and system collections, outside the transaction | repeated idempotently |
//! | 4 | commit the transaction | the next job reads the new position |
//!
//! **Invariant:** MongoDB has every change up to its stored position, and any later change that it
//! has is safe to repeat.
//!
//! - The new position becomes visible in step 4, after all of the batch's writes.
//! - The compare-and-swap fences a deposed primary: its transaction fails once its successor has
//!   advanced the position. Writes outside the transaction cannot be fenced, so the primary checks
//!   its role directly before each.
//! - A catalog change runs alone, between two updates of the position. After a crash it is only
//!   repeated on its own result, where it has no effect.

mod batch;
mod catalog;
mod documents;
mod measurements;
mod principals;
mod writer;

use crate::error::{fatal, transient};
use crate::filter::POSITION_DATABASE;
use crate::local_primary::LocalPrimary;
use crate::principals::PrincipalType;
use crate::remote::{Remote, RemoteTransaction};
use crate::state::{LogPosition, MigrationProgress, MigrationState, Phase, decode, encode};
use batch::{LoggedEffect, ReverseBatch};
use quire_bson::{DocBuf, doc};
use quire_documents::{Effects, Namespace};
use quire_errors::{CommandError, Result};
use quire_log::{Entry, EntryKind, LogIndex};
use std::time::Duration;
use writer::TargetWriter;

/// How often to look for new entries in Quire's log once MongoDB has caught up.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How much of Quire's log to read at a time. It normally becomes one MongoDB transaction.
const LOG_READ_BYTES: usize = 1 << 20;

/// The total size of changed documents at which a batch is written early. Small log entries can
/// update large documents, so limiting the size of log reads is not enough.
const BATCH_BYTES_TARGET: usize = 4 << 20;

/// Replicates from Quire to MongoDB. After an error or a cancellation it must be dropped; a new
/// replicator continues from the position stored in MongoDB.
pub(crate) struct ReverseReplicator<'a> {
    local: &'a LocalPrimary,
    target: &'a Remote,
    writer: TargetWriter<'a>,
    state: &'a MigrationState,
    progress: MigrationProgress,
    /// The position in Quire's log that MongoDB has committed.
    stored_position: LogPosition,
    /// The position in Quire's log that MongoDB will reach when the current batch is written.
    batch_position: LogPosition,
    /// The last applied log index when this replicator started. An interrupted predecessor may
    /// already have sent some of the writes up to this index to MongoDB.
    index_at_start: u64,
    /// The log entries read so far of a large transaction whose commit entry is still to come.
    transaction_parts: Vec<Effects>,
    batch: ReverseBatch,
}

impl<'a> ReverseReplicator<'a> {
    /// Resumes from the log position stored in MongoDB. The first run starts at the cut-over.
    pub(crate) async fn open(
        local: &'a LocalPrimary,
        target: &'a Remote,
        state: &'a MigrationState,
    ) -> Result<ReverseReplicator<'a>> {
        debug_assert!(matches!(
            state.phase,
            Phase::Switched | Phase::CatchingUp | Phase::Returning
        ));

        let mut progress = MigrationProgress::read(&local.server)?;
        progress.retrying = None;
        let writer = TargetWriter::new(local, target).await?;
        let index_at_start = local.sequencer().replica().applied().index.0;

        writer.abort_abandoned_transactions().await?;
        let position = load_position(&writer, state, &progress).await?;

        // Remember that MongoDB now stores a position. If that is ever lost, replication must fail
        // instead of starting again from the cut-over.
        if !progress.has_remote_position {
            progress.has_remote_position = true;
            progress.commit(local).await?;
        }

        Ok(ReverseReplicator {
            local,
            target,
            writer,
            state,
            progress,
            stored_position: position,
            batch_position: position,
            index_at_start,
            transaction_parts: Vec::new(),
            batch: ReverseBatch::default(),
        })
    }

    /// Replicates Quire's writes to MongoDB until an error occurs or the future is dropped.
    pub(crate) async fn follow(&mut self) -> Result<()> {
        loop {
            self.catch_up().await?;
            self.progress.caught_up_version = self.state.version;
            self.store_progress(None).await?;

            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends MongoDB all writes that Quire had applied when the call began.
    pub(crate) async fn catch_up(&mut self) -> Result<()> {
        let replica = self.local.sequencer().replica();
        let log = replica.log();
        let last_index = replica.applied().index.0;

        // Check that Quire's log has not been truncated past MongoDB's position, or replaced.
        let term = log.term(LogIndex(self.batch_position.index)).map_err(|_| position_lost())?;
        if term.map(|term| term.0) != Some(self.batch_position.term) {
            return Err(position_lost());
        }

        while self.next_index() <= last_index {
            let entries = log
                .read(self.next_index()..=last_index, LOG_READ_BYTES)
                .map_err(|error| transient(error.to_string()))?;
            if entries.first().map(|entry| entry.index.0) != Some(self.next_index()) {
                return Err(position_lost());
            }

            self.replicate(&entries).await?;
        }
        Ok(())
    }

    /// Returns the index of the first entry in Quire's log that has not been read yet.
    fn next_index(&self) -> u64 {
        self.batch_position.index + self.transaction_parts.len() as u64 + 1
    }

    /// Applies consecutive log entries to MongoDB. An incomplete transaction at the end is
    /// buffered.
    async fn replicate(&mut self, entries: &[Entry]) -> Result<()> {
        let mut oldest_write_millis = None;

        for entry in entries {
            debug_assert_eq!(entry.index.0, self.next_index());
            let Some(transaction) = self.assemble_transaction(entry)? else { continue };
            let written_millis = transaction.last().map(|commit| commit.wall_millis);
            oldest_write_millis = oldest_write_millis.or(written_millis);

            self.add_transaction(&transaction).await?;
            self.batch_position = LogPosition { index: entry.index.0, term: entry.term.0, step: 0 };
            if self.batch.bytes >= BATCH_BYTES_TARGET {
                self.flush().await?;
            }
        }

        self.flush().await?;
        self.store_progress(oldest_write_millis).await
    }

    /// Decodes a log entry, and returns all parts of the transaction that it commits. If the entry
    /// is an earlier part of a large transaction, buffers it and returns `None`.
    fn assemble_transaction(&mut self, entry: &Entry) -> Result<Option<Vec<Effects>>> {
        if entry.kind != EntryKind::Effects {
            self.transaction_parts.clear();
            return Ok(Some(Vec::new()));
        }

        let mut content =
            Effects::decode(&entry.payload).map_err(|error| fatal(error.to_string()))?;
        content.names = content.names.with_created(&content.effects);
        if content.part().is_some() {
            self.transaction_parts.push(content);
            return Ok(None);
        }

        // A large transaction is logged as several parts and a commit entry that counts them.
        // Discard any older buffered parts, which belong to a transaction that never committed.
        let mut parts = std::mem::take(&mut self.transaction_parts);
        let own_count = content.published_parts().unwrap_or(0) as usize;
        parts.drain(..parts.len().saturating_sub(own_count));
        parts.push(content);
        Ok(Some(parts))
    }

    /// Applies a transaction's catalog changes to MongoDB, and adds its document writes to the
    /// batch.
    async fn add_transaction(&mut self, parts: &[Effects]) -> Result<()> {
        let effects = || parts.iter().flat_map(LoggedEffect::all_in);

        // Store the position before and after each catalog change, so that at most one is repeated
        // after a crash. Skip those that were completed before a crash.
        let catalog_changes = effects().filter(|logged| logged.effect().changes_catalog());
        for change in catalog_changes.skip(self.batch_position.step) {
            self.flush().await?;
            self.apply_catalog_change(change).await?;
            self.batch_position.step += 1;
            self.flush().await?;
        }

        for logged in effects() {
            self.add_write(logged)?;
        }
        Ok(())
    }

    /// Adds a logged change to the batch if it writes a migrated document, user or role.
    fn add_write(&mut self, logged: LoggedEffect<'_>) -> Result<()> {
        let Some(write) = logged.as_write() else { return Ok(()) };
        let collection = logged.collection()?;

        if let Some(kind) = PrincipalType::stored_in(&collection.namespace)
            && !self.state.filter.excludes(&collection.namespace)
        {
            self.batch.add_principal(kind, write);
        }

        if self.replicates(&collection.namespace) {
            self.progress.changes += 1;
            self.batch.add_write(collection, logged, write)?;
        }
        Ok(())
    }

    /// Returns whether a collection's changes are sent to MongoDB. This includes the temporary
    /// collections of `$out`, because they may be renamed to a migrated collection.
    fn replicates(&self, namespace: &Namespace) -> bool {
        let filter = &self.state.filter;
        let is_temporary = namespace.collection().starts_with("tmp.agg_out.");
        filter.selects(namespace) || (is_temporary && filter.selects_database(namespace.database()))
    }

    /// Writes the batch to MongoDB, and advances the log position that is stored there.
    async fn flush(&mut self) -> Result<()> {
        debug_assert!(self.batch_position.index >= self.stored_position.index);
        if self.batch_position == self.stored_position {
            return Ok(());
        }
        let batch = std::mem::take(&mut self.batch);

        // MongoDB cannot write users, roles or time series in a transaction. Write them before the
        // position advances, so that a crash repeats them rather than losing them.
        self.write_principals(&batch.principals).await?;
        for (namespace, writes) in batch.measurements {
            self.write_measurements(&namespace, writes)
                .await
                .map_err(|error| write_failed(&namespace, error))?;
        }

        let mut transaction = self.target.start_transaction().await?;
        self.advance_stored_position(&mut transaction).await?;
        for (namespace, writes) in batch.documents {
            self.write_documents(&namespace, writes, &mut transaction)
                .await
                .map_err(|error| write_failed(&namespace, error))?;
        }
        transaction.commit().await?;

        self.stored_position = self.batch_position;
        Ok(())
    }

    /// Updates the log position in MongoDB by compare-and-swap. Fails with a transient error if
    /// another Quire primary has changed it.
    async fn advance_stored_position(&self, transaction: &mut RemoteTransaction) -> Result<()> {
        let statement = doc! {
            "q": { "_id": self.state.id, "at": encode(&self.stored_position)? },
            "u": { "$set": { "at": encode(&self.batch_position)? } },
        };
        let update = DocBuf::from(&doc! { "update": "position", "updates": [statement] });
        let reply = self.writer.run_raw(POSITION_DATABASE, update, Some(transaction)).await?;

        if !reply.get_i32("n").is_ok_and(|matched| matched == 1) {
            return Err(transient("the position in MongoDB changed concurrently"));
        }
        Ok(())
    }

    /// Stores the progress for status reports, at most once per heartbeat interval. The reported
    /// lag is the age of the oldest write that was just replicated, or zero if there was none.
    async fn store_progress(&mut self, oldest_write_millis: Option<i64>) -> Result<()> {
        let now = self.local.server.now_millis();
        if !self.progress.is_heartbeat_due(now) {
            return Ok(());
        }

        self.progress.lag_millis = oldest_write_millis.map_or(0, |written| (now - written).max(0));
        self.progress.updated_millis = now;
        self.progress.commit(self.local).await
    }
}

/// Reads the log position stored in MongoDB. The first call initialises it to the cut-over.
async fn load_position(
    writer: &TargetWriter<'_>,
    state: &MigrationState,
    progress: &MigrationProgress,
) -> Result<LogPosition> {
    // Increment a dummy counter while reading the position. As a write, the command waits for any
    // open transaction on that document, and for a majority commit.
    let command = doc! {
        "findAndModify": "position",
        "query": { "_id": state.id },
        "new": true,
        "upsert": !progress.has_remote_position,
        "update": {
            "$setOnInsert": { "at": encode(&state.switched_at)? },
            "$inc": { "starts": 1 },
        },
    };
    let reply = writer.run(POSITION_DATABASE, command).await?;

    let position = reply
        .get_document("value")
        .and_then(|record| record.get_document("at"))
        .map_err(|_| fatal(format!("MongoDB has lost the position in {POSITION_DATABASE}")))?;
    decode(DocBuf::from(position).as_raw())
}

fn position_lost() -> CommandError {
    fatal("Quire's log no longer contains MongoDB's position; use mongodump to go back")
}

fn write_failed(namespace: &Namespace, error: CommandError) -> CommandError {
    error.context(&format!("cannot write to {namespace} in MongoDB"))
}
