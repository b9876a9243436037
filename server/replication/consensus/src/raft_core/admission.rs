//! Validates peer messages before they reach the `raft` crate.
//!
//! The crate assumes that peers are correct and panics otherwise. Lost disks, forced
//! reconfigurations and corrupt messages can all violate that assumption.

use super::view::LogView;
use crate::message::{Consensus, ConsensusKind};
use quire_log::{LogIndex, Term};
use raft::{Raft, Storage as _};

/// Returns whether the message is addressed to this member, and safe to pass to the `raft` crate.
pub(super) fn is_valid(raft: &Raft<LogView>, message: &Consensus) -> bool {
    let addressed = message.to == raft.id && message.from != raft.id && message.from != 0;
    if !addressed || message.term.0 == 0 {
        return false;
    }
    let last = raft.raft_log.last_index();
    match message.kind {
        ConsensusKind::Append => is_valid_append(raft, message),
        // A heartbeat's commit index must not be past the end of the local log.
        ConsensusKind::Heartbeat if message.commit.0 > last && message.term.0 >= raft.term => false,
        ConsensusKind::AppendResponse if !message.reject && message.index.0 > last => false,
        ConsensusKind::Vote | ConsensusKind::PreVote
            if message.context != b"" && message.context != raft::CAMPAIGN_TRANSFER =>
        {
            false
        }
        // Snapshots are handled outside the Raft core.
        ConsensusKind::SnapshotOffer => false,
        _ => true,
    }
}

fn is_valid_append(raft: &Raft<LogView>, message: &Consensus) -> bool {
    let mut index = message.index;
    let mut term = message.log_term;
    // Reject a previous term of zero at a non-zero index: the `raft` crate reports term zero for
    // indexes past the log's end, so the append would wrongly match.
    if (term.0 == 0) != (index.0 == 0) {
        return false;
    }
    for entry in &message.entries {
        let follows = entry.index.0 == index.0.saturating_add(1) && entry.term >= term;
        if !follows || entry.term.0 == 0 {
            return false;
        }
        (index, term) = (entry.index, entry.term);
    }
    if term > message.term {
        return false;
    }
    if message.term.0 < raft.term {
        return true;
    }
    // The crate panics on a conflict with a committed entry. Only entries whose term is still
    // known can be checked: those in the log, and the last one purged from it.
    let contradicts = |index: LogIndex, term: Term| {
        index.0 <= raft.raft_log.committed
            && raft.store().first_index().is_ok_and(|first| index.0.saturating_add(1) >= first)
            && raft.raft_log.term(index.0).is_ok_and(|own| own != term.0)
    };
    let before = std::iter::once((message.index, message.log_term));
    let mut positions = before.chain(message.entries.iter().map(|entry| (entry.index, entry.term)));
    !positions.any(|(index, term)| contradicts(index, term))
}
