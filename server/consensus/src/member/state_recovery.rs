//! Recovers the Raft state of a member that does not know its earlier votes and acknowledgements.
//!
//! This happens if that record is lost, or the data directory is a possibly stale copy. The member
//! neither votes nor acknowledges entries until it has replies from enough peers to overlap every
//! majority. Their highest term and log position bound its earlier votes and acknowledgements. See
//! `docs/src/design/0002-state-recovery.md`.

use super::outbox::MemberOutbox;
use crate::Membership;
use crate::core::Core;
use crate::incarnation::is_impossible_term;
use crate::message::{Message, PeerLogPosition};
use quire_log::{Gap, HardState, LogError, LogStore};
use std::collections::{BTreeMap, BTreeSet};

const REQUEST_INTERVAL_TICKS: usize = 2;

pub(super) struct StateRecovery {
    node: u64,
    /// A request id that distinguishes replies to this process from delayed replies sent before a
    /// restart.
    token: u64,
    ticks: usize,
    peer_positions: BTreeMap<u64, PeerLogPosition>,
}

impl StateRecovery {
    pub(super) fn new(node: u64, token: u64) -> StateRecovery {
        StateRecovery { node, token, ticks: 0, peer_positions: BTreeMap::new() }
    }

    pub(super) fn tick(&mut self, members: &Membership, outbox: &mut MemberOutbox) {
        if self.ticks.is_multiple_of(REQUEST_INTERVAL_TICKS) {
            for node in members.voters.union(&members.outgoing).filter(|node| **node != self.node) {
                outbox.push(*node, Message::PositionRequest { token: self.token });
            }
        }
        self.ticks = self.ticks.wrapping_add(1);
    }

    /// Records a peer's reported term and log position. Returns false if the reply is stale or
    /// invalid.
    pub(super) fn record(&mut self, from: u64, token: u64, here: PeerLogPosition) -> bool {
        let is_valid = token == self.token && !is_impossible_term(here.term);
        if is_valid {
            self.peer_positions.insert(from, here);
        }
        is_valid
    }

    pub(super) fn has_quorum(&self, members: &Membership) -> bool {
        let has_quorum = |voters: &BTreeSet<u64>| {
            let others = voters.iter().filter(|node| **node != self.node);
            let peer_positions: Vec<_> = others.map(|node| self.peer_positions.get(node)).collect();
            let sure = peer_positions.iter().flatten().filter(|here| here.is_sure).count();
            let majority = voters.len() / 2 + 1;
            peer_positions.iter().all(Option::is_some) || sure > voters.len() - majority
        };
        has_quorum(&members.voters) && has_quorum(&members.outgoing)
    }

    /// Persists the highest term and log position that the peers reported. After an error, the
    /// peers are asked again.
    pub(super) fn conclude(&mut self, log: &dyn LogStore, core: &Core) -> Result<(), LogError> {
        self.ticks = 0;
        let peer_positions = std::mem::take(&mut self.peer_positions);
        let own = core.hard_state();
        if let Some(term) =
            peer_positions.values().map(|here| here.term).max().filter(|term| *term >= own.term)
        {
            // This member may already have voted in the highest term that its peers reported.
            // Record a vote for itself in that term, so that it cannot vote twice.
            log.append(&[], Some(HardState { term, vote: self.node, ..own }))?;
        }
        let furthest = peer_positions
            .values()
            .map(|here| here.last)
            .max_by_key(|(index, term)| (*term, *index));
        let gap = furthest.map(|(through, term)| Gap { through, term });
        log.set_gap(gap.filter(|gap| !gap.is_closed_by(core.end())))?;
        tracing::info!(
            target: "REPL",
            id = 7_200_085,
            heard = peer_positions.len(),
            "Recovered the term and log position from peers; resuming participation in the \
             replica set"
        );
        Ok(())
    }
}

/// Whether this member must first recover its Raft state from peers. False if it knows no voters to
/// ask.
pub(super) fn is_needed(log: &dyn LogStore, core: &Core) -> bool {
    log.gap() == Some(Gap::UNKNOWN) && !core.membership().voters.is_empty()
}

/// Returns this member's term and last log position, to report to a peer that is recovering its
/// lost Raft state. The position includes entries that this member acknowledged but has since lost.
pub(super) fn location(lost: Option<Gap>, core: &Core) -> PeerLogPosition {
    let last = match lost {
        Some(gap) if gap != Gap::UNKNOWN => (gap.through, gap.term),
        _ => core.end(),
    };
    PeerLogPosition { term: core.term(), last, is_sure: lost != Some(Gap::UNKNOWN) }
}

/// Ends Raft state recovery once this member reaches the leader's commit index. Needed if the
/// member knows no voters to query.
pub(super) fn end_if_caught_up(log: &dyn LogStore, core: &Core) {
    if log.gap() != Some(Gap::UNKNOWN) || !core.is_caught_up_follower() {
        return;
    }
    match log.set_gap(None) {
        Ok(()) => tracing::info!(
            target: "REPL",
            id = 7_200_081,
            "The Raft log has recovered its lost entries and again contains all committed entries"
        ),
        Err(error) => tracing::warn!(
            target: "STORAGE",
            id = 7_200_082,
            error = %error,
            "Failed to record on disk that the Raft log has recovered its lost entries"
        ),
    }
}
