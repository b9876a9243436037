//! Test fixture for a single replica: a log with fault injection, and a state machine that records
//! entries and can be blocked or made to fail.

use parking_lot::{Condvar, Mutex};
use quire_consensus::{
    Committed, Payload, ProposalLost, Replica, ReplicaOptions, Submitted, Ticket,
};
use quire_log::{
    AppliedPosition, Completeness, Entry, EntryKind, Fatal, LogIndex, LogStore, MemorySegments,
    PrefetchJob, SegmentLog, SnapshotExport, StateMachine, Timestamp,
};
use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(20);

/// The payload of a small entry that takes long to apply.
pub const EXPENSIVE: &[u8] = b"expensive";

/// A state machine whose state is the list of applied entries.
#[derive(Default)]
pub struct EntryLedger {
    pub entries: Mutex<Vec<Entry>>,
    pub threads: Mutex<Vec<String>>,
    pub durable: AtomicU64,
    /// If set, `flush` does not advance the durable index.
    pub flushes_nothing: AtomicBool,
    /// Number of upcoming apply calls that fail.
    pub failures: AtomicU32,
    pub attempts: AtomicU32,
    pub losses: AtomicU32,
    /// If set, apply calls use the CPU until it is cleared.
    pub computes: AtomicBool,
    /// If set, each batch needs a prefetch.
    pub is_cold: AtomicBool,
    held: Mutex<bool>,
    changed: Condvar,
    arrived: AtomicBool,
}

impl EntryLedger {
    /// Blocks all apply calls until released.
    pub fn hold(&self) {
        *self.held.lock() = true;
        self.arrived.store(false, Ordering::SeqCst);
    }

    pub fn release(&self) {
        *self.held.lock() = false;
        self.changed.notify_all();
    }

    pub fn wait_until_blocked(&self) {
        wait_until(|| self.arrived.load(Ordering::SeqCst));
    }

    pub fn payloads(&self) -> Vec<Vec<u8>> {
        payloads(&self.entries.lock())
    }
}

impl StateMachine for EntryLedger {
    fn applied(&self) -> AppliedPosition {
        let entries = self.entries.lock();
        let Some(Entry { index, term, timestamp, .. }) = entries.last().cloned() else {
            return AppliedPosition::default();
        };
        AppliedPosition { index, term, timestamp }
    }

    fn durable(&self) -> Result<LogIndex, Fatal> {
        Ok(LogIndex(self.durable.load(Ordering::SeqCst)))
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        while self.computes.load(Ordering::SeqCst) {
            self.arrived.store(true, Ordering::SeqCst);
        }

        let mut held = self.held.lock();
        while *held {
            self.arrived.store(true, Ordering::SeqCst);
            self.changed.wait(&mut held);
        }
        drop(held);
        self.attempts.fetch_add(1, Ordering::SeqCst);
        let fails = |left: u32| left.checked_sub(1);
        if self.failures.try_update(Ordering::SeqCst, Ordering::SeqCst, fails).is_ok() {
            return Err(Fatal::retryable("planned"));
        }
        assert_eq!(entries.first().map(|entry| entry.index), Some(self.applied().index.next()));
        let name = std::thread::current().name().unwrap_or_default().to_owned();
        self.threads.lock().push(name);
        self.entries.lock().extend_from_slice(entries);
        Ok(())
    }

    fn computation_cost(&self, entries: &[Entry]) -> usize {
        entries.iter().filter(|entry| entry.payload == EXPENSIVE).count() * (100 << 20)
    }

    fn prefetch(&self, _: &[Entry]) -> Option<PrefetchJob> {
        self.is_cold.load(Ordering::SeqCst).then(|| Box::new(|| {}) as PrefetchJob)
    }

    fn notify_proposals_lost(&self) {
        self.losses.fetch_add(1, Ordering::SeqCst);
    }

    fn flush(&self) -> Result<(), Fatal> {
        if !self.flushes_nothing.load(Ordering::SeqCst) {
            self.durable.store(self.applied().index.0, Ordering::SeqCst);
        }
        Ok(())
    }

    fn completeness(&self) -> Completeness {
        Completeness::Complete
    }

    fn configuration(&self) -> Option<Vec<u8>> {
        let entries = self.entries.lock();
        let last = entries.iter().rfind(|entry| entry.kind == EntryKind::Configuration);
        last.map(|entry| entry.payload.to_vec())
    }

    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        Err(snapshots_unsupported())
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        Err(snapshots_unsupported())
    }

    fn install_chunk(&self, _chunk: &[u8]) -> Result<(), Fatal> {
        Err(snapshots_unsupported())
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        Err(snapshots_unsupported())
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        Ok(())
    }
}

