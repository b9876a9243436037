//! Tracks how far each follower has applied the log. Raft does not track this, so followers report
//! it to the leader.

use crate::message::{Message, Transport};
use crate::raft_core::ELECTION_TICKS;
use quire_log::LogIndex;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct AppliedProgress {
    peers: BTreeMap<u64, LogIndex>,
    reported: Option<(u64, LogIndex)>,
    report_age_ticks: usize,
}

impl AppliedProgress {
    pub(super) fn tick(&mut self) {
        self.report_age_ticks += 1;
        if self.report_age_ticks >= ELECTION_TICKS {
            // Send the applied index again, in case the last report was lost.
            self.reported = None;
        }
    }

    pub(super) fn report(&mut self, leader: u64, applied: LogIndex, transport: &dyn Transport) {
        if self.reported.replace((leader, applied)) != Some((leader, applied)) {
            self.report_age_ticks = 0;
            transport.send(leader, Message::Progress { applied });
        }
    }

    pub(super) fn record(&mut self, peer: u64, applied: LogIndex) {
        let known = self.peers.entry(peer).or_default();
        *known = (*known).max(applied);
    }

    pub(super) fn of(&self, peer: u64) -> LogIndex {
        self.peers.get(&peer).copied().unwrap_or_default()
    }

    pub(super) fn forget(&mut self, peer: u64) {
        self.peers.remove(&peer);
    }

    pub(super) fn forget_all(&mut self) {
        self.peers.clear();
    }
}
