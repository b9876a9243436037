//! Applies the source's changes, and copies its data in between.
//!
//! Invariant: every copied document equals the source's at [`MigrationProgress::position`]. Changes to data
//! that is not copied yet are discarded, since the copy will read a later state.

mod batch;
mod catalog;
mod copy;
mod range;

pub(crate) use range::{RangeReader, SourceRange};

use crate::changes::{ChangeReader, Commit, DocumentChange, check_size, id_of, latest_entry};
use crate::error::transient;
use crate::local_primary::{Executor, LocalPrimary};
use crate::principals;
use crate::remote::{Deployment, DeploymentKind, Remote};
use crate::state::{MigrationProgress, MigrationState};
use batch::NetChanges;
use quire_bson::Timestamp;
use quire_documents::{Collection, Namespace};
use quire_errors::Result;
use quire_execution::Sequenced;
use quire_execution::capped_trim::trim_capped;
use quire_server_state::maintenance::BackgroundWork;
use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the progress is stored while there are no changes.
pub(crate) const HEARTBEAT_MILLIS: i64 = 1000;
const PRINCIPALS_INTERVAL: Duration = Duration::from_secs(3);

/// A cursor that does not reach the primary's time within this period is on a stale member.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The number of log entries that the copy may have in flight.
const IN_FLIGHT_MAX: usize = 4;

/// What changed in the source between the start of a read and the follower's position.
#[derive(Default)]
pub(crate) struct ChangeWindow {
    pub(crate) written: HashSet<Namespace>,
    pub(crate) redefined: BTreeSet<String>,
    redefined_databases: HashSet<String>,
    range: Option<SourceRange>,
}

pub(crate) struct SourceFollower<'a> {
    pub(crate) local: &'a LocalPrimary,
    pub(crate) execute: Executor,
    pub(crate) source: &'a Remote,
    pub(crate) deployment: Deployment,
    pub(crate) state: &'a MigrationState,
    pub(crate) progress: MigrationProgress,
    /// `None` for a standalone.
    pub(crate) reader: Option<ChangeReader>,
    batch: NetChanges,
    in_flight: VecDeque<Sequenced>,
    window: Option<ChangeWindow>,
    transaction_bytes_max: usize,
}

