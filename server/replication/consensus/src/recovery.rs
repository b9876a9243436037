//! Startup recovery of a Raft member.
//!
//! Checks that the log and the state machine belong together, and derives the initial hard state
//! and membership.

use crate::Membership;
use crate::identity::check_nothing_lost;
use crate::incarnation::incarnation_of;
use crate::options::StartMode;
use quire_log::{
    AppliedPosition, Completeness, Entry, EntryKind, Fatal, HardState, LogError, LogIndex,
    LogStore, StateMachine,
};

/// Why a node cannot start from its data directory.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Apply(#[from] Fatal),
    #[error(
        "the log ends at entry {log_last} but the data holds entry {applied}: \
         the log directory is older than the data directory or was replaced"
    )]
    LogBehindData { log_last: LogIndex, applied: LogIndex },
    #[error(
        "the log ends at entry {log_last} but entries up to {acknowledged} were acknowledged: the \
         end of the log was lost or the log was replaced by an older copy"
    )]
    Missing { log_last: LogIndex, acknowledged: LogIndex },
    #[error(
        "the data directory is a copy, its file 'log.acknowledged' is missing, or its stored term \
         or vote is invalid"
    )]
    UntrustedState,
    #[error(
        "the log begins at entry {log_first} but the data ends at entry {applied}: \
         the data directory is older than the log directory or was replaced. Restore both from the \
         same copy, or start a replica set member with an empty dbpath"
    )]
    DataBehindLog { log_first: LogIndex, applied: LogIndex },
    #[error(
        "log entry {applied} does not match the last entry applied to the data: the log directory \
         belongs to different data or was replaced"
    )]
    HistoryMismatch { applied: LogIndex },
    #[error(
        "the data directory belongs to a replica set member; start the server with --replSet and \
         the replica set name"
    )]
    BelongsToReplicaSet,
    #[error("the data is incomplete: initial sync from another member is required or in progress")]
    Partial,
    #[error(
        "the stored replica set configuration has an unsupported format; it may require a newer \
         version"
    )]
    UnknownConfiguration,
}

/// Checks that the log and state belong together, and completes an interrupted snapshot install.
/// Returns true if the state is incomplete and needs a snapshot.
pub(crate) fn check(log: &dyn LogStore, machine: &dyn StateMachine) -> Result<bool, RecoveryError> {
    check_nothing_lost(log, machine)?;

    match machine.completeness() {
        Completeness::Partial => return Ok(true),
        Completeness::Installed => match restart_log_after_snapshot(log, machine) {
            // The installed snapshot is older than the start of the log, so another snapshot is
            // needed.
            Err(RecoveryError::DataBehindLog { .. }) => return Ok(true),
            followed => followed?,
        },
        Completeness::Complete => {}
    }
    let applied = machine.applied();
    if applied.index.next() < log.first_index() {
        let log_first = log.first_index();
        return Err(RecoveryError::DataBehindLog { log_first, applied: applied.index });
    }
    check_history(log, applied)?;
    Ok(false)
}

/// Checks that the state machine's last applied entry matches the log at the same index.
fn check_history(log: &dyn LogStore, applied: AppliedPosition) -> Result<(), RecoveryError> {
    let AppliedPosition { index, term, timestamp } = applied;
    if index == LogIndex::ZERO {
        return Ok(());
    }
    let mut same = log.term(index)? == Some(term);
    if same && index >= log.first_index() {
        let entries = log.read(index.0..=index.0, 1)?;
        same = entries.first().is_some_and(|entry| entry.timestamp == timestamp);
    }
    if same { Ok(()) } else { Err(RecoveryError::HistoryMismatch { applied: index }) }
}

