//! The follower: replicates from MongoDB, by applying its changes and copying its data in turns.
//!
//! | State of a collection | Meaning | Its changes from MongoDB |
//! |---|---|---|
//! | stale | must be created again, then copied | are discarded |
//! | pending | is created, and waiting to be copied | are discarded |
//! | first pending | is copied up to a stored `_id` | are applied up to that `_id` |
//! | copied | is complete | are applied |
//!
//! **Invariant:** outside stale collections, every copied document equals MongoDB's at a single
//! oplog timestamp, the follower's *position* ([`MigrationProgress::position`]).
//!
//! - Applying changes preserves it, because whole transactions are committed atomically with the
//!   new position. A crash loses both or neither.
//! - Discarding a change to an uncopied document is safe, because the copy reads a later version.
//! - Copying preserves it, because each range of documents is brought to the follower's position
//!   before it is inserted (see [`range`]).
//! - A catalog change needs a log entry of its own, so a crash can cause it to be repeated. The
//!   position is committed directly before and after it, so it is only repeated on its own result,
//!   where it has no effect.
//!
//! A change that contradicts the invariant, such as an update of a document that should have been
//! copied but is missing, stops the migration.

mod batch;
mod catalog;
mod copy;
mod range;
mod range_reader;

pub(crate) use range::{ReadOrder, SourceRange};
pub(crate) use range_reader::RangeReader;

use crate::changes::{
    ChangeReader, Commit, DocumentChange, NamespaceChange, OplogReadConcern,
    check_transaction_size, latest_oplog_time,
};
use crate::document::id_of;
use crate::error::transient;
use crate::local_primary::{Executor, LocalPrimary};
use crate::principals;
use crate::remote::{Deployment, DeploymentKind, Remote};
use crate::state::{MigrationProgress, MigrationState, Phase};
use batch::NetChanges;
use quire_bson::Timestamp;
use quire_documents::{Collection, Namespace};
use quire_errors::Result;
use quire_execution::Sequenced;
use quire_execution::capped_trim::trim_capped;
use quire_server_state::maintenance::{BackgroundWork, Maintenance};
use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often MongoDB's users and roles are polled for changes.
const PRINCIPALS_POLL_INTERVAL: Duration = Duration::from_secs(3);

/// How long to wait for changes that are known to exist in MongoDB before reconnecting. The cursor
/// may be on a member that no longer replicates.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of batches that are proposed to Raft but not yet committed.
const IN_FLIGHT_MAX: usize = 4;

/// A record of the changes in MongoDB that may have overlapped a read from it.
#[derive(Default)]
pub(crate) struct ChangeWindow {
    /// The namespaces in which documents were written.
    pub(crate) written: HashSet<Namespace>,
    /// The namespaces that a DDL operation affected.
    pub(crate) redefined: BTreeSet<String>,
    /// The databases that were dropped, or whose views were all dropped.
    redefined_databases: HashSet<String>,
    /// Documents just read from MongoDB, which are kept up to date by replaying each change on
    /// them.
    range: Option<SourceRange>,
}

/// Replicates from MongoDB to Quire. After an error or a cancellation it must be dropped; a new
/// follower continues from the stored progress.
pub(crate) struct SourceFollower<'a> {
    pub(crate) local: &'a LocalPrimary,
    pub(crate) execute: Executor,
    pub(crate) source: &'a Remote,
    pub(crate) deployment: Deployment,
    pub(crate) state: &'a MigrationState,
    /// The progress including uncommitted work, so it may be ahead of the stored record.
    pub(crate) progress: MigrationProgress,
    /// The stream of MongoDB's changes, or `None` if MongoDB is a standalone without an oplog.
    pub(crate) reader: Option<ChangeReader>,
    /// The writes that have not been proposed to Raft yet.
    batch: NetChanges,
    /// The Raft proposals whose commits have not been awaited yet, oldest first.
    in_flight: VecDeque<Sequenced>,
    /// The changes applied since a read from MongoDB, or `None` if they are not being recorded.
    window: Option<ChangeWindow>,
    transaction_bytes_max: usize,
}

impl<'a> SourceFollower<'a> {
    /// Resumes replication from the stored position. A migration that has copied nothing yet starts
    /// at MongoDB's current time.
    pub(crate) async fn open(
        local: &'a LocalPrimary,
        execute: Executor,
        source: &'a Remote,
        state: &'a MigrationState,
    ) -> Result<SourceFollower<'a>> {
        debug_assert!(matches!(state.phase, Phase::Following | Phase::CuttingOver));
        let deployment = source.deployment().await?;

        let mut progress = MigrationProgress::read(&local.server)?;
        progress.retrying = None;
        if !progress.is_listed {
            progress.position = initial_position(source, deployment).await?;
        } else if deployment.is_standalone() && !state.is_one_time_copy {
            return Err(transient("the source is running as a standalone"));
        }

        // MongoDB's transactions get the same size limit as those of Quire's own clients.
        let memory_bytes = local.server.workspace().memory.bytes_max();
        let transaction_bytes_max = (memory_bytes / 4).clamp(64 << 20, 1 << 30);

