use super::{RANGE_DELETIONS_MAX, RECENT_BYTES_MAX, RECENT_MAX, SnapshotUnavailable};
use crate::wait::Signal;
use crate::{NotifyingStateMachine, SnapshotHistory};
use quire_bson::{DocBuf, doc};
use quire_documents::{CollectionId, Documents, Effect, Effects, IndexId, Layout, Namespace};
use quire_engine::MemoryEngine;
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, LogIndex, StateMachine, Term, Timestamp};
use std::sync::Arc;

const COLLECTION: CollectionId = CollectionId(1);

struct Log {
    machine: NotifyingStateMachine,
    next: u64,
}

impl Log {
    fn new() -> Log {
        let engine = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
        let documents = Arc::new(Documents::open(engine).unwrap());
        let machine = NotifyingStateMachine::new(documents, Arc::new(Signal::default()));
        let mut log = Log { machine, next: 1 };
        let entry = log.entry(Timestamp::new(1, 0), create(COLLECTION));
        log.machine.apply(&[entry]).unwrap();
        log
    }

    fn entry(&mut self, timestamp: Timestamp, effect: Effect) -> Entry {
        let payload =
            Effects { wall_millis: 0, effects: vec![effect], ..Effects::default() }.encode();
        let index = LogIndex(self.next);
        self.next += 1;
        Entry { index, term: Term(1), timestamp, kind: EntryKind::Effects, payload }
    }

    fn write(&mut self, times: &[Timestamp]) {
        self.write_padded(times, "");
    }

    fn write_padded(&mut self, times: &[Timestamp], padding: &str) {
        let mut entries = Vec::new();
        for time in times {
            let doc =
                DocBuf::from(&doc! {"_id": i64::try_from(self.next).unwrap(), "padding": padding})
                    .into();
            let effect = Effect::InsertRow {
                collection: COLLECTION,
                revision: *time,
                doc,
                partial: Vec::new(),
            };
            entries.push(self.entry(*time, effect));
        }
        self.machine.apply(&entries).unwrap();
    }

    fn history(&self) -> &SnapshotHistory {
        self.machine.history()
    }

    fn documents_at(&self, time: Timestamp) -> Option<u64> {
        match self.history().at(time) {
            Ok(snapshot) => Some(snapshot.view().unwrap().counts(COLLECTION).unwrap().documents),
            Err(SnapshotUnavailable::Gone) => None,
            Err(SnapshotUnavailable::Engine(error)) => panic!("{error}"),
        }
    }
}

fn create(id: CollectionId) -> Effect {
    Effect::CreateCollection {
        id,
        namespace: Namespace::new("db", &format!("c{}", id.0)).unwrap(),
        uuid: u128::from(id.0).to_be_bytes(),
        options: DocBuf::new(),
        layout: Layout::ById,
        id_index: IndexId(id.0),
    }
}

fn at(seconds: u32, increment: u32) -> Timestamp {
    Timestamp::new(seconds, increment)
}

#[test]
fn nothing_is_retained_before_first_snapshot_read() {
    let mut log = Log::new();
    log.write(&[at(10, 1)]);
    log.write(&[at(10, 2)]);
    assert_eq!(log.documents_at(at(10, 1)), None);
    assert_eq!(log.documents_at(at(10, 2)), Some(2));
}

#[test]
fn every_state_is_retained_after_snapshot_read() {
    let mut log = Log::new();
    log.write(&[at(10, 1)]);
    log.history().note_read().unwrap();
    log.write(&[at(10, 2), at(10, 5), at(11, 1)]);
    log.write(&[at(11, 7)]);
    let table = [
        (at(10, 0), None),
        (at(10, 1), Some(1)),
        (at(10, 2), Some(2)),
        (at(10, 4), Some(2)),
        (at(10, 5), Some(3)),
        (at(11, 0), Some(3)),
        (at(11, 1), Some(4)),
        (at(11, 7), Some(5)),
        (at(12, 0), Some(5)),
    ];
    for (time, documents) in table {
        assert_eq!(log.documents_at(time), documents, "{time:?}");
    }
}

#[test]
fn snapshot_is_unaffected_by_later_writes() {
    let mut log = Log::new();
    log.write(&[at(10, 1)]);
    let snapshot = log.history().newest().unwrap();
    log.write(&[at(10, 2)]);
    assert_eq!(snapshot.at(), at(10, 1));
    assert_eq!(snapshot.view().unwrap().counts(COLLECTION).unwrap().documents, 1);
    assert_eq!(log.history().newest().unwrap().at(), at(10, 2));
}

fn flood(log: &mut Log, second: u32) {
    let times: Vec<_> =
        (1..=u32::try_from(RECENT_MAX).unwrap() + 1).map(|n| at(second, n)).collect();
    times.iter().for_each(|time| log.write(&[*time]));
}

#[test]
fn pinned_snapshot_lasts_for_window() {
    let mut log = Log::new();
    log.write(&[at(10, 1)]);
    drop(log.history().newest().unwrap());
    flood(&mut log, 10 + 1);
    log.write(&[at(311, 1)]);
    assert_eq!(log.documents_at(at(10, 1)), Some(1));
    log.write(&[at(312, 1)]);
    assert_eq!(log.documents_at(at(10, 1)), None);
}

