//! The nemesis: the faults that a chaos run injects, and their order.
//!
//! Every kind of fault occurs once before any kind repeats, so a short run covers them all.

mod inject;

pub(crate) use inject::inject;

use crate::cluster::{DataLoss, NodeDiskFault};
use crate::data_directory::LogDamage;
use quire_harness::Random;
use std::collections::BTreeMap;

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
    RestoreCopy,
    DamageLog,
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
    FaultKind::RestoreCopy,
    FaultKind::DamageLog,
    FaultKind::DiskFault,
    FaultKind::Reconfigure,
    FaultKind::BackupOutage,
];

/// The kinds of fault after which a member must rejoin under a new Raft node id.
pub(crate) const DATA_LOSS_KINDS: &[FaultKind] =
    &[FaultKind::LoseDisk, FaultKind::RestoreCopy, FaultKind::DamageLog];

/// A specific fault and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChaosFault {
    Kill(FaultTarget),
    KillMajority,
    KillAll,
    Pause(FaultTarget),
    PauseMajority,
    /// Partitions a node from the other members; clients can still reach it.
    Isolate(FaultTarget),
    /// Partitions a node from both members and clients.
    IsolateCompletely(FaultTarget),
    /// Partitions the largest minority, including the primary, from the other members.
    IsolateMinority,
    /// A partial partition: two members cannot reach each other, but the others reach both.
    PartitionPrimaryFromOne,
    PartitionSecondaries,
    /// Blocks a node's outgoing traffic to other members.
    BlockOutgoing(FaultTarget),
    /// Blocks a node's incoming traffic from other members.
    BlockIncoming(FaultTarget),
    /// Blocks the traffic from the primary to one secondary.
    BlockLinkFromPrimary,
    /// Blocks the traffic from one secondary to the primary.
    BlockLinkToPrimary,
    Slow(FaultTarget),
    StepDown,
    Terminate(FaultTarget),
    /// Kills a node, damages its data, and usually restarts it while other faults are still active.
    LoseData(FaultTarget, DataLoss),
    DiskFault(FaultTarget, NodeDiskFault),
    /// Removes a secondary from the replica set until faults are healed.
    Remove,
    /// Raises a secondary's priority.
    Prefer,
    /// Makes the backup destination unreachable.
    BackupOutage,
}