        let filter = state.filter.clone();
        let reader = match progress.position {
            Some(after) => Some(
                ChangeReader::open(source, deployment, filter, after, transaction_bytes_max)
                    .await?,
            ),
            None => None,
        };

        Ok(SourceFollower {
            local,
            execute,
            source,
            deployment,
            state,
            progress,
            reader,
            batch: NetChanges::default(),
            in_flight: VecDeque::new(),
            window: None,
            transaction_bytes_max,
        })
    }

    /// Copies MongoDB's data, then applies its changes until the future is dropped. If MongoDB is a
    /// standalone, returns after the copy.
    pub(crate) async fn follow(&mut self) -> Result<()> {
        self.complete_copy().await?;
        if self.reader.is_none() {
            return Ok(());
        }

        loop {
            let polled_at = Instant::now();
            self.synchronise_principals().await?;
            self.catch_up().await?;
            self.progress.caught_up_version = self.state.version;
            self.commit().await?;

            // Apply changes until users and roles are due to be polled again. Any change may
            // require a collection to be copied again.
            while polled_at.elapsed() < PRINCIPALS_POLL_INTERVAL {
                self.apply_next_batch().await?;
                self.complete_copy().await?;
            }
            self.complete_copy().await?;
        }
    }

    /// Copies MongoDB's current users and roles to Quire.
    pub(crate) async fn synchronise_principals(&self) -> Result<()> {
        principals::synchronise(self.local, self.source, self.state).await
    }

    /// Applies MongoDB's changes up to its current time. Afterwards, Quire's copy is at least as
    /// recent as anything that was read from MongoDB before the call.
    pub(crate) async fn catch_up(&mut self) -> Result<()> {
        if self.reader.is_none() {
            return self.wait_for_all_commits().await;
        }

        let now = self.source.cluster_time().await?;
        self.advance_to(now).await
    }

    /// Applies MongoDB's changes up to its current time, and returns which namespaces they
    /// affected.
    pub(crate) async fn catch_up_recording(&mut self) -> Result<ChangeWindow> {
        debug_assert!(self.window.is_none(), "change windows cannot be nested");

        self.window = Some(ChangeWindow::default());
        self.catch_up().await?;
        Ok(self.window.take().unwrap_or_default())
    }

    /// Applies MongoDB's changes up to at least `target`, both to Quire and to the documents in
    /// `range`. Returns the updated range, or `None` if it must be read from MongoDB again.
    async fn advance_with_range(
        &mut self,
        target: Option<Timestamp>,
        range: SourceRange,
    ) -> Result<Option<SourceRange>> {
        debug_assert!(self.window.is_none(), "change windows cannot be nested");

        self.window = Some(ChangeWindow { range: Some(range), ..ChangeWindow::default() });
        if let Some(target) = target {
            self.advance_to(target).await?;
        }

        let window = self.window.take().unwrap_or_default();
        Ok(window.range.filter(|range| !range.needs_reread))
    }

    /// Applies MongoDB's changes until the follower's position is at or after `target`.
    pub(crate) async fn advance_to(&mut self, target: Timestamp) -> Result<()> {
        let mut advanced_at = Instant::now();
        while self.reader.is_some() && self.progress.position < Some(target) {
            let previous = self.progress.position;
            self.apply_next_batch().await?;

            if self.progress.position != previous {
                advanced_at = Instant::now();
            } else if advanced_at.elapsed() > STALL_TIMEOUT {
                return Err(transient("the source's majority commit point does not advance"));
            }
        }
        Ok(())
    }

    /// Reads one batch of changes from MongoDB, and commits them in Quire.
    async fn apply_next_batch(&mut self) -> Result<()> {
        // The next changes may affect documents that the copy has proposed, so wait for those.
        self.wait_for_all_commits().await?;
        let Some(reader) = &mut self.reader else { return Ok(()) };
        let fetched = reader.next_batch().await?;

        let now = self.local.server.now_millis();
        self.progress.lag_millis =
            fetched.wall_millis.map_or(0, |written_at| now.saturating_sub(written_at).max(0));

        for commit in fetched.commits {
            self.apply_commit(commit).await?;
        }
        if !self.batch.is_empty() || self.progress.is_heartbeat_due(now) {
            self.commit().await?;
        }
        Ok(())
    }

    /// Applies one MongoDB transaction or write. Its document writes join the current batch, which
    /// is never committed in the middle of a transaction.
    async fn apply_commit(&mut self, Commit { time, changes }: Commit) -> Result<()> {
        // A catalog change cannot be committed atomically with the position. Commit the position
        // before and after it, so that after a crash only this one change is repeated.
        let changes_catalog = !changes.catalog.is_empty();
        if changes_catalog {
            self.commit().await?;
        }
        for NamespaceChange { namespace, change } in changes.catalog {
            self.apply_catalog_change(&namespace, change).await.map_err(|error| {
                error.context(&format!("cannot apply the change of {namespace} at {time}"))
            })?;
        }

        for change in changes.documents {
            self.apply_write(&change)?;
            check_transaction_size(self.batch.bytes(), self.transaction_bytes_max)?;
        }

        self.progress.position = Some(time);
        if changes_catalog || self.batch.is_full() {
            self.commit().await?;
        }
        Ok(())
    }

    /// Adds a MongoDB write to the batch, or discards it if its document has not been copied yet.
    fn apply_write(&mut self, change: &DocumentChange) -> Result<()> {
        self.progress.changes += 1;
        if let Some(window) = &mut self.window {
            window.written.insert(change.namespace.clone());
            if let Some(range) = &mut window.range {
                range.replay(change);
            }
        }

        let tracked = self.tracked_collection(&change.namespace);
        let Some(collection) = tracked.filter(|collection| !collection.is_view()) else {
            // MongoDB wrote to a collection that Quire lacks, so make sure that it gets copied.
            self.mark_stale(&change.namespace);
            return Ok(());
        };

        if self.affects_copied_data(&collection, change)? {
            self.batch.apply(self.local, &collection, change)?;
        }
        Ok(())
    }

    /// Returns whether a write falls within the part of its collection that Quire already has.
    fn affects_copied_data(
        &self,
        collection: &Collection,
        change: &DocumentChange,
    ) -> Result<bool> {
        let is_capped = collection.capped().is_some();
        let exists_in_quire = || self.batch.document_exists(self.local, collection, change.id());

        if !self.progress.is_pending(collection.id) {
            // If MongoDB does not log evictions from capped collections, Quire evicts on its own,
            // and may already have evicted a document that MongoDB still updates.
            let may_be_evicted =
                is_capped && !self.deployment.logs_capped_evictions() && !change.is_insert();
            return if may_be_evicted { exists_in_quire() } else { Ok(true) };
        }

        // A capped collection is copied in insertion order, so a document's `_id` does not show
        // whether it has been copied.
        if is_capped {
            return exists_in_quire();
        }

        let Some(last_copied) = self.progress.last_copied_id() else { return Ok(false) };
        Ok(self.progress.first_pending() == Some(collection.id)
            && collection.id_key(change.id()) <= collection.id_key(id_of(last_copied)?))
    }

    /// Returns Quire's collection or view, unless it is excluded or waiting to be recreated.
    fn tracked_collection(&self, namespace: &Namespace) -> Option<Arc<Collection>> {
        self.local.find(namespace).filter(|_| self.is_tracked(namespace))
    }

    /// Returns whether the namespace is part of the migration and not waiting to be recreated.
    fn is_tracked(&self, namespace: &Namespace) -> bool {
        self.state.filter.selects(namespace) && !self.progress.is_stale(namespace)
    }

    /// Schedules a migrated namespace to be dropped in Quire and copied from MongoDB again.
    fn mark_stale(&mut self, namespace: &Namespace) {
        if self.is_tracked(namespace) {
            self.progress.stale.insert(namespace.to_string());
        }
    }

    /// Proposes the batched writes and the progress record to Raft as one atomic write, without
    /// waiting for its commit.
    async fn propose(&mut self) -> Result<()> {
        self.progress.updated_millis = self.local.server.now_millis();
        self.progress.has_completed_copy |= self.progress.is_copied();

        let batch = std::mem::take(&mut self.batch);
        let mut writes = batch.into_writes(self.local)?;
        writes.push(self.progress.to_write(self.local)?);

        self.limit_in_flight(IN_FLIGHT_MAX - 1).await?;
        let proposal = self.local.propose(writes).await?;
        self.in_flight.push_back(proposal);
        debug_assert!(self.in_flight.len() <= IN_FLIGHT_MAX);
        Ok(())
    }

    /// Atomically commits the batched writes and the progress record.
    pub(crate) async fn commit(&mut self) -> Result<()> {
        let must_evict = !self.deployment.logs_capped_evictions() && self.batch.writes_capped();
        self.propose().await?;
        self.wait_for_all_commits().await?;

        // MongoDB 4.4 does not log evictions from capped collections, so Quire trims them on its
        // own.
        if must_evict {
            let server = &self.local.server;
            for database in server.databases_to_maintain(Maintenance::CappedTrim).await {
                trim_capped(self.local.sequencer(), &database, &BackgroundWork(server)).await?;
            }
        }
        Ok(())
    }

    async fn wait_for_all_commits(&mut self) -> Result<()> {
        self.limit_in_flight(0).await
    }

    /// Waits for the oldest Raft proposals to commit, until at most `limit` are outstanding.
    async fn limit_in_flight(&mut self, limit: usize) -> Result<()> {
        let excess = self.in_flight.len().saturating_sub(limit);
        for proposal in self.in_flight.drain(..excess) {
            proposal.committed(self.local.sequencer()).await?;
        }
        Ok(())
    }
}

/// Returns the oplog timestamp at which a new migration starts, or `None` for a standalone.
async fn initial_position(source: &Remote, deployment: Deployment) -> Result<Option<Timestamp>> {
    let position = match deployment.topology {
        DeploymentKind::Standalone => return Ok(None),
        DeploymentKind::ReplicaSet => latest_oplog_time(source, OplogReadConcern::Majority).await?,
        DeploymentKind::Sharded => source.append_oplog_note().await?,
    };
    Ok(Some(position))
}
