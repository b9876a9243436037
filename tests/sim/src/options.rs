//! Per-run parameters derived from the seed.
//!
//! Swarm testing: each run enables a random subset of fault types, with random weights, because
//! a run with all of them rarely makes enough progress to expose the effect of any one.

use crate::random::RunRandom;
use quire_backup::BackupOptions;

/// Simulated time in microseconds.
pub type Micros = u64;

pub const MILLI: Micros = 1_000;

pub const TICK: Micros = 50 * MILLI;

pub const ELECTION_TIMEOUT: Micros = TICK * quire_consensus::ELECTION_TICKS as u64;

/// Fault weights and sizes for one run. A weight is the relative frequency of a fault type.
#[derive(Clone, Debug)]
pub struct RunOptions {
    pub voters: u64,
    /// Number of spare nodes that can be added as members later.
    pub spares: u64,
    pub clients: u64,
    /// Duration of the fault injection phase.
    pub fault_duration: Micros,
    /// Approximate interval between faults.
    pub fault_interval: Micros,
    pub think: Micros,
    /// Messages lost per thousand. The next two rates use the same unit.
    pub lost: u64,
    pub doubled: u64,
    pub late: u64,
    pub delay: Micros,
    pub delay_when_late: Micros,
    /// Maximum duration of a log sync.
    pub sync: Micros,
    /// Number of applied entries that the log retains.
    pub retained: u64,
    pub checkpoint_pause: Micros,
    pub chunk_bytes: usize,
    pub crashes: u64,
    pub partitions: u64,
    pub disks: u64,
    pub clocks: u64,
    pub orders: u64,
    pub memberships: u64,
    pub wipes: u64,
    pub pauses: u64,
    pub forces: u64,
    /// Relative frequency of session expiry.
    pub session_expiries: u64,
    /// Relative frequency of disks losing synced data.
    pub damages: u64,
    /// Relative frequency of disks being restored from an older copy.
    pub restored_copies: u64,
    /// Maximum time until a node starts again after a fault of its disk.
    pub repair_time: Micros,
    /// Relative frequency of outages of single links and kinds of message.
    pub link_outages: u64,
    /// Relative frequency of forged peer messages.
    pub forgeries: u64,
    /// How many of every thousand log syncs take longer than an election timeout.
    pub stalls: u64,
    /// How many of every thousand writes pause between being computed and being submitted, which
    /// provokes write conflicts.
    pub lingers: u64,
    /// How many of every ten sessions use transactions.
    pub transactions: u32,
    /// Whether each row of a transaction is a separate log entry, as for an oversized transaction.
    pub split_transactions: bool,
    /// Members' data is compared at the end, after snapshots, and at multiples of this log index.
    /// Each comparison reads all data, so only some runs compare often.
    pub compared_every: u64,
    /// Whether the model of tiered storage runs. It costs more than the replica set itself.
    pub has_tiering: bool,
    pub backup: Option<BackupRunOptions>,
}

#[derive(Clone, Copy, Debug)]
pub struct BackupRunOptions {
    /// Small sizes and intervals, so that a short run merges, checks and expires objects.
    pub service: BackupOptions,
    /// The limit of the log that is retained until it is archived.
    pub hold_bytes: u64,
    /// Failed bucket requests per thousand.
    pub failure_rate: u64,
    /// Relative frequency of bucket outages.
    pub outages: u64,
}

impl RunOptions {
    pub fn draw(random: &mut RunRandom) -> RunOptions {
        // Each of these is nonzero in `of` out of ten runs.
        let some = |random: &mut RunRandom, of: u64, value: u64| {
            if random.below(10) < of { value } else { 0 }
        };
        let weight = |random: &mut RunRandom, of: u64, usual: u64| {
            some(random, of, usual) << random.below(3)
        };
        let pick = |random: &mut RunRandom, from: &[u64]| *random.pick(from).unwrap_or(&1);
        RunOptions {
            voters: pick(random, &[2, 3, 3, 3, 4, 5, 5, 5, 5, 7]),
            spares: random.between(0, 3),
            clients: random.between(2, 7),
            fault_duration: pick(random, &[5, 10, 20]) * 1000 * MILLI,
            fault_interval: pick(random, &[100, 300, 1000]) * MILLI,
            think: pick(random, &[10, 50, 150]) * MILLI,
            lost: some(random, 5, 100) * random.below(4) / 3,
            doubled: some(random, 5, 100),
            late: some(random, 5, 50),
            delay: pick(random, &[500, 2_000, 10_000]),
            delay_when_late: pick(random, &[100, 600, 3_000]) * MILLI,
            sync: pick(random, &[0, 300, 5_000]),
            retained: pick(random, &[1, 5, 30, 1_000]),
            checkpoint_pause: pick(random, &[200, 1_000, 5_000]) * MILLI,
            chunk_bytes: usize::try_from(pick(random, &[300, 2_000, 100_000])).unwrap_or(2_000),
            crashes: weight(random, 6, 8),
            partitions: weight(random, 5, 6),
            link_outages: weight(random, 6, 12),
            disks: weight(random, 5, 6),
            clocks: weight(random, 4, 3),
            orders: weight(random, 6, 6),
            wipes: weight(random, 3, 4),
            damages: weight(random, 4, 6),
            restored_copies: weight(random, 5, 12),
            pauses: weight(random, 4, 4),
            forces: weight(random, 3, 3),
            forgeries: weight(random, 4, 8),
            memberships: some(random, 6, 8),
            session_expiries: some(random, 5, 300),
            stalls: some(random, 4, 10),
            lingers: some(random, 6, 400),
            repair_time: pick(random, &[50, 300, 2_000]) * MILLI,
            transactions: if random.chance(600) { 5 } else { 0 },
            split_transactions: random.below(10) < 5,
            compared_every: if random.chance(125) { 16 } else { 256 },
            has_tiering: random.chance(125),
            backup: random.chance(300).then(|| BackupRunOptions {
                service: BackupOptions {
                    retention_millis: pick(random, &[3_000, 10_000, 10_000_000]).cast_signed(),
                    chunk_bytes: pick(random, &[500, 5_000]) as usize,
                    segment_bytes: pick(random, &[2_000, 50_000]) as usize,
                    merge_width: pick(random, &[2, 3]) as usize,
                    check_millis: 1_000,
                },
                hold_bytes: pick(random, &[0, 20_000, u64::MAX]),
                failure_rate: pick(random, &[0, 5, 30]),
                outages: pick(random, &[0, 3]),
            }),
        }
    }

    pub fn has_transactions(&self, session: u32) -> bool {
        // Multiply so that even the first few session numbers give both results.
        session.wrapping_mul(7) % 10 < self.transactions
    }

    /// Disables all faults except slow syncs.
    #[must_use]
    pub fn only_stalling(self) -> RunOptions {
        RunOptions {
            lost: 0,
            doubled: 0,
            late: 0,
            crashes: 0,
            partitions: 0,
            disks: 0,
            clocks: 0,
            orders: 0,
            memberships: 0,
            wipes: 0,
            pauses: 0,
            forces: 0,
            damages: 0,
            restored_copies: 0,
            link_outages: 0,
            forgeries: 0,
            stalls: 200,
            backup: None,
            ..self
        }
    }
}
