//! Fault injection: disks that are emptied, lose synced data, or are restored from a copy.
//!
//! These faults strike at any time, also while entries and votes are in flight. The only limit is
//! that of the fault model: a majority of the voters keeps its disks.

use crate::disk::RunDisk;
use crate::node::{DiskCopy, RunNode};
use crate::node_ids::slot_of;
use crate::world::World;
use quire_consensus::Membership;
use quire_log::{FileDamage, LogIndex, LogStore, StateMachine};
use std::collections::BTreeSet;

impl World {
    pub fn wipe(&mut self, slot: usize) {
        if self.may_lose(slot) {
            self.stats.wipes += 1;
            self.stop_and_damage(slot, "disk emptied", |_| RunDisk::empty());
        }
    }

    /// Stops a process and damages its log so that acknowledged entries are missing on restart.
    pub fn damage_log(&mut self, slot: usize) {
        if !self.may_lose(slot) {
            return;
        }
        let seed = self.random.next();
        let kinds = [
            Some(FileDamage::NewestGone),
            Some(FileDamage::NewestEmpty),
            Some(FileDamage::LastSectorZero),
            Some(FileDamage::AllGone),
            Some(FileDamage::BitFlipped(seed)),
            // Roll the log back to its state at process start.
            None,
        ];
        let kind = self.random.pick(&kinds).copied().flatten();

        self.stats.damages += 1;
        self.checks.lock().damaged(slot);
        let what = format!("log damaged: {kind:?}");
        self.stop_and_damage(slot, &what, |disk| disk.with_damaged_log(kind, seed));
    }

    pub fn sometimes_copy_disk(&mut self, slot: usize) {
        let node = &mut self.nodes[slot];
        let Some(running) = &node.running else { return };
        if self.options.restored_copies == 0 || (node.copy.is_some() && self.random.chance(800)) {
            return;
        }
        node.copy = Some(DiskCopy {
            disk: node.disk.copy(self.random.next()),
            id: node.id,
            term: running.log.hard_state().term,
            membership: running.member.view().membership.clone(),
        });
    }

    /// Restores an older file copy of the disk, which the member can detect.
    pub fn restore_copy(&mut self, slot: usize) {
        let Some(copy) = self.nodes[slot].copy.as_ref().filter(|_| self.may_lose(slot)) else {
            return;
        };
        let disk = copy.disk.copy(self.random.next());

        self.stats.restored_copies += 1;
        self.stop_and_damage(slot, "disk restored from a copy", |_| disk);
    }

    /// Restores a snapshot of the whole machine, which the member cannot detect. This is outside
    /// the fault model, unless the member forgets only entries that all other members have.
    pub fn roll_back_machine(&mut self, slot: usize) {
        let node = &self.nodes[slot];
        let (Some(copy), Some(running)) = (&node.copy, &node.running) else { return };
        let view = running.member.view();
        let last = running.member.last();

        let forgets_only_entries = copy.id == node.id
            && copy.term == running.member.term()
            && copy.membership == view.membership
            && self.leader().is_some_and(|leader| leader != slot);
        let is_replicated = view.membership.members().all(|id| self.has_applied(id, last));
        if !forgets_only_entries || !is_replicated || !self.may_lose(slot) {
            return;
        }

        let disk = copy.disk.copy(self.random.next());
        disk.mark_as_original();
        self.stats.rollbacks += 1;
        self.checks.lock().rolled_back(node.id, last);
        self.stop_and_damage(slot, "machine rolled back", |_| disk);
    }

    fn stop_and_damage(
        &mut self,
        slot: usize,
        what: &str,
        damage: impl FnOnce(&RunDisk) -> RunDisk,
    ) {
        self.log_event(|world| format!("{}: {what}", world.nodes[slot].id));
        let node = &mut self.nodes[slot];
        node.stop();
        node.disk = damage(&node.disk);
        node.may_lose_id = true;

        self.answer_clients(slot);
        let pause = self.random.below(self.options.repair_time);
        self.restart_after(slot, pause);
    }

    /// Returns whether the replica set can recover from the loss of this node's disk by itself.
    fn may_lose(&self, slot: usize) -> bool {
        let victim = &self.nodes[slot];
        let is_unfit = |node: &RunNode| node.slot == slot || node.is_installing;
        let mut memberships = self.possible_memberships.memberships.iter();

        victim.running.is_some()
            && self.survivor.is_none()
            && memberships.all(|membership| self.keeps_majority(membership, is_unfit))
    }

    /// Returns whether a majority of the voters keeps its node ids, not counting unfit nodes.
    pub fn keeps_majority(
        &self,
        membership: &Membership,
        is_unfit: impl Fn(&RunNode) -> bool,
    ) -> bool {
        let is_majority = |voters: &BTreeSet<u64>| {
            let intact = self.nodes.iter().filter(|node| !node.may_lose_id && !is_unfit(node));
            intact.filter(|node| voters.contains(&node.id)).count() * 2 > voters.len()
        };
        is_majority(&membership.voters)
            && (!membership.is_joint() || is_majority(&membership.outgoing))
    }

    /// Forgets all other memberships once every voter has applied the leader's.
    pub fn settle_memberships(&mut self, current: &Membership) {
        let last_index = self.possible_memberships.last_index;
        let is_settled = current.voters.iter().all(|&id| {
            self.has_applied(id, last_index)
                && self.membership(slot_of(id)).as_deref() == Some(current)
        });
        if is_settled && current.incarnation >= self.stats.forced {
            self.possible_memberships.memberships = vec![current.clone()];
        }
    }

    fn has_applied(&self, id: u64, index: LogIndex) -> bool {
        let node = &self.nodes[slot_of(id)];
        let running = node.running.as_ref().filter(|_| node.id == id);
        running.is_some_and(|running| running.documents.applied().index >= index)
    }
}
