//! Fault injection: loss of a majority, followed by a forced reconfiguration.
//!
//! The simulated operator makes one surviving member the only voter, and adds the other members as
//! learners. They return later with whatever data they have.

use crate::node::RunNode;
use crate::world::World;
use quire_consensus::{Membership, incarnation_of};
use quire_log::{StateMachine, Term};

impl World {
    /// Cuts power to a majority of voters, at most once per run. The voter with the lowest applied
    /// index survives.
    pub fn lose_majority(&mut self, _: usize) {
        let applied = |node: &RunNode| {
            let running = node.running.as_ref()?;
            let voter = running.member.view().membership.is_voter(node.id);
            let fit = voter && !running.member.view().partial;
            fit.then(|| (running.documents.applied().index, node.slot))
        };
        let Some((_, slot)) = self.nodes.iter().filter_map(applied).min() else { return };
        let id = self.nodes[slot].id;
        let Some(running) = &self.nodes[slot].running else { return };
        let view = running.member.view();
        let members = view.membership.clone();
        let voters: Vec<u64> = members.voters.iter().copied().collect();
        let is_fit =
            members.is_voter(id) && !members.is_joint() && voters.len() > 2 && !view.partial;
        if self.stats.forced > 0 || self.survivor.is_some() || !is_fit {
            return;
        }
        let kept = self.random.below((voters.len() as u64).div_ceil(2));
        let others = voters.iter().filter(|voter| **voter != id);
        let lost: Vec<u64> =
            others.skip(usize::try_from(kept).unwrap_or_default()).copied().collect();
        for other in 0..self.nodes.len() {
            if lost.contains(&self.nodes[other].id) {
                let power = self.random.next();
                self.crash(other, Some(power));
            }
        }
        self.log_event(|_| format!("{lost:?} are lost; forcing a reconfiguration on {id}"));
        self.survivor = Some(id);
        self.force();
    }

    /// Forces a single-voter configuration on the survivor, then adds the other members. Called
    /// repeatedly until complete.
    pub fn force(&mut self) {
        let Some(id) = self.survivor else { return };
        let Some(slot) = self.nodes.iter().position(|node| node.id == id) else { return };
        let Some(running) = &self.nodes[slot].running else { return };

        // After a crash during the command, the term can be ahead of every membership. The operator
        // must then repeat the command.
        let incarnation = incarnation_of(running.member.term());
        let is_forced =
            |members: &Membership| incarnation > 0 && members.incarnation == incarnation;

        let applied = running.documents.configuration();
        let applied = applied.and_then(|payload| Membership::decode(&payload));
        if applied.is_some_and(|now| is_forced(&now) && now.members().count() > 1) {
            self.survivor = None;
            self.stats.forced += 1;
            return;
        }
        let alone = |members: &Membership| is_forced(members) && members.voters.len() == 1;
        if !alone(&running.member.view().membership) && !self.force_single_voter(slot) {
            return;
        }
        let Some(running) = &self.nodes[slot].running else { return };
        let view = running.member.view();
        if view.writable && view.membership.learners.is_empty() {
            self.add_others_as_learners(slot);
        }
    }

    fn force_single_voter(&mut self, slot: usize) -> bool {
        let Some(running) = &self.nodes[slot].running else { return false };
        if running.member.view().partial {
            return false;
        }
        let forced = self.run_or_crash(slot, |running| running.member.force());
        if !matches!(forced, Some(Ok(()))) {
            return false;
        }
        let Some(node) = self.nodes.get(slot).filter(|node| node.running.is_some()) else {
            return false;
        };
        if let Some(running) = &node.running {
            // The forced configuration began in the term before the election that it triggered.
            let from = Term(running.member.term().0 - 1);
            let applied = running.documents.applied().index;
            let committed = running.member.committed();
            let log = running.log.inner.as_ref();
            self.checks.lock().forced(from, log, applied, committed);
        }
        self.log_event(|world| {
            format!("{} forced a single-voter configuration", world.nodes[slot].id)
        });
        self.step_node(slot);
        true
    }

    fn add_others_as_learners(&mut self, slot: usize) {
        let at = self.now;
        let others = self.nodes.iter().map(|node| node.id).collect::<Vec<u64>>();
        let node = &mut self.nodes[slot];
        let (id, seconds) = (node.id, node.seconds(at));
        let Some(running) = &mut node.running else { return };
        let members = running.member.view().membership.clone();
        let learners = others.into_iter().filter(|other| *other != id).collect();
        let target = Membership { learners, ..Membership::clone(&members) };
        let next = members.step_towards(&target);
        let kept = crate::lists::read_lists(&running.documents);
        if running.primary.propose_membership(&mut running.member, seconds, &next).is_ok() {
            self.possible_memberships.add(next.clone(), running.member.last());
            self.checks.lock().history.forced(kept.values().flatten().copied().collect());
            self.log_event(|_| format!("{id} adds {:?} as learners", next.learners));
        }
        self.step_node(slot);
    }
}
