//! A simulated node: its disk and, while it is up, its Raft member.

use crate::bucket::NodeBackup;
use crate::checks::Checks;
use crate::disk::RunDisk;
use crate::instrumented::{InstrumentedLog, InstrumentedState};
use crate::node_ids::{first_id, next_id};
use crate::options::{MILLI, Micros, TICK};
use crate::planted::Planted;
use crate::primary::Primary;
use parking_lot::Mutex;
use quire_consensus::{Candidacy, Member, MemberView, Membership, StartMode, establish_identity};
use quire_documents::Documents;
use quire_log::{LogStore, StateMachine, Term};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

pub struct RunNode {
    pub slot: usize,
    /// The Raft id under which the node last started.
    pub id: u64,
    /// Whether a fault since the last start justifies a new id.
    pub may_lose_id: bool,
    /// Whether the data was incomplete when the node last ran.
    pub is_installing: bool,
    pub disk: RunDisk,
    pub copy: Option<DiskCopy>,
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

/// An earlier state of a node's whole disk.
pub struct DiskCopy {
    pub disk: RunDisk,
    pub id: u64,
    pub term: Term,
    pub membership: Arc<Membership>,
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
    pub compared_every: u64,
    pub chunk_bytes: usize,
    pub split_transactions: bool,
}

impl RunNode {
    pub fn new(slot: usize) -> RunNode {
        RunNode {
            slot,
            id: first_id(slot),
            disk: RunDisk::empty(),
            may_lose_id: false,
            is_installing: false,
            copy: None,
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

    pub fn stop(&mut self) {
        self.running = None;
        self.stalled_view = None;
    }

    pub fn crash(&mut self, power: Option<u64>) {
        self.stop();
        self.disk = self.disk.after_crash(power);
    }

    pub fn start(&mut self, with: &NodeStartOptions<'_>) -> Result<(), String> {
        let documents = Arc::new(self.disk.open_data()?);
        let applied = documents.applied().index;
        let log: Arc<dyn LogStore> = Arc::new(self.disk.open_log(with.planted, applied)?);

        let unused_id = if self.starts == 0 { self.id } else { next_id(self.id) };
        let id = establish_identity(&*log, &*documents, StartMode::ReplicaSetMember, unused_id);
        let id = id.map_err(|error| format!("{} cannot start: {error}", self.id))?;
        if id != self.id && !self.may_lose_id {
            let alarm = format!("{} reports the loss of synced state on an intact disk", self.id);
            with.checks.lock().note(Err(alarm));
        }
        self.id = id;
        with.checks.lock().started(self.id, log.as_ref());

        let log = with.planted.map_or(log.clone(), |rule| rule.log(log));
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
            compared_every: with.compared_every,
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
        self.may_lose_id = false;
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
