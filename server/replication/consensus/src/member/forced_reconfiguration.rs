//! Forced reconfiguration: an operator declares one member's log authoritative.
//!
//! That member becomes the only voter of a new incarnation of the replica set. Members with
//! diverging logs discard their entries. These may include acknowledged writes, so they are
//! archived. See `docs/src/design/0004-forced-reconfiguration.md`.

use crate::Membership;
use crate::incarnation::{first_term, incarnation_of, next_incarnation};
use crate::raft_core::Core;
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
}

/// Persists the Raft term that a forced reconfiguration starts. Returns the new membership, in
/// which `node` is the only voter.
pub(super) fn begin_incarnation(
    node: u64,
    log: &dyn LogStore,
    core: &Core,
    wall_seconds: u32,
) -> Result<Membership, LogError> {
    let HardState { term, commit, .. } = core.hard_state();
    let known = core.membership().incarnation.max(incarnation_of(term));
    let incarnation = next_incarnation(known, wall_seconds);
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

/// Whether this member's whole log precedes the forced reconfiguration that `term` follows.
pub(super) fn has_superseded_log(core: &Core, term: Term) -> bool {
    incarnation_of(term) > incarnation_of(core.last_term())
}