/// A single-node replica set never transfers snapshots.
fn snapshots_unsupported() -> Fatal {
    Fatal::retryable("the test ledger does not support snapshots")
}

/// The log segment size, large enough that most tests use a single segment.
const SEGMENT_BYTES: u64 = 64 << 10;

pub fn open_log(files: Arc<MemorySegments>) -> Arc<SegmentLog> {
    Arc::new(SegmentLog::open(files, SEGMENT_BYTES).unwrap())
}

pub type ProposalOutcome = Result<Committed, ProposalLost>;

pub struct ReplicaFixture {
    pub replica: Arc<Replica>,
    pub ledger: Arc<EntryLedger>,
    pub log: Arc<SegmentLog>,
    pub files: Arc<MemorySegments>,
    stamp: Mutex<u64>,
}

impl ReplicaFixture {
    pub fn new(options: ReplicaOptions) -> ReplicaFixture {
        ReplicaFixture::over(MemorySegments::default(), Arc::default(), options)
    }

    pub fn over(
        files: MemorySegments,
        ledger: Arc<EntryLedger>,
        options: ReplicaOptions,
    ) -> ReplicaFixture {
        let files = Arc::new(files);
        let log = open_log(files.clone());
        let replica = Arc::new(Replica::open(log.clone(), ledger.clone(), options).unwrap());
        let stamp = Mutex::new(replica.applied().timestamp.0);
        ReplicaFixture { replica, ledger, log, files, stamp }
    }

    pub fn propose(&self, payload: &[u8]) -> Result<Submitted, ProposalLost> {
        let mut stamp = self.stamp.lock();
        *stamp += 1;
        self.replica.propose(self.replica.epoch(), Timestamp(*stamp), payload.to_vec())
    }

    pub fn propose_in_parts(&self, payloads: &[&[u8]]) -> Submitted {
        let mut stamp = self.stamp.lock();
        let stamped = |payload: &&[u8]| {
            *stamp += 1;
            (Timestamp(*stamp), Payload::from(payload.to_vec()))
        };
        let mut parts: Vec<(Timestamp, Payload)> = payloads.iter().map(stamped).collect();
        let last = parts.pop().unwrap();
        self.replica.propose_in_parts(self.replica.epoch(), parts, last).unwrap()
    }

    pub fn propose_while_busy(
        &self,
        first: &[u8],
        queued: &[&[u8]],
    ) -> (ProposalOutcome, Vec<Ticket>) {
        self.ledger.hold();
        let first = self.propose(first).unwrap();
        // Use a separate thread, because this commit blocks until the state machine is released.
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || sender.send(block_on(first.commit())));
        self.ledger.wait_until_blocked();
        let queued = queued.iter().map(|p| self.propose(p).unwrap().commit()).collect();
        self.ledger.release();
        let first = receiver.recv_timeout(TIMEOUT).unwrap();
        (first, queued)
    }

    pub fn commit(&self, payload: &[u8]) -> Result<Committed, ProposalLost> {
        block_on(self.propose(payload)?.commit())
    }

    pub fn logged(&self) -> Vec<Vec<u8>> {
        let range = self.log.first_index().0..=self.log.last_index().0;
        payloads(&self.log.read(range, usize::MAX).unwrap())
    }
}

fn payloads(entries: &[Entry]) -> Vec<Vec<u8>> {
    let effects = entries.iter().filter(|entry| entry.kind == EntryKind::Effects);
    effects.map(|entry| entry.payload.to_vec()).collect()
}

pub fn wait_until(mut holds: impl FnMut() -> bool) {
    let begun = std::time::Instant::now();
    while !holds() {
        assert!(begun.elapsed() < TIMEOUT, "timed out waiting for the condition");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Runs `work` on another thread and panics if it times out.
pub fn with_timeout<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || sender.send(work()));
    receiver.recv_timeout(TIMEOUT).expect("the operation timed out")
}

struct Unpark(std::thread::Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

pub fn block_on<F: Future>(future: F) -> F::Output {
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut future = pin!(future);
    let begun = std::time::Instant::now();
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(value) => return value,
            Poll::Pending => std::thread::park_timeout(TIMEOUT),
        }
        assert!(begun.elapsed() < TIMEOUT, "the future timed out");
    }
}

pub fn is_ready(ticket: &mut Ticket) -> bool {
    std::pin::Pin::new(ticket).poll(&mut Context::from_waker(Waker::noop())).is_ready()
}
