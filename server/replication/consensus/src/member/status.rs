//! The member's published status.
//!
//! Detects changes of role, leader and peer progress, and fails in-flight proposals when leadership
//! is lost.

use super::{InstallProgress, Member, ReadyOutcome};
use crate::options::StartMode;
use crate::proposal::LostCause;
use crate::{Membership, Role};
use quire_log::{LogIndex, Term};
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub struct MemberView {
    pub node: u64,
    pub role: Role,
    pub term: Term,
    pub leader: Option<u64>,
    /// Whether this member is the leader, has applied all earlier entries and is not transferring
    /// leadership.
    pub writable: bool,
    pub membership: Arc<Membership>,
    /// Whether the member's data is incomplete, so that a Raft snapshot is needed or being
    /// installed.
    pub partial: bool,
    pub installing: Option<InstallProgress>,
    /// Whether a [`crate::Stall`] bars this member from leading. Never set for the only voter.
    pub stalled: bool,
    /// The data corruption that stopped this member from applying entries. Its data must be
    /// replaced with a snapshot.
    pub corruption: Option<Arc<str>>,
    /// Whether the member has stopped after an unrecoverable log failure.
    pub halted: bool,
    /// Whether the last append to the log failed for lack of space.
    pub is_disk_full: bool,
    /// Whether this is a delayed member without whose log the others cannot elect a leader.
    pub blocks_election: bool,
    /// Replication progress of the peers, maintained while this member is the leader.
    pub peers: Arc<Vec<PeerProgress>>,
}

impl MemberView {
    pub(crate) fn is_alone(&self) -> bool {
        self.membership.members().all(|member| member == self.node)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerProgress {
    pub node: u64,
    /// The last index synced to the peer's log.
    pub durable: LogIndex,
    pub applied: LogIndex,
    /// Whether the peer responded within the last election timeout.
    pub active: bool,
    /// Whether the peer needs log entries that have been purged, and so must receive a snapshot.
    pub needs_snapshot: bool,
}

impl Member {
    pub fn view(&self) -> &MemberView {
        &self.view
    }

    /// Updates the status view, and fails in-flight proposals if leadership was lost.
    pub(super) fn refresh_view(&mut self, ready: &mut ReadyOutcome) {
        let led = self.view.role == Role::Leader;
        let (role, term) = (self.core.role(), self.core.term());
        if led && (role != Role::Leader || term != self.view.term) {
            if ready.lost.is_none() {
                self.proposals.fail_all(LostCause::NotLeader, ready);
            }
            self.progress.forget_all();
        }
        let writable = self.is_writable();
        if writable && !self.view.writable && self.start == StartMode::ReplicaSetMember {
            // On becoming a writable leader, invalidate all pending writes: other leaders may have
            // changed the data that those writes were based on.
            ready.lost.get_or_insert(LostCause::NotLeader);
        }
        self.note_changes(role, term, writable, ready);
    }

    fn note_changes(&mut self, role: Role, term: Term, writable: bool, ready: &mut ReadyOutcome) {
        let leader = self.core.leader();
        let (stalled, partial) = (self.stalled, self.receiver.is_partial());
        let installing = self.receiver.progress();
        let corruption = self.resync.corruption().cloned();
        let now = &mut self.view;
        let membership_changed = !Arc::ptr_eq(&now.membership, self.core.membership());
        let same = now.role == role
            && now.term == term
            && now.leader == leader
            && now.writable == writable
            && now.partial == partial
            && now.installing == installing
            && now.stalled == stalled
            && now.corruption == corruption
            && now.halted == self.halted
            && now.is_disk_full == self.writer.is_disk_full()
            && now.blocks_election == self.delay.blocks_election()
            && now.node == self.node
            && !membership_changed;
        if same {
            return;
        }
        now.node = self.node;
        now.blocks_election = self.delay.blocks_election();
        now.is_disk_full = self.writer.is_disk_full();
        (now.role, now.term, now.leader, now.writable) = (role, term, leader, writable);
        (now.partial, now.installing, now.stalled) = (partial, installing, stalled);
        (now.halted, now.corruption) = (self.halted, corruption);
        if membership_changed {
            now.membership = self.core.membership().clone();
        }
        ready.changed = true;
    }

    pub(super) fn note_progress(&mut self, ready: &mut ReadyOutcome) {
        if self.view.role != Role::Leader {
            return;
        }
        let peers: Vec<PeerProgress> = self
            .core
            .peers()
            .into_iter()
            .map(|peer| PeerProgress {
                node: peer.node,
                durable: peer.matched,
                // Cap the peer's applied index at its Raft match index. A higher value may refer to
                // entries that the peer has since discarded.
                applied: self.progress.of(peer.node).min(peer.matched),
                active: peer.active,
                needs_snapshot: peer.needs_snapshot,
            })
            .collect();
        if *self.view.peers != peers {
            self.view.peers = Arc::new(peers);
            ready.progressed = true;
        }
    }
}