impl<'a> SourceFollower<'a> {
    pub(crate) async fn open(
        local: &'a LocalPrimary,
        execute: Executor,
        source: &'a Remote,
        state: &'a MigrationState,
    ) -> Result<SourceFollower<'a>> {
        let (deployment, mut progress) =
            (source.deployment().await?, MigrationProgress::read(&local.server)?);
        if !progress.is_listed {
            progress.position = match deployment.topology {
                DeploymentKind::Standalone => None,
                DeploymentKind::ReplicaSet => Some(latest_entry(source, "majority").await?),
                DeploymentKind::Sharded => Some(source.write_note().await?),
            };
        } else if deployment.topology == DeploymentKind::Standalone && !state.is_one_time_copy {
            return Err(transient("the source is running as a standalone"));
        }
        // The limit of Quire's own transactions.
        let transaction_bytes_max =
            (local.server.workspace().memory.bytes_max() / 4).clamp(64 << 20, 1 << 30);
        let mut reader = None;
        if let Some(after) = progress.position {
            let (topology, filter) = (deployment.topology, state.filter.clone());
            reader = Some(
                ChangeReader::open(source, topology, filter, after, transaction_bytes_max).await?,
            );
        }
        progress.retrying = None;
        let (batch, in_flight, window) = Default::default();
        Ok(SourceFollower {
            local,
            execute,
            source,
            deployment,
            state,
            progress,
            reader,
            batch,
            in_flight,
            window,
            transaction_bytes_max,
        })
    }

    /// Returns only when a one-time copy is complete.
    pub(crate) async fn follow(&mut self) -> Result<()> {
        self.complete_copy().await?;
        while self.reader.is_some() {
            let started = Instant::now();
            self.synchronise_principals().await?;
            self.catch_up().await?;
            self.progress.caught_up_version = self.state.version;
            self.commit().await?;
            while started.elapsed() < PRINCIPALS_INTERVAL {
                self.advance().await?;
                self.complete_copy().await?;
            }
            self.complete_copy().await?;
        }
        Ok(())
    }

    pub(crate) async fn synchronise_principals(&self) -> Result<()> {
        principals::synchronise(self.local, self.source, self.state).await
    }

    /// Applies every change that an earlier read from the source can have seen.
    pub(crate) async fn catch_up(&mut self) -> Result<()> {
        match self.reader {
            Some(_) => self.advance_to(Some(self.source.cluster_time().await?)).await,
            None => self.drain().await,
        }
    }

    /// Catches up, and returns what changed meanwhile.
    pub(crate) async fn observe(&mut self) -> Result<ChangeWindow> {
        self.window = Some(ChangeWindow::default());
        self.catch_up().await?;
        Ok(self.window.take().unwrap_or_default())
    }

    pub(crate) async fn advance_to(&mut self, time: Option<Timestamp>) -> Result<()> {
        let mut moved = Instant::now();
        while self.reader.is_some() && self.progress.position < time {
            let before = self.progress.position;
            self.advance().await?;
            if self.progress.position != before {
                moved = Instant::now();
            } else if moved.elapsed() > STALL_TIMEOUT {
                return Err(transient("the source's majority commit point does not advance"));
            }
        }
        Ok(())
    }

    /// Applies one batch of changes.
    async fn advance(&mut self) -> Result<()> {
        self.drain().await?;
        let Some(reader) = &mut self.reader else { return Ok(()) };
        let (commits, wall_millis) = reader.next().await?;
        let now = self.local.server.now_millis();
        self.progress.lag_millis = wall_millis.map_or(0, |wall| now.saturating_sub(wall).max(0));
        for commit in commits {
            self.apply(commit).await?;
        }
        if !self.batch.is_empty() || (now - self.progress.updated_millis).abs() >= HEARTBEAT_MILLIS
        {
            self.commit().await?;
        }
        Ok(())
    }

    async fn apply(&mut self, Commit { time, changes }: Commit) -> Result<()> {
        // A catalog change has its own log entry. Storing the position before and after it ensures
        // that it is only ever repeated on its own result, where it has no effect.
        let changes_catalog = !changes.catalog.is_empty();
        if changes_catalog {
            self.commit().await?;
        }
        for (namespace, change) in changes.catalog {
            let applied = self.change_catalog(&namespace, change).await;
            applied.map_err(|error| {
                error.context(&format!("cannot apply the change of {namespace} at {time}"))
            })?;
        }
        for change in changes.documents {
            self.write(&change)?;
            check_size(self.batch.bytes, self.transaction_bytes_max)?;
        }
        self.progress.position = Some(time);
        if changes_catalog || self.batch.is_full() {
            self.commit().await?;
        }
        Ok(())
    }

    fn write(&mut self, change: &DocumentChange) -> Result<()> {
        self.progress.changes += 1;
        if let Some(window) = &mut self.window {
            window.written.insert(change.namespace.clone());
            window.range.iter_mut().for_each(|range| range.replay(change));
        }
        let Some(collection) = self.tracked(&change.namespace).filter(|it| !it.is_view()) else {
            self.invalidate(&change.namespace);
            return Ok(());
        };
        let is_capped = collection.capped().is_some();
        let is_copied = if !self.progress.is_pending(collection.id) {
            let may_be_evicted = is_capped
                && self.evicts_locally()
                && !matches!(change.write, crate::changes::Write::Insert(_));
            !may_be_evicted || self.batch.contains(self.local, &collection, change.id())?
        } else if is_capped {
            self.batch.contains(self.local, &collection, change.id())?
        } else if let Some(last) = self.progress.last_copied_id() {
            self.progress.first_pending() == Some(collection.id)
                && collection.id_key(change.id()) <= collection.id_key(id_of(last)?)
        } else {
            false
        };
        if is_copied { self.batch.apply(self.local, &collection, change) } else { Ok(()) }
    }

    /// MongoDB 4.4 does not log evictions from capped collections.
    fn evicts_locally(&self) -> bool {
        self.deployment.version < (5, 0)
    }

    /// Returns the collection if it is migrated and has the source's definition.
    pub(crate) fn tracked(&self, namespace: &Namespace) -> Option<Arc<Collection>> {
        self.local.find(namespace).filter(|_| self.is_tracked(namespace))
    }

    fn is_tracked(&self, namespace: &Namespace) -> bool {
        self.state.filter.selects(namespace) && !self.progress.is_stale(namespace)
    }

    /// Schedules a namespace to be copied again.
    fn invalidate(&mut self, namespace: &Namespace) {
        if self.is_tracked(namespace) {
            self.progress.stale.insert(namespace.to_string());
        }
    }

    /// Proposes the batch and the progress as one atomic write.
    async fn propose(&mut self) -> Result<()> {
        self.progress.updated_millis = self.local.server.now_millis();
        self.progress.has_completed_copy |= self.progress.is_copied();
        let mut writes = std::mem::take(&mut self.batch).into_writes(self.local)?;
        writes.extend(self.progress.writes(self.local)?);
        self.wait_for_commits(IN_FLIGHT_MAX - 1).await?;
        self.in_flight.push_back(self.local.propose(writes).await?);
        Ok(())
    }

    pub(crate) async fn commit(&mut self) -> Result<()> {
        let trims = self.evicts_locally() && self.batch.writes_capped();
        self.propose().await?;
        self.drain().await?;
        if trims {
            trim_capped(self.local.sequencer(), &BackgroundWork(&self.local.server)).await?;
        }
        Ok(())
    }

    async fn drain(&mut self) -> Result<()> {
        self.wait_for_commits(0).await
    }

    async fn wait_for_commits(&mut self, remaining: usize) -> Result<()> {
        let count = self.in_flight.len().saturating_sub(remaining);
        for proposal in self.in_flight.drain(..count) {
            proposal.committed(self.local.sequencer()).await?;
        }
        Ok(())
    }
}
