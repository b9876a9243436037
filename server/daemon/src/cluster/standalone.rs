//! The replica of a server that was started without a set.
//!
//! Owns the two kinds of data that it may meet. Its own are a set of one, and taken as such. Those of a
//! member of a replica set are for an operator who wants to read them, check them or copy them out by
//! themselves: what was written past the other members would contradict them for ever, so only a member
//! that is alone in its set takes writes.

use crate::storage::stores;
use quire_consensus::{
    Candidacy, Membership, RecoveryError, Replica, ReplicaOptions, Retention, Surroundings,
};
use quire_log::{Completeness, EntryKind, Fatal, FatalKind, LogStore, StateMachine};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The log of a member is its set's, whose other members may need all of it.
const WHOLE: Retention = Retention::Size { bytes: u64::MAX, seconds: 0 };

/// How long applying what is there, and an election among one, may take on a machine that has much else to
/// do.
const PATIENCE: Duration = Duration::from_secs(30);

/// Where a new set's configuration is to be found in its log.
const FOUNDING_ENTRIES: u64 = 8;
const FOUNDING_BYTES: usize = 1 << 20;

/// Opens what there is, without looking for anybody else. `retention` is for a log of its own.
pub(crate) fn open(
    log: Arc<dyn LogStore>,
    machine: Arc<dyn StateMachine>,
    retention: Retention,
) -> Result<Replica, RecoveryError> {
    let node = stores::node_of(log.as_ref())?;
    if machine.configuration().is_none() && !begins_a_set(log.as_ref())? {
        let options = ReplicaOptions { node, retention, ..ReplicaOptions::default() };
        return Replica::open(log, machine, options);
    }
    if machine.completeness() == Completeness::Partial || machine.has_no_data() {
        return Err(RecoveryError::Partial);
    }
    let committed = log.hard_state().commit;
    let options = ReplicaOptions { node, retention: WHOLE, ..ReplicaOptions::default() };
    let replica = Replica::join(log, machine.clone(), options, Surroundings::default())?;
    replica.set_candidacy(1, Candidacy { stands: false, delay_ticks: 0 });
    // What was not applied yet may say who belongs to the set.
    wait_until(|| replica.applied().index >= committed || replica.view().corruption.is_some());
    if let Some(reason) = replica.view().corruption {
        return Err(Fatal { reason: reason.to_string(), kind: FatalKind::Corruption }.into());
    }
    let takes_writes = is_alone(machine.as_ref(), node);
    if takes_writes {
        replica.set_candidacy(2, Candidacy { stands: true, delay_ticks: 0 });
        replica.campaign();
        wait_until(|| replica.is_writable());
    }
    tell(takes_writes);
    Ok(replica)
}

/// Whether a log that may not be applied yet is that of a set: its configuration is among the first entries.
pub(crate) fn begins_a_set(log: &dyn LogStore) -> Result<bool, RecoveryError> {
    let first = log.first_index().0;
    let entries = log.read(first..=first.saturating_add(FOUNDING_ENTRIES), FOUNDING_BYTES)?;
    Ok(entries.iter().any(|entry| entry.kind == EntryKind::Configuration))
}

fn wait_until(holds: impl Fn() -> bool) {
    let patience = Instant::now() + PATIENCE;
    while !holds() && Instant::now() < patience {
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Whether nobody else has a say in what is written.
fn is_alone(machine: &dyn StateMachine, node: u64) -> bool {
    let membership = machine.configuration().and_then(|payload| Membership::decode(&payload));
    membership
        .is_some_and(|membership| !membership.is_joint() && membership.voters.iter().eq([&node]))
}

fn tell(takes_writes: bool) {
    let consequence = match takes_writes {
        true => "it takes writes, as its set has no other member that votes",
        false => "it can only be read, as the other members would not hear of writes",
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