impl ChaosFault {
    pub(crate) fn kind(self) -> FaultKind {
        match self {
            Self::Kill(_) | Self::KillMajority | Self::KillAll => FaultKind::Kill,
            Self::Pause(_) | Self::PauseMajority => FaultKind::Pause,
            Self::Isolate(_)
            | Self::IsolateCompletely(_)
            | Self::IsolateMinority
            | Self::PartitionPrimaryFromOne
            | Self::PartitionSecondaries => FaultKind::Partition,
            Self::BlockOutgoing(_)
            | Self::BlockIncoming(_)
            | Self::BlockLinkFromPrimary
            | Self::BlockLinkToPrimary => FaultKind::OneWayPartition,
            Self::Slow(_) => FaultKind::Slow,
            Self::StepDown => FaultKind::StepDown,
            Self::Terminate(_) => FaultKind::Terminate,
            Self::LoseData(_, DataLoss::EmptyDirectory) => FaultKind::LoseDisk,
            Self::LoseData(_, DataLoss::RestoreOwnCopy | DataLoss::RestorePeerCopy) => {
                FaultKind::RestoreCopy
            }
            Self::LoseData(_, DataLoss::Log(_)) => FaultKind::DamageLog,
            Self::DiskFault(..) => FaultKind::DiskFault,
            Self::Remove | Self::Prefer => FaultKind::Reconfigure,
            Self::BackupOutage => FaultKind::BackupOutage,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultTarget {
    Primary,
    Secondary,
}

use FaultTarget::{Primary, Secondary};

const FAULTS: &[ChaosFault] = &[
    ChaosFault::Kill(Primary),
    ChaosFault::Kill(Secondary),
    ChaosFault::KillMajority,
    ChaosFault::KillAll,
    ChaosFault::Pause(Primary),
    ChaosFault::Pause(Secondary),
    ChaosFault::PauseMajority,
    ChaosFault::Isolate(Primary),
    ChaosFault::IsolateCompletely(Primary),
    ChaosFault::IsolateCompletely(Secondary),
    ChaosFault::IsolateMinority,
    ChaosFault::PartitionPrimaryFromOne,
    ChaosFault::PartitionSecondaries,
    ChaosFault::BlockOutgoing(Primary),
    ChaosFault::BlockOutgoing(Secondary),
    ChaosFault::BlockIncoming(Primary),
    ChaosFault::BlockIncoming(Secondary),
    ChaosFault::BlockLinkFromPrimary,
    ChaosFault::BlockLinkToPrimary,
    ChaosFault::Slow(Primary),
    ChaosFault::Slow(Secondary),
    ChaosFault::StepDown,
    ChaosFault::Terminate(Primary),
    ChaosFault::Terminate(Secondary),
    ChaosFault::LoseData(Primary, DataLoss::EmptyDirectory),
    ChaosFault::LoseData(Secondary, DataLoss::EmptyDirectory),
    ChaosFault::LoseData(Primary, DataLoss::RestoreOwnCopy),
    ChaosFault::LoseData(Secondary, DataLoss::RestoreOwnCopy),
    ChaosFault::LoseData(Primary, DataLoss::RestorePeerCopy),
    ChaosFault::LoseData(Secondary, DataLoss::RestorePeerCopy),
    ChaosFault::LoseData(Primary, DataLoss::Log(LogDamage::Truncate)),
    ChaosFault::LoseData(Secondary, DataLoss::Log(LogDamage::Truncate)),
    ChaosFault::LoseData(Primary, DataLoss::Log(LogDamage::FlipBit)),
    ChaosFault::LoseData(Secondary, DataLoss::Log(LogDamage::FlipBit)),
    ChaosFault::LoseData(Primary, DataLoss::Log(LogDamage::RemoveSegments)),
    ChaosFault::LoseData(Secondary, DataLoss::Log(LogDamage::RemoveSegments)),
    ChaosFault::LoseData(Primary, DataLoss::Log(LogDamage::RemoveAcknowledgementFile)),
    ChaosFault::LoseData(Secondary, DataLoss::Log(LogDamage::RemoveAcknowledgementFile)),
    ChaosFault::DiskFault(Primary, NodeDiskFault::FullLog),
    ChaosFault::DiskFault(Secondary, NodeDiskFault::FullLog),
    ChaosFault::DiskFault(Primary, NodeDiskFault::FullData),
    ChaosFault::DiskFault(Secondary, NodeDiskFault::FullData),
    ChaosFault::DiskFault(Primary, NodeDiskFault::SlowLog),
    ChaosFault::Remove,
    ChaosFault::Prefer,
    ChaosFault::BackupOutage,
];

/// Draws faults in random order, cycling through the given kinds.
pub(crate) struct FaultSchedule {
    random: Random,
    kinds: &'static [FaultKind],
    /// The kinds not yet drawn in this cycle.
    kinds_left: Vec<FaultKind>,
    /// For each kind, the faults to draw before any of them repeats.
    faults_left: BTreeMap<FaultKind, Vec<ChaosFault>>,
}

impl FaultSchedule {
    pub(crate) fn new(kinds: &'static [FaultKind], random: Random) -> FaultSchedule {
        FaultSchedule { random, kinds, kinds_left: Vec::new(), faults_left: BTreeMap::new() }
    }

    pub(crate) fn draw(&mut self) -> ChaosFault {
        if self.kinds_left.is_empty() {
            self.kinds_left = self.kinds.to_vec();
            self.random.shuffle(&mut self.kinds_left);
        }
        let kind = self.kinds_left.pop().unwrap_or(FaultKind::Kill);

        let faults = self.faults_left.entry(kind).or_default();
        if faults.is_empty() {
            faults.extend(FAULTS.iter().filter(|fault| fault.kind() == kind));
            self.random.shuffle(faults);
        }
        faults.pop().unwrap_or(ChaosFault::KillAll)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_kind_is_drawn_before_repeats() {
        let mut deck = FaultSchedule::new(KINDS, Random::new(5));
        for _ in 0..4 {
            let drawn: BTreeSet<FaultKind> = KINDS.iter().map(|_| deck.draw().kind()).collect();
            assert_eq!(drawn.len(), KINDS.len());
        }
    }

    #[test]
    fn every_fault_is_eventually_drawn() {
        let mut deck = FaultSchedule::new(KINDS, Random::new(9));
        let drawn: Vec<ChaosFault> = (0..KINDS.len() * 8).map(|_| deck.draw()).collect();
        for fault in FAULTS {
            assert!(drawn.contains(fault), "{fault:?}");
        }
    }
}