#[test]
fn remote_pins_work_for_past_and_future() {
    let mut log = Log::new();
    log.history().note_read().unwrap();
    log.write(&[at(10, 1), at(10, 2), at(10, 3)]);
    log.history().pin_remote(at(10, 2)).unwrap();
    log.history().pin_remote(at(100, 2)).unwrap();
    log.write(&[at(11, 1), at(100, 1), at(100, 2), at(100, 3)]);
    flood(&mut log, 101);
    let found = [at(10, 1), at(10, 2), at(100, 1), at(100, 2)].map(|time| log.documents_at(time));
    assert_eq!(found, [None, Some(2), None, Some(6)]);
}

#[test]
fn unpinned_snapshots_retain_bounded_bytes() {
    let mut log = Log::new();
    log.history().note_read().unwrap();
    let padding = "x".repeat(usize::try_from(RECENT_BYTES_MAX / 4).unwrap());
    let times: Vec<_> = (1..=10).map(|n| at(10, n)).collect();
    log.write_padded(&times, &padding);
    assert!(log.history().states.lock().recent.len() <= 5);
    assert_eq!(log.documents_at(at(10, 9)), Some(9));
}

#[test]
fn window_expires_held_snapshots() {
    let mut log = Log::new();
    log.history().set_window(20);
    log.write(&[at(10, 1)]);
    let held = log.history().newest().unwrap();
    log.write(&[at(11, 1)]);
    // A later read of the newest state does not extend the old snapshot's life.
    log.write(&[at(25, 1)]);
    log.history().note_read().unwrap();
    log.write(&[at(31, 1)]);
    assert!(held.view().is_some());
    log.write(&[at(32, 1)]);
    assert!(held.view().is_none());
    assert_eq!(log.documents_at(at(10, 1)), None);
    assert_eq!(log.documents_at(at(25, 1)), Some(3));
}

#[test]
fn retention_stops_after_idle_window() {
    let mut log = Log::new();
    log.history().set_window(20);
    log.write(&[at(10, 1)]);
    log.history().note_read().unwrap();
    log.write(&[at(29, 1)]);
    log.write(&[at(49, 1)]);
    assert!(log.history().states.lock().read_at.is_some());
    log.write(&[at(50, 1)]);
    let states = log.history().states.lock();
    assert!(states.read_at.is_none() && states.recent.is_empty() && states.old.is_empty());
}

#[test]
fn recent_snapshot_count_is_bounded() {
    let mut log = Log::new();
    log.history().note_read().unwrap();
    let many = u32::try_from(RECENT_MAX).unwrap() + 100;
    let times: Vec<_> = (1..=many).map(|n| at(10, n)).collect();
    log.write(&times);
    assert!(log.history().states.lock().recent.len() <= RECENT_MAX + 1);
    assert_eq!(log.documents_at(at(10, 1)), None);
    assert_eq!(log.documents_at(at(10, many - 10)), Some(u64::from(many - 10)));
}

#[test]
fn reapplied_batch_skips_applied_entries() {
    let mut log = Log::new();
    log.history().note_read().unwrap();
    let doc = |n: i32| DocBuf::from(&doc! {"_id": n});
    let insert = |n: i32, revision: Timestamp| Effect::InsertRow {
        collection: COLLECTION,
        revision,
        doc: doc(n).into(),
        partial: Vec::new(),
    };
    let entries =
        [log.entry(at(10, 1), insert(1, at(10, 1))), log.entry(at(10, 2), insert(2, at(10, 2)))];
    log.machine.apply(&entries[..1]).unwrap();
    log.machine.apply(&entries).unwrap();
    log.machine.apply(&entries).unwrap();
    assert_eq!(log.documents_at(at(10, 1)), Some(1));
    assert_eq!(log.documents_at(at(10, 2)), Some(2));
}

#[test]
fn pinned_snapshot_expires_after_many_drops() {
    let mut log = Log::new();
    log.write(&[at(10, 1)]);
    let pinned = log.history().newest().unwrap();
    let old_catalog = pinned.view().unwrap().catalog().clone();

    let drops = u32::try_from(RANGE_DELETIONS_MAX).unwrap() + 1;
    for id in (2..2 + drops).map(CollectionId) {
        assert!(pinned.view().is_some());
        let [created, revision, dropped] = [0, 1, 2].map(|step| at(10, 3 * id.0 + step));
        let doc = DocBuf::from(&doc! {"_id": 1}).into();
        let entries = [
            log.entry(created, create(id)),
            log.entry(
                revision,
                Effect::InsertRow { collection: id, revision, doc, partial: Vec::new() },
            ),
            log.entry(dropped, Effect::DropCollection { id }),
        ];
        log.machine.apply(&entries).unwrap();
    }

    log.write(&[at(11, 1)]);
    assert!(pinned.view().is_none());
    assert_eq!(log.documents_at(at(11, 1)), Some(2));
    assert!(log.history().documents.catalog().bytes_retained_by(vec![old_catalog]) > 10 << 20);
}
