//! Simulated operator that changes the replica set's membership.
//!
//! It completes joint consensus changes, replaces retired node ids as the server does, and
//! randomly adds, promotes and removes members.

use crate::clients::RunClient;
use crate::node_ids::slot_of;
use crate::options::MILLI;
use crate::planted::Planted;
use crate::world::{Event, World};
use quire_consensus::Membership;
use std::collections::BTreeSet;

/// Minimum number of voters.
const VOTERS_MIN: usize = 2;

impl World {
    pub fn step_operator(&mut self) {
        let pause = 50 * MILLI + self.random.below(300 * MILLI);
        self.after(pause, Event::Operator);
        self.force();
        let Some(slot) = self.leader() else { return };
        let Some(now) = self.membership(slot) else { return };
        self.settle_memberships(&now);

        let Some(next) = self.next_membership(slot, &now) else { return };
        if !self.keeps_majority(&next, |_| false) {
            return;
        }
        let at = self.now;
        let node = &mut self.nodes[slot];
        let (id, seconds) = (node.id, node.seconds(at));
        let Some(running) = &mut node.running else { return };
        if running.primary.propose_membership(&mut running.member, seconds, &next).is_ok() {
            self.possible_memberships.add(next.clone(), running.member.last());
            self.stats.memberships += 1;
            self.log_event(|_| {
                let Membership { voters, outgoing, learners, .. } = &next;
                format!("{id} proposes {voters:?} {outgoing:?} {learners:?}")
            });
        }
        self.step_node(slot);
        self.change_indexes(slot);
        self.expire_sessions(slot);
    }

    /// Expires the sessions whose writes no client will retry. The real server expires sessions by
    /// age, but the simulator knows exactly which are finished, so its invariants do not depend on
    /// a clock.
    fn expire_sessions(&mut self, slot: usize) {
        let too_early = self.planted == Some(Planted::ForgetTooEarly);
        let chance = if too_early { 1_000 } else { self.options.session_expiries };
        if chance == 0 || !self.random.chance(chance) {
            return;
        }
        let clients = self.clients.iter().filter(|_| !too_early);
        let active_sessions: BTreeSet<u32> = clients.filter_map(RunClient::open_session).collect();
        let at = self.now;
        let node = &mut self.nodes[slot];
        let seconds = node.seconds(at);
        let Some(running) = &mut node.running else { return };
        if !running.member.view().writable {
            return;
        }
        let can_expire = |session| !active_sessions.contains(&session);
        let count = running.primary.expire_sessions(&mut running.member, seconds, can_expire);
        if count > 0 {
            self.stats.expired_sessions += count;
            self.step_node(slot);
        }
    }

    fn change_indexes(&mut self, slot: usize) {
        if !self.random.chance(200) {
            return;
        }
        let at = self.now;
        let node = &mut self.nodes[slot];
        let seconds = node.seconds(at);
        let Some(running) = &mut node.running else { return };
        if !running.member.view().writable {
            return;
        }
        if running.primary.change_indexes(&mut running.member, seconds).is_some() {
            self.step_node(slot);
        }
    }

    fn next_membership(&mut self, slot: usize, now: &Membership) -> Option<Membership> {
        if now.is_joint() {
            return Some(now.leave_joint());
        }
        let leader = self.nodes[slot].id;
        if let Some(retired) = now.members().find(|id| self.is_retired(*id)) {
            return Some(self.replace_id(now, retired));
        }
        let rejoining = self.rejoining.clone();
        if let Some(next) = self.next_voter(slot, now, |id| rejoining.contains(&slot_of(id))) {
            return Some(next);
        }
        if now.voters.len() == 1 && self.stats.memberships < 3 {
            return self.first_membership(now);
        }
        if now.incarnation > 0 && now.voters.len() < VOTERS_MIN {
            return self.next_voter(slot, now, |_| true);
        }
        if self.calm || !self.random.chance(20 * self.options.memberships) {
            return None;
        }
        let outside: Vec<u64> = self
            .nodes
            .iter()
            .filter(|node| node.running.is_some())
            .map(|node| node.id)
            .filter(|id| !now.contains(*id))
            .collect();
        let learners: Vec<u64> = now.learners.iter().copied().collect();
        let others: Vec<u64> = now.members().filter(|id| *id != leader).collect();
        let added = self.random.pick(&outside).copied();
        let learner = self.random.pick(&learners).copied();
        let removed = self.random.pick(&others).copied();
        if now.incarnation > 0 {
            // Make no random membership changes after a forced reconfiguration: they could give
            // votes to members that still have the discarded log.
            return None;
        }
        match self.random.below(6) {
            0 | 1 => added.map(|id| {
                let mut next = now.clone();
                next.learners.insert(id);
                next
            }),
            2 => learner.map(|id| {
                let mut next = now.clone();
                next.learners.remove(&id);
                next.voters.insert(id);
                next
            }),
            3 => removed.map(|id| without(now, id)).filter(|next| next.voters.len() >= VOTERS_MIN),
            4 => {
                // Swap one voter for another through a joint configuration.
                let mut next = without(now, removed?);
                next.voters.insert(learner.or(added)?);
                next.learners = next.learners.difference(&next.voters).copied().collect();
                next.outgoing = now.voters.clone();
                (next.voters.len() >= VOTERS_MIN && next.voters != now.voters).then_some(next)
            }
            _ => Some(Membership { detail: self.now.to_be_bytes().to_vec(), ..now.clone() }),
        }
    }

    /// Removes a retired id, and adds the node's current id as a learner.
    fn replace_id(&mut self, now: &Membership, retired: u64) -> Membership {
        let slot = slot_of(retired);
        if now.is_voter(retired) {
            self.rejoining.insert(slot);
        }

        let mut target = without(now, retired);
        target.learners.insert(self.nodes[slot].id);
        now.step_towards(&target)
    }

    /// Promotes an eligible learner that has replicated from the leader.
    fn next_voter(
        &mut self,
        leader: usize,
        now: &Membership,
        is_eligible: impl Fn(u64) -> bool,
    ) -> Option<Membership> {
        let peers = self.nodes.get(leader)?.running.as_ref()?.member.view().peers.clone();
        let follows = |id: &u64| {
            let peer = peers.iter().find(|peer| peer.node == *id && is_eligible(*id));
            peer.is_some_and(|peer| peer.active && !peer.needs_snapshot && peer.durable.0 > 0)
        };
        let learners: Vec<u64> = now.learners.iter().copied().filter(follows).collect();
        let id = *self.random.pick(&learners)?;
        let mut next = now.clone();
        next.learners.remove(&id);
        next.voters.insert(id);
        Some(next)
    }

    /// Returns a Raft joint configuration that moves from the current voters to the simulation's
    /// initial set of voters.
    fn first_membership(&self, now: &Membership) -> Option<Membership> {
        let count = usize::try_from(self.options.voters).unwrap_or_default();
        let voters: BTreeSet<u64> = self.nodes.iter().take(count).map(|node| node.id).collect();
        Some(Membership { voters, outgoing: now.voters.clone(), ..now.clone() })
    }
}

fn without(now: &Membership, id: u64) -> Membership {
    let mut next = now.clone();
    next.voters.remove(&id);
    next.learners.remove(&id);
    next
}