/// Aligns the log with an installed snapshot. Later entries that are consistent with the snapshot
/// are kept, because this member acknowledged them. A log that predates a forced reconfiguration is
/// discarded.
pub(crate) fn restart_log_after_snapshot(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<(), RecoveryError> {
    let AppliedPosition { index, term, .. } = machine.applied();
    let log_first = log.first_index();
    let last_term = log.required_term(log.last_index())?;
    if incarnation_of(term) > incarnation_of(last_term) {
        log.append(&[], Some(HardState { commit: LogIndex::ZERO, ..log.hard_state() }))?;
        log.restart_after(index, term)?;
    } else if index.next() < log_first {
        return Err(RecoveryError::DataBehindLog { log_first, applied: index });
    } else if log.term(index)? == Some(term) {
        if index >= log_first {
            log.compact(index)?;
        }
    } else {
        log.restart_after(index, term)?;
    }
    machine.log_restarted()?;
    Ok(())
}

/// Returns whether the log has entries, but none that ties it to a replica set. Such a log was
/// written by a standalone server, with the same indexes and terms as every other history.
pub(crate) fn has_standalone_log(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<bool, RecoveryError> {
    // The first entry is the same in all histories.
    Ok(log.last_index() > LogIndex(1) && !belongs_to_replica_set(log, machine)?)
}

/// Returns whether the data or the unapplied log has a replica set configuration, or a snapshot was
/// being installed.
pub fn belongs_to_replica_set(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<bool, RecoveryError> {
    Ok(machine.configuration().is_some()
        || machine.completeness() != Completeness::Complete
        || last_unapplied_configuration(log, machine)?.is_some())
}

/// Records the whole log as committed if the replica set has a single member, which commits an entry
/// by syncing it. The stored commit index lags, and a copy cannot advance it by an election.
pub fn commit_log_of_single_member(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<(), RecoveryError> {
    let stored = log.hard_state();
    if stored.commit >= log.last_index() {
        return Ok(());
    }

    let latest = match last_unapplied_configuration(log, machine)? {
        Some(entry) if entry.index > stored.commit => return Ok(()),
        Some(entry) => Membership::decode(&entry.payload),
        None => machine.configuration().and_then(|payload| Membership::decode(&payload)),
    };

    if latest.is_some_and(|latest| !latest.is_joint() && latest.members().count() == 1) {
        log.append(&[], Some(HardState { commit: log.last_index(), ..stored }))?;
    }
    Ok(())
}

fn last_unapplied_configuration(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<Option<Entry>, LogError> {
    const READ_BYTES: usize = 4 << 20;

    let last = log.last_index();
    let mut next = machine.applied().index.next().max(log.first_index());
    let mut found = None;
    while next <= last {
        let entries = log.read(next.0..=last.0, READ_BYTES)?;
        next = entries.last().ok_or(LogError::Compacted(next))?.index.next();
        found = entries.into_iter().rfind(|entry| entry.kind == EntryKind::Configuration).or(found);
    }
    Ok(found)
}

pub(crate) fn membership(
    machine: &dyn StateMachine,
    start: StartMode,
    node: u64,
) -> Result<Membership, RecoveryError> {
    match (machine.configuration(), start) {
        (None, StartMode::Standalone) => Ok(Membership::alone(node)),
        (None, StartMode::ReplicaSetMember) => Ok(Membership::default()),
        (Some(_), StartMode::Standalone) => Err(RecoveryError::BelongsToReplicaSet),
        (Some(payload), StartMode::ReplicaSetMember) => {
            Membership::decode(&payload).ok_or(RecoveryError::UnknownConfiguration)
        }
    }
}

/// Returns the last applied log position, or zero if a snapshot is only partly installed, since the
/// stored position may then lie outside the log.
pub(crate) fn applied(machine: &dyn StateMachine, partial: bool) -> AppliedPosition {
    if partial { AppliedPosition::default() } else { machine.applied() }
}

/// Returns the initial hard state. The stored commit index may lag, so it is raised to the applied
/// index.
pub(crate) fn hard_state(
    log: &dyn LogStore,
    machine: &dyn StateMachine,
) -> Result<HardState, RecoveryError> {
    let kept = log.hard_state();
    let last_term = log.required_term(log.last_index())?;
    let commit = kept.commit.max(machine.applied().index).min(log.last_index());
    let commit = commit.max(LogIndex(log.first_index().0.saturating_sub(1)));
    let vote = if last_term > kept.term { 0 } else { kept.vote };
    Ok(HardState { term: kept.term.max(last_term), vote, commit })
}
