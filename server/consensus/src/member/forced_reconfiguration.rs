//! Forced reconfiguration: an operator declares one member's log authoritative.
//!
//! That member becomes the only voter of a new incarnation of the replica set. Members with
//! diverging logs discard their entries. These may include acknowledged writes, so they are
//! archived. See `docs/src/design/0004-forced-reconfiguration.md`.

use crate::Membership;
use crate::core::Core;
use crate::incarnation::{first_term, incarnation_of};
use crate::message::{Consensus, ConsensusKind};
use quire_log::{Entry, HardState, LogError, LogIndex, LogStore, Term};
use std::sync::Arc;

/// The largest batch of entries passed to a [`DiscardedEntryArchive`], in bytes.
const ARCHIVE_BATCH_BYTES_MAX: usize = 4 << 20;

/// Archives the log entries that a member discards. They arrive in log order, possibly in several
/// batches.
pub trait DiscardedEntryArchive: Send + Sync {
    fn keep(&self, entries: &[Entry]);
}

/// Copies entries to a [`DiscardedEntryArchive`], if there is one, before they are discarded.
#[derive(Default)]
pub(super) struct DiscardArchive {
    keeper: Option<Arc<dyn DiscardedEntryArchive>>,
}

impl DiscardArchive {
    pub(super) fn new(keeper: Arc<dyn DiscardedEntryArchive>) -> DiscardArchive {
        DiscardArchive { keeper: Some(keeper) }
    }

    pub(super) fn save_from(&self, first: LogIndex, log: &dyn LogStore) {
        let Some(keeper) = &self.keeper else { return };
        let mut next = first.max(log.first_index());
        while next <= log.last_index() {
            let Ok(entries) = log.read(next.0..=log.last_index().0, ARCHIVE_BATCH_BYTES_MAX) else {
                return;
            };
            let Some(last) = entries.last().map(|entry| entry.index) else { return };
            keeper.keep(&entries);
            next = last.next();
        }
    }

    /// Archives the log before a snapshot replaces it. Needed only after a forced reconfiguration,
    /// which may have discarded any of the entries.
    pub(super) fn save_if_superseded(&self, term: Term, log: &dyn LogStore) {
        let last = log.term(log.last_index()).ok().flatten().unwrap_or_default();
        if incarnation_of(term) > incarnation_of(last) {
            self.save_from(LogIndex::ZERO, log);
        }
    }
}

/// Persists the Raft term that a forced reconfiguration starts. Returns the new membership, in
/// which `node` is the only voter.
pub(super) fn begin_incarnation(
    node: u64,
    log: &dyn LogStore,
    core: &Core,
) -> Result<Membership, LogError> {
    let HardState { term, commit, .. } = core.hard_state();
    let incarnation = core.membership().incarnation.max(incarnation_of(term)).saturating_add(1);
    log.append(&[], Some(HardState { term: first_term(incarnation), vote: 0, commit }))?;
    tracing::warn!(
        target: "REPL",
        id = 7_200_004,
        incarnation,
        "Forced reconfiguration: this member's data is now authoritative; writes acknowledged \
         only by other members are lost"
    );
    Ok(Membership { incarnation, ..Membership::alone(node) })
}

/// Whether the current term follows a forced reconfiguration that this member has not applied.
pub(super) fn has_stale_incarnation(core: &Core) -> bool {
    incarnation_of(core.term()) > core.membership().incarnation
}

/// Tags an outgoing append message with `incarnation`, the number of forced reconfigurations that
/// the sender has seen.
pub(super) fn mark(message: &mut Consensus, incarnation: u64) {
    if message.kind == ConsensusKind::Append && incarnation > 0 {
        message.context = incarnation.to_be_bytes().to_vec();
    }
}

/// Removes the sender's incarnation (its count of forced reconfigurations) from an append message
/// and returns it. Returns zero if the message carries none.
pub(super) fn take_mark(message: &mut Consensus) -> u64 {
    if message.kind != ConsensusKind::Append {
        return 0;
    }
    <[u8; 8]>::try_from(std::mem::take(&mut message.context)).map_or(0, u64::from_be_bytes)
}

/// Returns the first index at which an append message conflicts with this log, or zero if the logs
/// diverge before the message's first entry.
pub(super) fn first_difference(
    message: &Consensus,
    log: &dyn LogStore,
    committed: LogIndex,
) -> Option<LogIndex> {
    let differs = |index: LogIndex, term: Term| match log.term(index) {
        Ok(own) => own.is_some_and(|own| own != term),
        // An entry that was compacted out of the log cannot be compared, so assume that it differs.
        // That leads to a snapshot install, which is always safe.
        Err(error) => matches!(error, LogError::Compacted(_)),
    };
    if message.index <= committed && differs(message.index, message.log_term) {
        return Some(LogIndex::ZERO);
    }
    message.entries.iter().find(|entry| differs(entry.index, entry.term)).map(|e| e.index)
}
