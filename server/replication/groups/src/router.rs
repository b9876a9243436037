//! Routes each database, and each kind of server-wide data, to the Raft group that stores it.

use crate::local_group::{LOCAL, LocalGroup};
use crate::raft_group::RaftGroup;
use crate::topology::Topology;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::race;
use quire_replset::{MemberState, ReplicaSet};
use std::sync::Arc;

/// Gives access to the server's Raft groups, and knows whether this server may write to each.
pub struct GroupRouter {
    group: RaftGroup,
    /// The Raft group of this member's unreplicated `local` database; `None` if `local` is stored
    /// like any other database.
    own_group: Option<LocalGroup>,
    replica_set: Option<Arc<ReplicaSet>>,
    /// True if the data belongs to a replica set member but the server was started as a standalone.
    read_only: bool,
    topology: Topology,
}

impl GroupRouter {
    pub fn new(
        group: RaftGroup,
        own_group: Option<LocalGroup>,
        replica_set: Option<Arc<ReplicaSet>>,
        read_only: bool,
        topology: Topology,
    ) -> GroupRouter {
        GroupRouter { group, own_group, replica_set, read_only, topology }
    }

    /// The replica set of this server, which may have a single node; `None` on a standalone.
    pub fn replica_set(&self) -> Option<&Arc<ReplicaSet>> {
        self.replica_set.as_ref()
    }

    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// The group that stores server-wide data: users, roles, sessions and settings.
    pub fn metadata(&self) -> &RaftGroup {
        &self.group
    }

    /// The Raft group whose log defines the cluster time. The oplog, change streams, snapshot
    /// reads, transactions and metrics assume a single such group.
    pub fn replicated(&self) -> &RaftGroup {
        &self.group
    }

    /// Returns the Raft groups that accept writes, each paired with whether it is replicated.
    pub fn writable(&self) -> impl Iterator<Item = (&RaftGroup, bool)> {
        let replicated = self.accepts_writes().then_some((&self.group, true));
        let own = self.own_group.as_ref().filter(|_| !self.read_only).and_then(LocalGroup::get);
        replicated.into_iter().chain(own.map(|own| (own, false)))
    }

    /// Returns all open Raft groups, after waiting for any group that another thread is opening.
    pub fn all_settled(&self) -> impl Iterator<Item = &RaftGroup> {
        std::iter::once(&self.group)
            .chain(self.own_group.as_ref().and_then(LocalGroup::get_after_pending_open))
    }

    pub fn of(&self, database: &str) -> &RaftGroup {
        self.local_group_of(database).and_then(LocalGroup::get).unwrap_or(&self.group)
    }

    /// Returns the Raft group for writing to a database. The first write to the unreplicated
    /// `local` database creates its group.
    pub fn for_write(&self, database: &str) -> Result<&RaftGroup> {
        let Some(own) = self.local_group_of(database) else { return Ok(&self.group) };
        own.get_or_open(&|| match self.group.sequencer.fsync_lock_count() {
            0 if self.topology.is_shutting_down() => Err(CommandError::new(
                Code::InterruptedAtShutdown,
                "cannot create the 'local' database while the server is shutting down",
            )),
            0 => Ok(()),
            // A backup may be copying the data directory under the fsync lock, so create no new
            // files.
            _ => Err(CommandError::new(
                Code::LockTimeout,
                "cannot create the 'local' database while the fsync lock is held; run fsyncUnlock \
                 first",
            )),
        })
    }

    /// Acquires the fsync lock on all Raft groups (reentrant). Returns the new lock count.
    pub fn fsync_lock(&self) -> u32 {
        let held = self.group.sequencer.fsync_lock();
        // Wait for a concurrent open of the `local` database; no new open can start while the fsync
        // lock is held.
        if let Some(own) = self.own_group.as_ref().and_then(LocalGroup::get_after_pending_open) {
            own.sequencer.fsync_lock();
        }
        held
    }

    /// Returns whether a database is local to this member rather than replicated.
    pub fn is_unreplicated(&self, database: &str) -> bool {
        self.local_group_of(database).is_some()
    }

    /// Returns this member's unreplicated Raft group if it stores the given database. A replicated
    /// database named `local`, left from running as a standalone, takes precedence.
    fn local_group_of(&self, database: &str) -> Option<&LocalGroup> {
        let own = self.own_group.as_ref().filter(|_| database == LOCAL)?;
        let is_shared = self.group.documents.with_catalog(|catalog| catalog.has_database(LOCAL));
        (!is_shared).then_some(own)
    }

    /// Returns all open Raft groups, the replicated one first.
    pub fn all(&self) -> impl Iterator<Item = &RaftGroup> {
        std::iter::once(&self.group).chain(self.own_group.as_ref().and_then(LocalGroup::get))
    }

    /// Returns whether this server accepts writes: it is a writable primary or a standalone that is
    /// not read-only.
    pub fn accepts_writes(&self) -> bool {
        let set = self.replica_set.as_ref();
        set.map_or(!self.read_only, |set| set.local_status().is_writable)
    }

    /// Returns whether this member is primary, even if it is about to step down.
    pub fn leads(&self) -> bool {
        let set = self.replica_set.as_ref();
        set.is_none_or(|set| set.local_status().state == MemberState::Primary)
    }

    /// Returns the change counters for `wait_for_capped_overflow`. Read them before trimming, so
    /// that no wakeup is missed.
    pub fn capped_overflow_generation(&self) -> ([u64; 2], u64) {
        let seen = |group: &RaftGroup| group.sequencer.surplus_signal().generation();
        let own = self.own_group.as_ref().and_then(LocalGroup::get).map_or(0, seen);
        ([seen(&self.group), own], self.topology.changed.generation())
    }

    /// Waits until a capped collection exceeds its limits or this member's role changes.
    pub async fn wait_for_capped_overflow(&self, ([of_set, own], role): ([u64; 2], u64)) {
        let of_set = self.group.sequencer.surplus_signal().changed_since(of_set);
        let own = async {
            match &self.own_group {
                Some(group) => {
                    group.ready().await.sequencer.surplus_signal().changed_since(own).await;
                }
                None => std::future::pending().await,
            }
        };
        race(race(of_set, own), self.topology.changed.changed_since(role)).await;
    }
}
