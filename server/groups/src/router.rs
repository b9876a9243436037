//! Routes each database, and each kind of server-wide data, to the Raft group that stores it.

use crate::own_group::{LOCAL, OwnGroup};
use crate::raft_group::RaftGroup;
use crate::topology::Topology;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::race;
use quire_replset::{MemberState, ReplicaSet};
use std::sync::Arc;

/// The only way to reach a Raft group. It also knows whether this server may write to each.
pub struct GroupRouter {
    group: RaftGroup,
    /// The member-local group; `None` where `local` is an ordinary database.
    own_group: Option<OwnGroup>,
    replica_set: Option<Arc<ReplicaSet>>,
    /// The data belongs to a replica set member that was started without its set.
    read_only: bool,
    topology: Topology,
}

impl GroupRouter {
    pub fn new(
        group: RaftGroup,
        own_group: Option<OwnGroup>,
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

    /// The group whose log defines the cluster time. The oplog, change streams, snapshot reads,
    /// transactions and replication metrics all assume that there is only one such log.
    pub fn replicated(&self) -> &RaftGroup {
        &self.group
    }

    /// The open groups that accept writes now, each with whether that requires being primary.
    pub fn writable(&self) -> impl Iterator<Item = (&RaftGroup, bool)> {
        let replicated = self.takes_writes().then_some((&self.group, true));
        let own = self.own_group.as_ref().filter(|_| !self.read_only).and_then(OwnGroup::get);
        replicated.into_iter().chain(own.map(|own| (own, false)))
    }

    /// Like [`GroupRouter::all`], but first blocks until a concurrent open of a group has finished.
    pub fn all_settled(&self) -> impl Iterator<Item = &RaftGroup> {
        std::iter::once(&self.group).chain(self.own_group.as_ref().and_then(OwnGroup::settled))
    }

    /// The log and the documents of a database.
    pub fn of(&self, database: &str) -> &RaftGroup {
        self.own_group_of(database).and_then(OwnGroup::get).unwrap_or(&self.group)
    }

    /// The same for whoever is about to write there: what a member has for itself begins with that.
    pub fn for_write(&self, database: &str) -> Result<&RaftGroup> {
        let Some(own) = self.own_group_of(database) else { return Ok(&self.group) };
        own.opened(&|| match self.group.sequencer.holds() {
            0 if self.topology.is_shutting_down() => Err(CommandError::new(
                Code::InterruptedAtShutdown,
                "'local' cannot be begun while the server goes down",
            )),
            0 => Ok(()),
            // Whoever copies the data directory does not expect more files.
            _ => Err(CommandError::new(
                Code::LockTimeout,
                "'local' cannot be begun while writes are held by fsync",
            )),
        })
    }

    /// Holds writes to every log, as often as this is called. Gives how often those to the set's are held now.
    pub fn hold_writes(&self) -> u32 {
        let held = self.group.sequencer.hold_writes();
        // Whoever is about to begin another log is awaited, and nobody does from here on.
        if let Some(own) = self.own_group.as_ref().and_then(OwnGroup::settled) {
            own.sequencer.hold_writes();
        }
        held
    }

    /// Whether no other member has what is in a database.
    pub fn keeps_for_itself(&self, database: &str) -> bool {
        self.own_group_of(database).is_some()
    }

    /// Where all members have a `local`, from a time without a set, that is the one they go by: also a member that
    /// has begun one of its own before it got a copy of theirs.
    fn own_group_of(&self, database: &str) -> Option<&OwnGroup> {
        let own = self.own_group.as_ref().filter(|_| database == LOCAL)?;
        let is_shared = self.group.documents.look_in_catalog(|catalog| catalog.has_database(LOCAL));
        (!is_shared).then_some(own)
    }

    /// All logs that are open, the set's first.
    pub fn all(&self) -> impl Iterator<Item = &RaftGroup> {
        std::iter::once(&self.group).chain(self.own_group.as_ref().and_then(OwnGroup::get))
    }

    /// Whether documents can be written here now: always, but on a member of a set that is not its
    /// primary, and on a member's data without its set.
    pub fn takes_writes(&self) -> bool {
        let set = self.replica_set.as_ref();
        set.map_or(!self.read_only, |set| set.local_status().is_writable)
    }

    /// Whether this member is primary, be it one that is about to hand over.
    pub fn leads(&self) -> bool {
        let set = self.replica_set.as_ref();
        set.is_none_or(|set| set.local_status().state == MemberState::Primary)
    }

    /// How often a capped collection was left above its bounds, among those of the set and those that this member has
    /// for itself, or this member's role changed; to be read before they are trimmed.
    pub fn surplus_seen(&self) -> ([u64; 2], u64) {
        let seen = |group: &RaftGroup| group.sequencer.surplus_signal().generation();
        let own = self.own_group.as_ref().and_then(OwnGroup::get).map_or(0, seen);
        ([seen(&self.group), own], self.topology.changed.generation())
    }

    /// Waits until a capped collection was left above its bounds or this member's role has changed.
    pub async fn surplus_left(&self, ([of_set, own], role): ([u64; 2], u64)) {
        let of_set = self.group.sequencer.surplus_signal().changed_since(of_set);
        let own = async {
            match &self.own_group {
                Some(group) => {
                    group.begun().await.sequencer.surplus_signal().changed_since(own).await;
                }
                None => std::future::pending().await,
            }
        };
        race(race(of_set, own), self.topology.changed.changed_since(role)).await;
    }
}
