//! Where a member stands, as others may see it.
//!
//! Owns noticing that it changed: whoever leads, what is lost with leadership, how far the others
//! are.

use super::{InstallProgress, Member, SettledWork};
use crate::options::Start;
use crate::proposal::LostCause;
use crate::{Membership, Role};
use quire_log::{Gap, LogIndex, Term};
use std::sync::Arc;

/// A member as it sees itself.
#[derive(Clone, Debug, Default)]
pub struct MemberView {
    pub node: u64,
    pub role: Role,
    pub term: Term,
    /// The leader, where it is known.
    pub leader: Option<u64>,
    /// It leads, has applied the whole committed past, and is not handing over.
    pub writable: bool,
    pub membership: Arc<Membership>,
    /// The state is not whole: a copy is needed or on its way.
    pub partial: bool,
    pub arriving: Option<InstallProgress>,
    /// Entries that it had acknowledged were lost with a part of its disk, and are not here again yet.
    pub missing: Option<Gap>,
    /// The leader has committed something else than is committed here.
    pub contradicted: bool,
    /// Committed entries cannot be applied at the moment.
    pub stalled: bool,
    /// Why a committed entry can never be applied to this state, which must be replaced.
    pub corruption: Option<Arc<str>>,
    /// The log failed for good.
    pub halted: bool,
    /// The other members, as the leader sees them.
    pub peers: Arc<Vec<PeerProgress>>,
}

impl MemberView {
    pub(crate) fn is_alone(&self) -> bool {
        self.membership.members().all(|member| member == self.node)
    }
}

/// How far another member is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerProgress {
    pub node: u64,
    /// In its log, synced.
    pub durable: LogIndex,
    pub applied: LogIndex,
    /// It has answered within the last election timeout.
    pub active: bool,
    /// It is too far behind for the log.
    pub needs_copy: bool,
}

impl Member {
    pub fn view(&self) -> &MemberView {
        &self.view
    }

    /// Compares with what was last known, and notes what follows.
    pub(super) fn take_stock(&mut self, settled: &mut SettledWork) {
        let led = self.view.role == Role::Leader;
        let (role, term) = (self.core.role(), self.core.term());
        if led && (role != Role::Leader || term != self.view.term) {
            if settled.lost.is_none() {
                self.proposals.fail_all(LostCause::NotLeader, settled);
            }
            self.progress.forget_all();
        }
        let writable = self.is_writable();
        if writable && !self.view.writable && self.start == Start::InSet {
            // Plans of an earlier time were made over what others may have changed since.
            settled.lost.get_or_insert(LostCause::NotLeader);
        }
        self.note_changes(role, term, writable, settled);
    }

    fn note_changes(&mut self, role: Role, term: Term, writable: bool, settled: &mut SettledWork) {
        let leader = self.core.leader();
        let (stalled, partial) = (self.applier.is_stalled(), self.receiver.is_partial());
        let arriving = self.receiver.progress();
        let (missing, contradicted) = (self.missing(), self.divergence.is_suspected());
        let corruption = self.resync.corruption().cloned();
        let now = &mut self.view;
        let membership_changed = !Arc::ptr_eq(&now.membership, self.core.membership());
        let same = now.role == role
            && now.term == term
            && now.leader == leader
            && now.writable == writable
            && now.partial == partial
            && now.arriving == arriving
            && (now.missing, now.contradicted) == (missing, contradicted)
            && now.stalled == stalled
            && now.corruption == corruption
            && now.halted == self.halted
            && now.node == self.node
            && !membership_changed;
        if same {
            return;
        }
        now.node = self.node;
        (now.role, now.term, now.leader, now.writable) = (role, term, leader, writable);
        (now.partial, now.arriving, now.stalled) = (partial, arriving, stalled);
        (now.halted, now.corruption) = (self.halted, corruption);
        (now.missing, now.contradicted) = (missing, contradicted);
        if membership_changed {
            now.membership = self.core.membership().clone();
        }
        settled.changed = true;
    }

    /// Compares how far the others are with what was last known.
    pub(super) fn note_progress(&mut self, settled: &mut SettledWork) {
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
                // Of a history that it gave up it may have applied more.
                applied: self.progress.of(peer.node).min(peer.matched),
                active: peer.active,
                needs_copy: peer.needs_copy,
            })
            .collect();
        if *self.view.peers != peers {
            self.view.peers = Arc::new(peers);
            settled.progressed = true;
        }
    }
}
