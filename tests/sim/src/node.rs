//! A simulated node: its disk and, while it is up, its Raft member.

use crate::bucket::NodeBackup;
use crate::checks::Checks;
use crate::disk::RunDisk;
use crate::instrumented::{InstrumentedLog, InstrumentedState};
use crate::options::{MILLI, Micros, TICK};
use crate::planted::Planted;
use crate::primary::Primary;
use parking_lot::Mutex;
use quire_consensus::{Candidacy, Member, MemberView, StartMode};
use quire_documents::Documents;
use quire_log::{LogStore, StateMachine};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

pub struct RunNode {
    pub slot: usize,
    /// The member id. Changes after every wipe.
    pub id: u64,
    pub disk: RunDisk,
    /// An earlier backup of the whole disk.
    pub backup: Option<RunDisk>,
    pub running: Option<RunningNode>,
    pub starts: u64,
    /// The node is blocked until this time.
    pub busy_until: Micros,
    /// The member's last status before a slow disk sync blocked it. Heartbeats are built from this
    /// status until the sync ends.
    pub stalled_view: Option<MemberView>,
    /// Clock skew in seconds.
    pub clock_seconds: i64,
    pub tick: Micros,
    pub candidacy: Candidacy,
    /// Delay before the node applies committed entries.
    pub delay_seconds: u32,
}

pub struct RunningNode {
    pub member: Member,
    pub documents: Arc<Documents>,
    pub log: Arc<InstrumentedLog>,
    pub primary: Primary,
    pub backup: Option<Arc<NodeBackup>>,
}

pub struct NodeStartOptions<'a> {
    pub checks: &'a Arc<Mutex<Checks>>,
    pub planted: Option<Planted>,
    pub seed: u64,
    pub retained: u64,
    pub chunk_bytes: usize,
    pub split_transactions: bool,
}

impl RunNode {
    pub fn new(slot: usize) -> RunNode {
        RunNode {
            slot,
            id: slot as u64 + 1,
            disk: RunDisk::empty(),
            backup: None,
            running: None,
            starts: 0,
            busy_until: 0,
            stalled_view: None,
            clock_seconds: 0,
            tick: TICK,
            candidacy: Candidacy::default(),
            delay_seconds: 0,
        }
    }

    /// Erases the disk and gives the node a new identity.
    pub fn wipe(&mut self) {
        (self.running, self.stalled_view) = (None, None);
        self.disk = RunDisk::empty();
        self.backup = None;
        self.id += 100;
        self.starts = 0;
    }

    pub fn crash(&mut self, power: Option<u64>) {
        (self.running, self.stalled_view) = (None, None);
        self.disk = self.disk.after_crash(power);
    }

    pub fn start(&mut self, with: &NodeStartOptions<'_>) -> Result<(), String> {
        let log: Arc<dyn LogStore> = Arc::new(self.disk.open_log(with.planted)?);
        // Ignore a disk error here, since opening the member below then fails too.
        let _ = log.set_identity(self.id);
        with.checks.lock().started(self.id, log.as_ref(), self.starts == 0);
        let log = with.planted.map_or(log.clone(), |rule| rule.log(log));
        let documents = Arc::new(self.disk.open_data()?);
        let below: Arc<dyn StateMachine> = documents.clone();
        let below = with.planted.map_or(below.clone(), |rule| rule.state(below, self.slot));
        let log = Arc::new(InstrumentedLog {
            node: self.id,
            inner: log,
            checks: with.checks.clone(),
            syncs: AtomicU64::new(0),
            failing_read: AtomicU64::new(0),
            has_failed: AtomicBool::new(false),
        });
        let state = Arc::new(InstrumentedState {
            node: self.id,
            documents: documents.clone(),
            below,
            checks: with.checks.clone(),
            chunk_bytes: with.chunk_bytes,
        });
        let options = quire_consensus::ReplicaOptions {
            node: self.id,
            seed: with.seed,
            retention: quire_consensus::Retention::Entries(with.retained),
            ..quire_consensus::ReplicaOptions::default()
        };
        let member = Member::open(log.clone(), state, options, StartMode::ReplicaSetMember);
        let mut member = member.map_err(|error| format!("{} cannot start: {error}", self.id))?;
        member.set_candidacy(self.candidacy);
        member.set_delay(self.delay_seconds);
        self.starts += 1;
        let primary = Primary::new(documents.clone(), with.planted, with.split_transactions);
        self.running = Some(RunningNode { member, documents, log, primary, backup: None });
        Ok(())
    }

    /// Returns an id that is unique to this run of the node's process.
    pub fn process(&self) -> (u64, u64) {
        (self.id, self.starts)
    }

    pub fn millis(&self, now: Micros) -> i64 {
        i64::from(self.seconds(now)) * 1000 + (now / MILLI % 1000).cast_signed()
    }

    pub fn seconds(&self, now: Micros) -> u32 {
        let seconds = 1_000_000 + i64::try_from(now / 1_000_000).unwrap_or_default();
        u32::try_from(seconds.saturating_add(self.clock_seconds).max(1)).unwrap_or(u32::MAX)
    }
}
