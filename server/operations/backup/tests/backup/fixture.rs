//! A single member that commits entries directly.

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

pub const OPTIONS: BackupOptions = BackupOptions {
    retention_millis: 1_000_000,
    chunk_bytes: 512,
    segment_bytes: 1024,
    merge_width: 3,
    check_millis: 5_000,
};

#[derive(Clone, Default)]
pub struct MemoryDestination {
    pub bucket: MemoryBucket,
    pub key: Option<BackupKey>,
    pub clock: Arc<AtomicI64>,
}

pub fn key(byte: u8) -> Option<BackupKey> {
    BackupKey::new(&[byte; 32]).ok()
}

fn empty_store() -> Documents {
    Documents::open(Arc::new(MemoryEngine::new(4))).expect("an empty store")
}

fn scratch() -> BackupResult<ScratchStore> {
    Ok(ScratchStore { documents: empty_store(), guard: Box::new(()) })
}

impl MemoryDestination {
    pub fn advance(&self, millis: i64) -> i64 {
        self.clock.fetch_add(millis, Ordering::Relaxed) + millis
    }

    pub fn repository(&self) -> Repository {
        Repository::new(Arc::new(self.bucket.clone()), self.key.clone()).single_threaded()
    }

    pub fn restore(&self, target: RestoreTarget) -> BackupResult<StateHash> {
        let documents = empty_store();
        RestorePlan::new(&self.repository(), target)?.run(&documents, &mut |_, _| Ok(()))?;
        Ok(documents.state_hash()?)
    }

    pub fn verify(&self) -> BackupResult<()> {
        let report = verify(&self.repository(), &scratch, self.advance(1), &mut |_, _| Ok(()))?;
        report.problems.into_iter().next().map_or(Ok(()), Err)
    }

    pub fn names(&self, directory: &str) -> Vec<String> {
        self.bucket.objects().into_keys().filter(|name| name.starts_with(directory)).collect()
    }
}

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
        static PROCESSES: AtomicU64 = AtomicU64::new(1);
        let log = SegmentLog::open(Arc::new(MemorySegments::default()), 64 << 10).expect("a log");
        let (log, documents, timed) = (Arc::new(log), Arc::new(empty_store()), destination.clone());
        let source = BackupSource {
            node,
            process: PROCESSES.fetch_add(1, Ordering::Relaxed),
            log: log.clone(),
            documents: documents.clone(),
            clock: Box::new(move || timed.advance(0)),
            scratch: Box::new(scratch),
        };
        let service = BackupService::new(destination.repository(), source, OPTIONS);
        let destination = destination.clone();
        TestMember { service, log, documents, term: Term(1), members: vec![node], destination }
    }

    /// Starts a new cluster that has one collection.
    pub fn new(destination: &MemoryDestination, node: u64) -> TestMember {
        let member = TestMember::empty(destination, node);
        member.commit(|_| Effect::CreateCollection {
            id: CollectionId(1),
            namespace: Namespace::new("db", "c").expect("a valid name"),
            uuid: [0; 16],
            options: DocBuf::new(),
            layout: Layout::ByRecordId,
            id_index: IndexId(1),
        });
        member
    }

    /// Starts a process with the same log, as the leader of the next term.
    pub fn copy(&self, destination: &MemoryDestination, node: u64) -> TestMember {
        let (term, members) = (Term(self.term.0 + 1), self.members.clone());
        let copy = TestMember { term, members, ..TestMember::empty(destination, node) };
        copy.append(&self.log.read(1..=self.log.last_index().0, usize::MAX).expect("the log"));
        copy
    }

    fn append(&self, entries: &[Entry]) {
        self.log.append(entries, None).expect("an append");
        self.documents.apply(entries).expect("an apply");
    }

    pub fn commit(&self, effect: impl FnOnce(Timestamp) -> Effect) {
        let wall_millis = self.destination.advance(10);
        let index = self.log.last_index().next();
        let timestamp =
            Timestamp(wall_millis as u64).max(self.documents.applied().timestamp.next());
        let effects =
            Effects { wall_millis, effects: vec![effect(timestamp)], ..Effects::default() };
        let (term, payload) = (self.term, effects.encode());
        self.append(&[Entry { index, term, timestamp, kind: EntryKind::Effects, payload }]);
    }

    /// Returns the time after the inserts, which is also their last cluster time, and the state hash.
    pub fn insert(&self, count: usize) -> (i64, StateHash) {
        for _ in 0..count {
            self.commit(|revision| {
                let doc = DocBuf::from(&doc! { "_id": revision.0 as i64, "text": "confidential" });
                Effect::InsertRow {
                    collection: CollectionId(1),
                    revision,
                    doc: doc.into(),
                    partial: vec![],
                }
            });
        }
        (self.destination.advance(0), self.hash())
    }

    pub fn hash(&self) -> StateHash {
        self.documents.state_hash().expect("a hash")
    }

    pub fn purge_log(&self) {
        self.log.restart_after(self.log.last_index(), self.term).expect("a purge");
    }

    /// Runs the service as the leader.
    pub fn run(&self, seconds: usize) -> BackupStatus {
        for _ in 0..seconds {
            let (members, millis) =
                (self.members.iter().copied().collect(), self.destination.advance(1000));
            self.service.archive(Some(&Leadership { term: self.term, members, millis }));
            self.service.maintain();
        }
        self.service.status()
    }

    pub fn take_base(&self, takes_over: bool) {
        let outcome = self.service.request_base(takes_over);
        self.run(1);
        outcome.get().cloned().expect("an outcome").expect("a base backup");
    }
}
