//! The nemesis: the faults that a chaos run injects, and their order.
//!
//! Every kind of fault occurs once before any kind repeats, so a short run covers them all.

mod inject;

pub(crate) use inject::inject;

use crate::cluster::NodeDiskFault;
use quire_tests::Random;

/// The kinds of fault. A run must inject each at least once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    Kill,
    Pause,
    Partition,
    OneWayPartition,
    Slow,
    StepDown,
    Terminate,
    LoseDisk,
    DiskFault,
    Reconfigure,
    BackupOutage,
}

pub(crate) const KINDS: &[FaultKind] = &[
    FaultKind::Kill,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::OneWayPartition,
    FaultKind::Slow,
    FaultKind::StepDown,
    FaultKind::Terminate,
    FaultKind::LoseDisk,
    FaultKind::DiskFault,
    FaultKind::Reconfigure,
    FaultKind::BackupOutage,
];

/// A specific fault and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChaosFault {
    Kill(FaultTarget),
    KillTwo,
    KillAll,
    Pause(FaultTarget),
    PauseTwo,
    /// Partitions a node from the other members; clients can still reach it.
    Isolate(FaultTarget),
    /// Partitions a node from both members and clients.
    IsolateCompletely(FaultTarget),
    /// A partial partition: two members cannot reach each other, but the third reaches both.
    PartitionPrimaryFromOne,
    PartitionSecondaries,
    /// Blocks a node's outgoing traffic to other members.
    BlockOutgoing(FaultTarget),
    /// Blocks a node's incoming traffic from other members.
    BlockIncoming(FaultTarget),
    Slow(FaultTarget),
    StepDown,
    Terminate(FaultTarget),
    /// Kills a node and deletes its data, so that it must rejoin with a new identity.
    LoseDisk(FaultTarget),
    DiskFault(FaultTarget, NodeDiskFault),
    /// Removes a secondary from the replica set until faults are healed.
    Remove,
    /// Raises a secondary's priority.
    Prefer,
    /// Makes the backup destination unreachable.
    BackupOutage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultTarget {
    Primary,
    Secondary,
}

use FaultTarget::{Primary, Secondary};

const FAULTS: &[(FaultKind, ChaosFault)] = &[
    (FaultKind::Kill, ChaosFault::Kill(Primary)),
    (FaultKind::Kill, ChaosFault::Kill(Secondary)),
    (FaultKind::Kill, ChaosFault::KillTwo),
    (FaultKind::Kill, ChaosFault::KillAll),
    (FaultKind::Pause, ChaosFault::Pause(Primary)),
    (FaultKind::Pause, ChaosFault::Pause(Secondary)),
    (FaultKind::Pause, ChaosFault::PauseTwo),
    (FaultKind::Partition, ChaosFault::Isolate(Primary)),
    (FaultKind::Partition, ChaosFault::IsolateCompletely(Primary)),
    (FaultKind::Partition, ChaosFault::IsolateCompletely(Secondary)),
    (FaultKind::Partition, ChaosFault::PartitionPrimaryFromOne),
    (FaultKind::Partition, ChaosFault::PartitionSecondaries),
    (FaultKind::OneWayPartition, ChaosFault::BlockOutgoing(Primary)),
    (FaultKind::OneWayPartition, ChaosFault::BlockOutgoing(Secondary)),
    (FaultKind::OneWayPartition, ChaosFault::BlockIncoming(Primary)),
    (FaultKind::OneWayPartition, ChaosFault::BlockIncoming(Secondary)),
    (FaultKind::Slow, ChaosFault::Slow(Primary)),
    (FaultKind::Slow, ChaosFault::Slow(Secondary)),
    (FaultKind::StepDown, ChaosFault::StepDown),
    (FaultKind::Terminate, ChaosFault::Terminate(Primary)),
    (FaultKind::Terminate, ChaosFault::Terminate(Secondary)),
    (FaultKind::LoseDisk, ChaosFault::LoseDisk(Primary)),
    (FaultKind::LoseDisk, ChaosFault::LoseDisk(Secondary)),
    (FaultKind::DiskFault, ChaosFault::DiskFault(Primary, NodeDiskFault::FullLog)),
    (FaultKind::DiskFault, ChaosFault::DiskFault(Secondary, NodeDiskFault::FullLog)),
    (FaultKind::DiskFault, ChaosFault::DiskFault(Primary, NodeDiskFault::FullData)),
    (FaultKind::DiskFault, ChaosFault::DiskFault(Secondary, NodeDiskFault::FullData)),
    (FaultKind::DiskFault, ChaosFault::DiskFault(Primary, NodeDiskFault::SlowLog)),
    (FaultKind::Reconfigure, ChaosFault::Remove),
    (FaultKind::Reconfigure, ChaosFault::Prefer),
    (FaultKind::BackupOutage, ChaosFault::BackupOutage),
];

/// Draws faults in random order, cycling through all kinds.
pub(crate) struct FaultSchedule {
    random: Random,
    /// For each kind, the faults not yet drawn in this cycle.
    left: Vec<(FaultKind, Vec<ChaosFault>)>,
    kinds: Vec<FaultKind>,
}

impl FaultSchedule {
    pub(crate) fn new(random: Random) -> FaultSchedule {
        FaultSchedule {
            random,
            left: KINDS.iter().map(|kind| (*kind, Vec::new())).collect(),
            kinds: Vec::new(),
        }
    }

    pub(crate) fn draw(&mut self) -> (FaultKind, ChaosFault) {
        if self.kinds.is_empty() {
            self.kinds = KINDS.to_vec();
            self.random.shuffle(&mut self.kinds);
        }
        let kind = self.kinds.pop().unwrap_or(FaultKind::Kill);
        let of_kind = FAULTS.iter().filter(|(own, _)| *own == kind).map(|(_, fault)| *fault);
        let left = self.left.iter_mut().find(|(own, _)| *own == kind).map(|(_, left)| left);
        let Some(left) = left else { return (kind, ChaosFault::KillAll) };
        if left.is_empty() {
            left.extend(of_kind);
            self.random.shuffle(left);
        }
        (kind, left.pop().unwrap_or(ChaosFault::KillAll))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_kind_is_drawn_before_repeats() {
        let mut deck = FaultSchedule::new(Random::new(5));
        for _ in 0..4 {
            let drawn: BTreeSet<FaultKind> = KINDS.iter().map(|_| deck.draw().0).collect();
            assert_eq!(drawn.len(), KINDS.len());
        }
    }

    #[test]
    fn every_fault_is_eventually_drawn() {
        let mut deck = FaultSchedule::new(Random::new(9));
        let drawn: Vec<ChaosFault> = (0..KINDS.len() * 6).map(|_| deck.draw().1).collect();
        for (_, fault) in FAULTS {
            assert!(drawn.contains(fault), "{fault:?}");
        }
    }
}
