//! Detects a leader whose log contradicts an entry that this member has committed.
//!
//! This happens only if disks lost acknowledged entries unnoticed. The majority continues without the entry,
//! so this member stops serving and replaces its history. See `docs/src/design/0006-divergence-detection.md`.

use crate::core::{Core, ELECTION_TICKS};
use quire_log::LogIndex;

#[derive(Default)]
pub(super) struct DivergenceDetector {
    suspected: Option<Divergence>,
}

struct Divergence {
    leader: u64,
    /// This member's log and the leader's differ at or before this index.
    at: LogIndex,
    age_ticks: usize,
}

impl DivergenceDetector {
    pub(super) fn is_suspected(&self) -> bool {
        self.suspected.is_some()
    }

    /// Records that the leader contradicts a committed entry, and returns whether the divergence is
    /// confirmed.
    ///
    /// One message may be forged or corrupt. Confirmation needs a second conflict an election
    /// timeout later, with no matching message in between.
    pub(super) fn record_conflict(&mut self, leader: u64, first: LogIndex, core: &Core) -> bool {
        if core.leader() != Some(leader) || core.agreed_with(leader, core.term()) >= first {
            return false;
        }
        let Some(known) = self.suspected.as_ref().filter(|known| known.leader == leader) else {
            tracing::warn!(
                target: "REPL",
                id = 7_200_002,
                peer = leader,
                entry = first.0,
                "Leader's log conflicts with a locally committed entry; not serving requests \
                 until the conflict is resolved"
            );
            self.suspected = Some(Divergence { leader, at: first, age_ticks: 0 });
            return false;
        };
        if known.age_ticks < ELECTION_TICKS {
            return false;
        }
        tracing::error!(
            target: "REPL",
            id = 7_200_083,
            leader,
            entry = first.0,
            "This member's history has diverged from the replica set; archiving the divergent log \
             entries and replacing the data with a snapshot"
        );
        self.clear();
        true
    }

    /// Clears a suspected log divergence if the logs have since been seen to match, or the leader
    /// has changed.
    pub(super) fn clear_if_refuted(&mut self, core: &Core) {
        self.suspected.take_if(|Divergence { leader, at, .. }| {
            core.agreed_with(*leader, core.term()) >= *at || core.leader() != Some(*leader)
        });
    }

    pub(super) fn clear(&mut self) {
        self.suspected = None;
    }

    pub(super) fn tick(&mut self) {
        if let Some(known) = &mut self.suspected {
            known.age_ticks = known.age_ticks.saturating_add(1);
        }
    }
}
