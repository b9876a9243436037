//! Fault injection: disks that lose synced data.
//!
//! A replica set loses nothing if only one disk is damaged at a time, so damage is injected only
//! when all members are up and the previous victim has recovered.

use crate::node::RunNode;
use crate::options::MILLI;
use crate::world::{Event, World};
use quire_log::{FileDamage, LogStore};

impl World {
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
        self.stop_and_damage(slot, |node| node.disk = node.disk.with_damaged_log(kind, seed));
        self.log_event(|world| format!("{}: log damaged: {kind:?}", world.nodes[slot].id));
    }

    /// Restores a member's whole disk from an older backup. The backup is either a file copy, which
    /// the member can detect, or a machine snapshot, which it cannot. A machine snapshot is used
    /// only when all members are caught up and another member is the leader.
    pub fn restore_from_backup(&mut self, slot: usize) {
        let is_snapshot = self.random.chance(300);
        let ends = self.nodes.iter().map(|node| {
            let running = node.running.as_ref()?;
            Some((running.member.term(), running.log.last_index(), running.member.committed()))
        });
        let ends: Vec<_> = ends.collect();
        let are_equal = ends.iter().all(|end| end.is_some() && *end == ends[0]);
        let is_known = !is_snapshot || (are_equal && self.leader().is_some_and(|at| at != slot));
        if !self.may_lose(slot) || !is_known {
            return;
        }
        let Some(older) = self.nodes[slot].backup.take() else { return };
        if is_snapshot {
            older.mark_as_original();
        }
        self.stop_and_damage(slot, |node| node.disk = older);
        let id = self.nodes[slot].id;
        self.checks.lock().restored_from_backup(id);
        self.log_event(|_| format!("{id}: disk restored from an older backup"));
    }

    fn stop_and_damage(&mut self, slot: usize, damage: impl FnOnce(&mut RunNode)) {
        let id = self.nodes[slot].id;
        let node = &mut self.nodes[slot];
        node.running = None;
        damage(node);
        self.checks.lock().damaged(id);
        self.stats.damages += 1;
        self.answer_clients(slot);
        let pause = self.random.below(2_000 * MILLI);
        self.after(pause, Event::Start(slot));
    }
}
