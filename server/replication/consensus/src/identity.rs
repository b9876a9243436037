//! Chooses the Raft id under which a node starts.
//!
//! Raft assumes that a node never forgets a vote or an acknowledged entry. Invariant: **an id is
//! used only by a log that remembers everything that was sent under it.** A member that may have
//! forgotten something therefore takes a new id, and keeps its log and its data. To its peers, the
//! old node has crashed for ever, and the new one counts towards no majority until the leader has
//! added it. Both are ordinary Raft. See `docs/src/design/0002-state-recovery.md`.

use crate::incarnation::is_impossible_term;
use crate::{RecoveryError, StartMode};
use quire_log::{Completeness, HardState, LogIndex, LogStore, StateLoss, StateMachine};

/// Returns the id under which this log and data may be opened. `unused_id` becomes the id of a new
/// log, and of one that may have forgotten something. It must never have been used before.
///
/// Fails for a standalone server that has lost entries, because no peer can resend them.
pub fn establish_identity(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
    start: StartMode,
    unused_id: u64,
) -> Result<u64, RecoveryError> {
    match start {
        StartMode::Standalone => standalone_identity(log, machine, unused_id),
        StartMode::ReplicaSetMember => member_identity(log, machine, unused_id),
    }
}

/// Fails if the log may have forgotten something under its current id.
pub(crate) fn check_nothing_lost(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<(), RecoveryError> {
    let log_last = log.last_index();
    if is_behind_data(log, machine)? {
        return Err(RecoveryError::LogBehindData { log_last, applied: machine.applied().index });
    }

    match log.state_loss() {
        Some(StateLoss::Entries { acknowledged }) => {
            Err(RecoveryError::Missing { log_last, acknowledged })
        }
        Some(StateLoss::Vote | StateLoss::Copy | StateLoss::MissingRecord) => {
            Err(RecoveryError::UntrustedState)
        }
        None if is_impossible_term(log.hard_state().term) => Err(RecoveryError::UntrustedState),
        None => Ok(()),
    }
}

/// A copy of a standalone server also takes a new id, because its original may have become a
/// member of a replica set since.
fn standalone_identity(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
    unused_id: u64,
) -> Result<u64, RecoveryError> {
    let node = log.identity().unwrap_or(unused_id);
    match check_nothing_lost(log, machine) {
        Ok(()) => log.set_identity(node)?,
        Err(RecoveryError::UntrustedState) => {
            tracing::warn!(
                target: "STORAGE",
                id = 7_100_075,
                last = log.last_index().0,
                "The file 'log.acknowledged', which records the last acknowledged Raft log entry, \
                 is missing or was copied, so lost writes cannot be detected; the log itself is \
                 consistent"
            );
            log.reset_identity(unused_id)?;
            return Ok(unused_id);
        }
        Err(lost_entries) => return Err(lost_entries),
    }
    Ok(node)
}

fn member_identity(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
    unused_id: u64,
) -> Result<u64, RecoveryError> {
    // After a crash during seeding, the data is ahead of a log that has acknowledged no entry.
    let is_intact = log.identity().is_some() && log.state_loss().is_none();
    if is_intact && log.last_index() == LogIndex::ZERO {
        continue_after_data(log, machine)?;
    }

    let Err(reason) = check_nothing_lost(log, machine) else {
        let node = log.identity().unwrap_or(unused_id);
        log.set_identity(node)?;
        return Ok(node);
    };
    tracing::error!(
        target: "REPL",
        id = 7_200_087,
        reason = %reason,
        "This member may have lost acknowledged entries or votes; it takes a new node id, and \
         does not count towards a majority until the primary has added it again"
    );

    // The id changes first, because the repairs below destroy the evidence.
    log.reset_identity(unused_id)?;
    continue_after_data(log, machine)?;
    if is_impossible_term(log.hard_state().term) {
        let term = log.required_term(log.last_index())?;
        log.append(&[], Some(HardState { term, vote: 0, ..log.hard_state() }))?;
    }
    Ok(unused_id)
}

/// Restarts a log that ends before the applied data.
fn continue_after_data(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<(), RecoveryError> {
    if !is_behind_data(log, machine)? {
        return Ok(());
    }

    // The log must not start after the durable data, and its term must not be below an entry's.
    machine.flush()?;
    let applied = machine.applied();
    let stored = log.hard_state();
    let restarted = HardState {
        term: stored.term.max(applied.term),
        vote: if applied.term > stored.term { 0 } else { stored.vote },
        commit: stored.commit.min(applied.index),
    };
    log.append(&[], Some(restarted))?;
    Ok(log.restart_after(applied.index, applied.term)?)
}

/// Returns whether the log is older than the data. A log from before a forced reconfiguration can be
/// longer, so terms are compared too.
fn is_behind_data(log: &dyn LogStore, machine: &dyn StateMachine) -> Result<bool, RecoveryError> {
    let applied = machine.applied();
    let last = log.last_index();
    Ok(machine.completeness() == Completeness::Complete
        && (applied.index > last || applied.term > log.required_term(last)?))
}
