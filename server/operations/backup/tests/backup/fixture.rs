//! Test fixtures: an in-memory backup destination, and a member that commits entries without Raft.

use quire_backup::*;
use quire_bson::{DocBuf, doc};
use quire_documents::{
    CollectionId, Documents, Effect, Effects, IndexId, Layout, Namespace, StateHash,
};
use quire_engine::MemoryEngine;
use quire_log::{
    Entry, EntryKind, LogStore, MemorySegments, SegmentLog, StateMachine, Term, Timestamp,
};
use quire_object_store::MemoryBucket;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// Backup options with tiny sizes, so that a few documents produce many chunks and merges.
pub const OPTIONS: BackupOptions = BackupOptions {
    retention_millis: 1_000_000,
    chunk_bytes: 512,
    segment_bytes: 1024,
    merge_width: 3,
    check_millis: 5_000,
};

pub const COLLECTION: CollectionId = CollectionId(1);

/// Returns an encryption key that consists of one repeated byte.
pub fn key(byte: u8) -> BackupKey {
    BackupKey::new(&[byte; 32]).expect("a valid key")
}

pub fn empty_store() -> Documents {
    Documents::open(Arc::new(MemoryEngine::new(4))).expect("an empty store")
}

fn scratch() -> BackupResult<ScratchStore> {
    Ok(ScratchStore { documents: empty_store(), guard: Box::new(()) })
}

/// An in-memory backup destination, with the simulated clock of all members that use it.
#[derive(Clone, Default)]
pub struct MemoryDestination {
    pub bucket: MemoryBucket,
    pub key: Option<BackupKey>,
    pub clock: Arc<AtomicI64>,
}

impl MemoryDestination {
    pub fn encrypted() -> MemoryDestination {
        MemoryDestination { key: Some(key(b'a')), ..MemoryDestination::default() }
    }

    pub fn now(&self) -> i64 {
        self.clock.load(Ordering::Relaxed)
    }

    pub fn advance_clock(&self, millis: i64) {
        self.clock.fetch_add(millis, Ordering::Relaxed);
    }

    pub fn repository(&self) -> Repository {
        Repository::new(Arc::new(self.bucket.clone()), self.key.clone()).single_threaded()
    }

    /// Restores the backup into a new store, and returns the hash of the restored data.
    pub fn restore(&self, target: RestoreTarget) -> BackupResult<StateHash> {
        let documents = empty_store();
        RestorePlan::new(&self.repository(), target)?.run(&documents, &mut |_, _| Ok(()))?;
        Ok(documents.state_hash()?)
    }

    /// Asserts that restoring to the time of `state` reproduces its data.
    #[track_caller]
    pub fn assert_restores(&self, state: RecordedState) {
        let restored = self.restore(RestoreTarget::Millis(state.millis)).expect("a restore");
        assert_eq!(restored, state.hash, "at {} ms", state.millis);
    }

    /// Verifies the whole backup, and fails with the first problem found.
    pub fn verify(&self) -> BackupResult<()> {
        self.advance_clock(1);
        let report = verify(&self.repository(), &scratch, self.now(), &mut |_, _| Ok(()))?;
        report.problems.into_iter().next().map_or(Ok(()), Err)
    }

    /// Returns the sorted names of the bucket's objects that start with `prefix`.
    pub fn names(&self, prefix: &str) -> Vec<String> {
        self.bucket.objects().into_keys().filter(|name| name.starts_with(prefix)).collect()
    }
}

/// The hash of a member's data at one time, which a restore to that time must reproduce.
#[derive(Clone, Copy)]
pub struct RecordedState {
    pub millis: i64,
    pub hash: StateHash,
}

impl RecordedState {
    /// Returns this state's cluster time. Test members use the clock's value as the cluster time.
    pub fn cluster_time(self) -> Timestamp {
        Timestamp(self.millis as u64)
    }
}

/// A simulated server process with a log, a store and a backup service. It always acts as the
/// leader.
pub struct TestMember {
    pub service: BackupService,
    pub log: Arc<SegmentLog>,
    pub documents: Arc<Documents>,
    pub term: Term,
    pub members: Vec<u64>,
    destination: MemoryDestination,
}

