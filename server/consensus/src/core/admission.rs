//! Validates peer messages before they reach the `raft` crate.
//!
//! The crate assumes that peers are correct and panics otherwise. Lost disks, forced
//! reconfigurations and corrupt messages can all violate that assumption.

use super::view::LogView;
use crate::message::{Consensus, ConsensusKind};
use quire_log::{LogIndex, Term};
use raft::{Raft, StateRole, Storage as _};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RejectedRaftMessage {
    /// The message is misaddressed, or no correct member could have sent it.
    Malformed,
    /// The leader's entry at this index conflicts with a locally committed one, so the histories
    /// have diverged.
    DivergedHistory(LogIndex),
}

/// Returns whether a follower is asking the leader to confirm an unexpectedly high term. Such
/// requests bypass the `raft` crate, which would treat them as stale or local.
pub(super) fn is_term_confirmation_request(raft: &Raft<LogView>, message: &Consensus) -> bool {
    message.kind == ConsensusKind::AppendResponse
        && message.reject
        && message.term.0 < raft.term
        && message.to == raft.id
        && raft.state == StateRole::Leader
}

pub(super) fn check(raft: &Raft<LogView>, message: &Consensus) -> Result<(), RejectedRaftMessage> {
    let addressed = message.to == raft.id && message.from != raft.id && message.from != 0;
    if !addressed || message.term.0 == 0 {
        return Err(RejectedRaftMessage::Malformed);
    }
    let last = raft.raft_log.last_index();
    match message.kind {
        ConsensusKind::Append => check_append(raft, message),
        // A heartbeat's commit index must not be past the end of the local log.
        ConsensusKind::Heartbeat if message.commit.0 > last && message.term.0 >= raft.term => {
            Err(RejectedRaftMessage::Malformed)
        }
        ConsensusKind::AppendResponse if !message.reject && message.index.0 > last => {
            Err(RejectedRaftMessage::Malformed)
        }
        ConsensusKind::Vote | ConsensusKind::PreVote
            if message.context != b"" && message.context != raft::CAMPAIGN_TRANSFER =>
        {
            Err(RejectedRaftMessage::Malformed)
        }
        // Snapshots are handled outside the Raft core.
        ConsensusKind::SnapshotOffer => Err(RejectedRaftMessage::Malformed),
        _ => Ok(()),
    }
}

fn check_append(raft: &Raft<LogView>, message: &Consensus) -> Result<(), RejectedRaftMessage> {
    let mut index = message.index;
    let mut term = message.log_term;
    // Reject a previous term of zero at a non-zero index: the `raft` crate reports term zero for
    // indexes past the log's end, so the append would wrongly match.
    if (term.0 == 0) != (index.0 == 0) {
        return Err(RejectedRaftMessage::Malformed);
    }
    for entry in &message.entries {
        let follows = entry.index.0 == index.0.saturating_add(1) && entry.term >= term;
        if !follows || entry.term.0 == 0 {
            return Err(RejectedRaftMessage::Malformed);
        }
        (index, term) = (entry.index, entry.term);
    }
    if term > message.term {
        return Err(RejectedRaftMessage::Malformed);
    }
    if message.term.0 < raft.term {
        return Ok(());
    }
    // Detect conflicts between the message and committed entries. Only entries whose term is still
    // known can be checked: those in the log, and the last one purged from it.
    let contradicts = |index: LogIndex, term: Term| {
        index.0 <= raft.raft_log.committed
            && raft.store().first_index().is_ok_and(|first| index.0.saturating_add(1) >= first)
            && raft.raft_log.term(index.0).is_ok_and(|own| own != term.0)
    };
    let before = std::iter::once((message.index, message.log_term));
    let positions = before.chain(message.entries.iter().map(|entry| (entry.index, entry.term)));
    let mut differing = positions.filter(|(index, term)| contradicts(*index, *term));
    differing.next().map_or(Ok(()), |(index, _)| Err(RejectedRaftMessage::DivergedHistory(index)))
}
