//! The faults that `/healthz` and `/livez` report. See design record 0019.

use quire_consensus::{Replica, Stall};
use quire_execution::DiskSpaceLevel;
use std::fmt;

#[derive(Clone, Copy, Debug)]
pub enum HealthFault {
    Stalled(Stall),
    LogFailed,
    DiskFull,
}

impl HealthFault {
    /// Returns the replica's current fault. Waits neither for the disk nor for a client thread.
    pub(crate) fn of(replica: &Replica, disk_space: DiskSpaceLevel) -> Option<HealthFault> {
        let view = replica.view();
        if view.halted {
            return Some(HealthFault::LogFailed);
        }

        let is_disk_full = view.is_disk_full || disk_space != DiskSpaceLevel::Plenty;
        replica.stall().map(HealthFault::Stalled).or(is_disk_full.then_some(HealthFault::DiskFull))
    }

    /// Returns whether a supervisor should restart the server. A restart does not repair a hung or
    /// full disk, and would repeat a long apply step.
    pub(crate) fn needs_restart(self) -> bool {
        match self {
            HealthFault::LogFailed | HealthFault::Stalled(Stall::ClientThreads) => true,
            HealthFault::DiskFull | HealthFault::Stalled(Stall::Storage | Stall::Apply) => false,
        }
    }
}

impl fmt::Display for HealthFault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HealthFault::Stalled(stall) => write!(formatter, "{stall}"),
            HealthFault::DiskFull => formatter.write_str("the disk is full; free some space"),
            HealthFault::LogFailed => formatter
                .write_str("the Raft log has failed; check the disk and restart the server"),
        }
    }
}
