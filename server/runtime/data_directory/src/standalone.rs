//! Opens the Raft replica of a server that was started without `--replSet`.
//!
//! Data written by a standalone server is opened as a single-node replica set. Data written by a
//! replica set member is opened read-only, for inspection or export: local writes would make it
//! diverge permanently from the other members. It stays writable only if the member is its set's
//! sole voter.

use crate::stores;
use quire_consensus::{
    Candidacy, Membership, RecoveryError, Replica, ReplicaContext, ReplicaOptions, Retention,
    StartMode, belongs_to_replica_set, commit_log_of_single_member, establish_identity,
};
use quire_log::{Completeness, Fatal, FatalKind, LogStore, StateMachine};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The log retention for a replica set member's data opened without `--replSet`. The log is never
/// truncated, because the other members may still need all of it.
const RETAIN_ALL: Retention = Retention::Size { bytes: u64::MAX, seconds: 0 };

/// Timeout for replaying the log, and for the single-node election, on a heavily loaded machine.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Opens the replica without contacting other members. `retention` applies only if the data does
/// not belong to a replica set.
pub fn open(
    log: Arc<dyn LogStore>,
    machine: Arc<dyn StateMachine>,
    retention: Retention,
) -> Result<Replica, RecoveryError> {
    let is_member = belongs_to_replica_set(&*log, &*machine)?;
    let start = if is_member { StartMode::ReplicaSetMember } else { StartMode::Standalone };
    let node = establish_identity(&*log, &*machine, start, stores::new_node_id())?;

    if !is_member {
        let options = ReplicaOptions { node, retention, ..ReplicaOptions::default() };
        return Replica::open(log, machine, options);
    }
    if machine.completeness() == Completeness::Partial || machine.has_no_data() {
        return Err(RecoveryError::Partial);
    }

    commit_log_of_single_member(&*log, &*machine)?;
    let committed = log.hard_state().commit;
    let options = ReplicaOptions { node, retention: RETAIN_ALL, ..ReplicaOptions::default() };
    let replica = Replica::join(log, machine.clone(), options, ReplicaContext::default())?;
    replica.set_candidacy(1, Candidacy { is_electable: false, delay_ticks: 0 });
    // Wait for committed entries to be applied, since they may change the membership.
    wait_until(|| replica.applied().index >= committed || replica.view().corruption.is_some());
    if let Some(reason) = replica.view().corruption {
        return Err(Fatal { reason: reason.to_string(), kind: FatalKind::Corruption }.into());
    }
    let accepts_writes = is_only_voter(machine.as_ref(), node);
    if accepts_writes {
        replica.set_candidacy(2, Candidacy { is_electable: true, delay_ticks: 0 });
        replica.campaign();
        wait_until(|| replica.is_writable());
    } else if replica.applied().index < committed && machine.is_paused() {
        let reason =
            "cannot apply the log while compactions are behind; check the access to the bucket";
        return Err(Fatal::retryable(reason).into());
    }
    log_startup_warning(accepts_writes);
    Ok(replica)
}

fn wait_until(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    while !condition() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(1));
    }
}

pub fn is_only_voter(machine: &dyn StateMachine, node: u64) -> bool {
    let membership = machine.configuration().and_then(|payload| Membership::decode(&payload));
    membership
        .is_some_and(|membership| !membership.is_joint() && membership.voters.iter().eq([&node]))
}

fn log_startup_warning(accepts_writes: bool) {
    let consequence = match accepts_writes {
        true => "writes are accepted because the replica set has no other voting member",
        false => {
            "the server is read-only because writes would not be replicated to the other members"
        }
    };
    tracing::warn!(
        target: "REPL",
        id = 7_100_082,
        ctx = "initandlisten",
        tag = "startupWarnings",
        consequence,
        "The data belongs to a member of a replica set, and the server was started without --replSet"
    );
}