impl TestMember {
    fn empty(destination: &MemoryDestination, node: u64) -> TestMember {
        static NEXT_PROCESS: AtomicU64 = AtomicU64::new(1);
        let process = NEXT_PROCESS.fetch_add(1, Ordering::Relaxed);

        let segments = Arc::new(MemorySegments::default());
        let log = Arc::new(SegmentLog::open(segments, 64 << 10).expect("a log"));
        let documents = Arc::new(empty_store());

        let clock = destination.clock.clone();
        let source = BackupSource {
            node,
            process,
            log: log.clone(),
            documents: documents.clone(),
            clock: Box::new(move || clock.load(Ordering::Relaxed)),
            scratch: Box::new(scratch),
        };
        let service = BackupService::new(destination.repository(), source, OPTIONS);

        let destination = destination.clone();
        TestMember { service, log, documents, term: Term(1), members: vec![node], destination }
    }

    /// Starts a new single-member cluster with one empty collection.
    pub fn new(destination: &MemoryDestination, node: u64) -> TestMember {
        let member = TestMember::empty(destination, node);
        member.commit(|_| Effect::CreateCollection {
            id: COLLECTION,
            namespace: Namespace::new("db", "c").expect("a valid name"),
            uuid: [0; 16],
            options: DocBuf::new(),
            layout: Layout::ByRecordId,
            id_index: IndexId(1),
        });
        member
    }

    /// Starts another process with a copy of this member's log, as the leader of the next term. The
    /// same Raft id simulates a restart or a cloned disk; a different one simulates an election.
    pub fn copy(&self, destination: &MemoryDestination, node: u64) -> TestMember {
        let mut copy = TestMember::empty(destination, node);
        copy.term = Term(self.term.0 + 1);
        copy.members.clone_from(&self.members);

        copy.append(&self.log.read(1..=self.log.last_index().0, usize::MAX).expect("the log"));
        copy
    }

    fn append(&self, entries: &[Entry]) {
        self.log.append(entries, None).expect("an append");
        self.documents.apply(entries).expect("an apply");
    }

    /// Advances the clock by 10 ms, and appends and applies one log entry. `effect` builds the
    /// entry's change from its timestamp.
    pub fn commit(&self, effect: impl FnOnce(Timestamp) -> Effect) {
        self.destination.advance_clock(10);
        let wall_millis = self.destination.now();
        let timestamp =
            Timestamp(wall_millis as u64).max(self.documents.applied().timestamp.next());

        let effects =
            Effects { wall_millis, effects: vec![effect(timestamp)], ..Effects::default() };
        self.append(&[Entry {
            index: self.log.last_index().next(),
            term: self.term,
            timestamp,
            kind: EntryKind::Effects,
            payload: effects.encode(),
        }]);
    }

    /// Inserts `count` documents, each in its own log entry, and returns the resulting state.
    pub fn insert(&self, count: usize) -> RecordedState {
        for _ in 0..count {
            self.commit(|revision| {
                let doc = DocBuf::from(&doc! { "_id": revision.0 as i64, "text": "confidential" });
                Effect::InsertRow {
                    collection: COLLECTION,
                    revision,
                    doc: doc.into(),
                    partial: vec![],
                }
            });
        }
        RecordedState { millis: self.destination.now(), hash: self.hash() }
    }

    pub fn hash(&self) -> StateHash {
        self.documents.state_hash().expect("a hash")
    }

    /// Discards the whole Raft log, including entries that are not archived yet.
    pub fn purge_log(&self) {
        self.log.restart_after(self.log.last_index(), self.term).expect("a purge");
    }

    /// Runs log archiving and maintenance once per simulated second, and returns the final status.
    pub fn run(&self, seconds: usize) -> BackupStatus {
        for _ in 0..seconds {
            self.destination.advance_clock(1000);
            let members = self.members.iter().copied().collect();
            let leadership =
                Leadership { term: self.term, members, millis: self.destination.now() };

            self.service.archive(Some(&leadership));
            self.service.maintain();
        }
        self.service.status()
    }

    pub fn take_base(&self) {
        self.run_request(false);
    }

    /// Claims the backup destination from another cluster, and takes a base backup.
    pub fn take_over(&self) {
        self.run_request(true);
    }

    fn run_request(&self, takes_over: bool) {
        let outcome = self.service.request_base(takes_over);
        self.run(1);
        outcome.get().cloned().expect("an outcome").expect("a base backup");
    }
}
