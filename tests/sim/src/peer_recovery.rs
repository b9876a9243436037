//! Planted bug: a member that has lost state keeps its id, and recovers from enough peers to overlap
//! every majority.
//!
//! Quire once did this. It is unsafe with five voters, because a leader or a candidate can complete
//! a majority with a forgotten message after the recovery.

use crate::network::LinkTraffic;
use crate::world::World;
use quire_log::{HardState, LogIndex, LogStore};

impl World {
    /// Gives a damaged node the highest term and the newest log of the first peers that answer.
    /// Returns false if too few are reachable.
    pub fn recover_from_peers(&mut self, slot: usize) -> bool {
        let id = self.nodes[slot].id;
        if !self.nodes[slot].may_lose_id {
            return true;
        }
        let Some(members) = self.leader().and_then(|leader| self.membership(leader)) else {
            return false;
        };

        let is_open =
            |from, to| self.network.hold_time(from, to, LinkTraffic::Other, self.now) == Some(0);
        let mut answers = Vec::new();
        for peer in self.nodes.iter().filter(|peer| members.is_voter(peer.id)) {
            if let Some(running) = &peer.running
                && is_open(slot, peer.slot)
                && is_open(peer.slot, slot)
            {
                answers.push((peer, running.log.as_ref()));
            }
        }
        answers.sort_by_cached_key(|_| self.random.next());
        let Some(answers) = answers.get(..members.voters.len().div_ceil(2)) else { return false };

        let log_end =
            |log: &dyn LogStore| (log.required_term(log.last_index()).ok(), log.last_index());
        let term = answers.iter().map(|(_, log)| log.hard_state().term).max().unwrap_or_default();
        let Some((newest, _)) = answers.iter().max_by_key(|(_, log)| log_end(*log)) else {
            return false;
        };

        let disk = newest.disk.copy(self.random.next());
        let is_recovered = disk.open_log(None, LogIndex::ZERO).is_ok_and(|log| {
            let spent_vote = HardState { term, vote: id, ..log.hard_state() };
            log.reset_identity(id).is_ok() && log.append(&[], Some(spent_vote)).is_ok()
        });
        self.nodes[slot].disk = disk;
        self.checks.lock().allow_forgetting(id);
        is_recovered
    }
}
