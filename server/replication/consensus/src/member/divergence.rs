//! Detects a leader whose log contradicts this member's.
//!
//! Raft overwrites uncommitted entries by itself. A contradicted *committed* entry means that the
//! replica set has continued without it, after a forced reconfiguration or an undetected rollback
//! of a disk. Once the leader has confirmed the conflict, the member replaces its whole history.
//! See `docs/src/design/0006-divergence-detection.md`.

use super::forced_reconfiguration::has_superseded_log;
use crate::message::{Consensus, ConsensusKind, LeaderClaim};
use crate::raft_core::Core;
use quire_log::{LogError, LogIndex, LogStore, Term};

/// The first position that a leader's message and this member's log disagree about.
pub(super) struct LogConflict {
    pub(super) claim: LeaderClaim,
    /// The logs are known to be equal before this index.
    pub(super) differs_from: LogIndex,
}

/// Compares an append or a snapshot offer of a current leader with this member's log. Uncommitted
/// entries are compared only if a forced reconfiguration may have abandoned them.
pub(super) fn find_conflict(
    message: &Consensus,
    log: &dyn LogStore,
    core: &Core,
) -> Option<LogConflict> {
    let has_position = matches!(message.kind, ConsensusKind::Append | ConsensusKind::SnapshotOffer);
    if !has_position || message.term < core.term() {
        return None;
    }

    // A log with an entry of the leader's incarnation already continues the new history, and its
    // entries may be part of a majority.
    let is_superseded = has_superseded_log(core, message.term);
    let differs = |index: LogIndex, term: Term| match log.term(index) {
        Ok(own) => own.is_some_and(|own| own != term),
        // Terms never decrease along a log, so no purged entry has a later term than the last one.
        Err(LogError::Compacted(_)) => is_superseded || term > core.last_term(),
        Err(_) => false,
    };
    let conflict = |index, log_term, differs_from| LogConflict {
        claim: LeaderClaim { term: message.term, is_conflict: true, index, log_term },
        differs_from,
    };

    if message.index <= core.committed() && differs(message.index, message.log_term) {
        return Some(conflict(message.index, message.log_term, LogIndex::ZERO));
    }

    let compared_through = if is_superseded { core.last() } else { core.committed() };
    let mut compared = message.entries.iter().take_while(|entry| entry.index <= compared_through);
    let entry = compared.find(|entry| differs(entry.index, entry.term))?;
    Some(conflict(entry.index, entry.term, entry.index))
}
