//! Deterministic simulation of a replica set, single-threaded and driven by one seed.
//!
//! The production Raft members, logs, document stores and write-ordering core run over in-memory
//! engines. The network, disks, clocks, clients and operators are simulated, with fault injection,
//! and without sockets, wall clock or threads. The invariants in `checks` are verified during the
//! run and after recovery.

mod backup;
mod bucket;
mod checks;
mod clients;
mod damage;
mod digest;
mod disk;
mod faults;
mod forced_reconfig;
mod forgery;
mod instrumented;
mod lists;
mod network;
mod node;
mod node_events;
mod node_ids;
mod operator;
mod options;
mod peer_recovery;
mod planted;
mod primary;
mod random;
mod recovery;
mod restores;
mod tiering;
mod transfers;
mod world;

pub use planted::Planted;
pub use tiering::run_tiering_alone;

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Event counts of one or more runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunStats {
    pub events: u64,
    /// Number of terms that had a leader.
    pub elections: u64,
    pub crashes: u64,
    pub wipes: u64,
    /// Number of times a disk lost synced data.
    pub damages: u64,
    pub restored_copies: u64,
    /// Number of undetectable rollbacks of a whole machine.
    pub rollbacks: u64,
    pub snapshots: u64,
    pub memberships: u64,
    pub forced: u64,
    /// Number of acknowledged entries lost through forced reconfiguration.
    pub lost_by_force: u64,
    pub acknowledged: u64,
    pub reads: u64,
    /// Number of writes re-evaluated after a write conflict.
    pub write_conflicts: u64,
    /// Number of proposals to delete the record of an expired session.
    pub expired_sessions: u64,
    pub transactions: u64,
    pub split_transactions: u64,
    /// Number of point-in-time restores whose state hash was compared.
    pub restores: u64,
    pub backup_gaps: u64,
    /// Number of members that loaded their data from the backup.
    pub seedings: u64,
    /// Number of stores that adopted the table objects of a leader.
    pub adoptions: u64,
    pub collected_objects: u64,
}

impl RunStats {
    pub fn add(&mut self, other: &RunStats) {
        for (sum, one) in [
            (&mut self.events, other.events),
            (&mut self.elections, other.elections),
            (&mut self.crashes, other.crashes),
            (&mut self.wipes, other.wipes),
            (&mut self.damages, other.damages),
            (&mut self.restored_copies, other.restored_copies),
            (&mut self.rollbacks, other.rollbacks),
            (&mut self.snapshots, other.snapshots),
            (&mut self.memberships, other.memberships),
            (&mut self.forced, other.forced),
            (&mut self.lost_by_force, other.lost_by_force),
            (&mut self.acknowledged, other.acknowledged),
            (&mut self.reads, other.reads),
            (&mut self.write_conflicts, other.write_conflicts),
            (&mut self.expired_sessions, other.expired_sessions),
            (&mut self.transactions, other.transactions),
            (&mut self.split_transactions, other.split_transactions),
            (&mut self.restores, other.restores),
            (&mut self.backup_gaps, other.backup_gaps),
            (&mut self.seedings, other.seedings),
            (&mut self.adoptions, other.adoptions),
            (&mut self.collected_objects, other.collected_objects),
        ] {
            *sum = sum.saturating_add(one);
        }
    }
}

#[derive(Clone, Debug)]
pub struct RunOutcome {
    pub stats: RunStats,
    /// Hash of the event trace. Equal seeds give equal hashes.
    pub trace: u64,
    /// The violated invariant, if any.
    pub violation: Option<String>,
}

/// Runs one seed until it finishes or violates an invariant. With `narrate`, prints each
/// cluster-level event.
pub fn run(seed: u64, planted: Option<Planted>, narrate: bool) -> RunOutcome {
    finish(world::World::new(seed, planted, narrate))
}

/// Runs one seed in which the only fault is disk syncs that exceed the election timeout.
pub fn run_on_slow_disks(seed: u64) -> RunOutcome {
    let mut world = world::World::new(seed, None, false);
    world.options = world.options.only_stalling();
    finish(world)
}

fn finish(mut world: world::World) -> RunOutcome {
    let ended = catch_unwind(AssertUnwindSafe(|| world.run()));
    let violation = match ended {
        Ok(violation) => violation,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()));
            Some(format!("a member panicked: {}", text.unwrap_or_default()))
        }
    };
    RunOutcome { stats: world.stats(), trace: world.trace(), violation }
}
