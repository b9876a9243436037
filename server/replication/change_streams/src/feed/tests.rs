use super::{ChangeFeed, FIRST_ENTRIES, RECENT_BYTES_MAX, WatchedEntry};
use quire_bson::{Bson, DocBuf, Document, doc};
use quire_documents::{
    CollectionId, CollectionName, Effect, Effects, EntryNames, Namespace, SessionKey,
    TransactionPart, UpdatedRow,
};
use quire_errors::Result;
use quire_log::{
    AppliedPosition, Entry, EntryKind, LogIndex, LogStore, SegmentLog, Term, Timestamp,
    VOLATILE_SEGMENT_BYTES, VolatileFiles,
};
use std::sync::Arc;

fn note(bytes: usize) -> Effect {
    Effect::Noop { note: DocBuf::from(&doc! {"x": "x".repeat(bytes)}) }
}

fn log(entries: u64, bytes: usize) -> Arc<SegmentLog> {
    log_of((0..entries).map(|_| vec![note(bytes)]))
}

fn log_of(entries: impl Iterator<Item = Vec<Effect>>) -> Arc<SegmentLog> {
    let files = Arc::new(VolatileFiles::default());
    let log = SegmentLog::open(files, VOLATILE_SEGMENT_BYTES).unwrap();
    for (index, effects) in (1_u64..).zip(entries) {
        let effects = Effects { effects, ..Effects::default() };
        let entry = Entry {
            index: LogIndex(index),
            term: Term(1),
            timestamp: Timestamp::new(100 + index as u32, 1),
            kind: EntryKind::Effects,
            payload: effects.encode(),
        };
        log.append(&[entry], None).unwrap();
    }
    Arc::new(log)
}

fn read(feed: &ChangeFeed, next: u64, through: u64) -> Vec<u64> {
    feed.read(next, through).unwrap().iter().map(|entry| entry.index).collect()
}

#[test]
fn entries_are_shared_between_streams() {
    let feed = ChangeFeed::new(log(10, 1));
    let first = feed.read(3, 5).unwrap();
    assert_eq!(read(&feed, 3, 5), [3, 4, 5]);
    let again = feed.read(4, 5).unwrap();
    assert!(Arc::ptr_eq(&first[1], &again[0]), "the second read must hit the cache");
    assert_eq!(read(&feed, 4, 4), [4], "entries after `through` must not be returned");
    assert_eq!(read(&feed, 6, 7), [6, 7]);
    assert_eq!(read(&feed, 1, 2), [1, 2], "a lagging stream reads the log directly");
    assert_eq!(read(&feed, 3, 7), [3, 4, 5, 6, 7]);
    assert_eq!(read(&feed, 9, 10), [9, 10], "a read far ahead resets the cache");
    assert_eq!(read(&feed, 3, 4), [3, 4]);
    assert!(read(&feed, 11, 10).is_empty());
}

#[test]
fn missing_entries_fail_instead_of_being_skipped() {
    let log = log(10, 1);
    let feed = ChangeFeed::new(log.clone());
    let refused = || feed.read(11, 20).err().map(|error| error.code().number());
    assert_eq!(refused(), Some(234), "a snapshot is installed but the log has not been reset");
    log.restart_after(LogIndex(20), Term(1)).unwrap();
    assert_eq!(refused(), Some(234));
    assert!(read(&feed, 21, 20).is_empty());
}

#[test]
fn cache_is_bounded() {
    const BYTES: usize = 1 << 20;
    let entries = 2 * RECENT_BYTES_MAX as u64 / BYTES as u64;
    let feed = ChangeFeed::new(log(entries, BYTES));
    let mut next = 1;
    while let Some(last) = read(&feed, next, entries).last() {
        next = last + 1;
    }
    assert_eq!(next, entries + 1);
    assert!(feed.recent.lock().bytes <= RECENT_BYTES_MAX);
    assert!(feed.recent.lock().entries.len() > 2);
    assert_eq!(feed.read_parts(1, entries).unwrap().len(), 1);
    feed.release_if_idle();
    for kept in [&feed.recent, &feed.parts] {
        assert!(kept.lock().entries.is_empty(), "caches are cleared when no stream is open");
    }
}

#[test]
fn oversized_entry_is_still_cached() {
    let feed = ChangeFeed::new(log(3, RECENT_BYTES_MAX + 1));
    for next in 1..=3 {
        let [first, again] = [(); 2].map(|()| feed.read(next, 3).unwrap());
        assert!(Arc::ptr_eq(&first[0], &again[0]));
        assert_eq!(feed.recent.lock().entries.len(), 1);
    }
}

#[test]
fn large_events_are_not_cached() {
    let collection = CollectionId(1);
    let namespace = Namespace::new("db", "c").unwrap();
    let known = CollectionName { id: collection, uuid: [5; 16], namespace, series_fields: None };
    let update = |fields: i32| {
        let changed: Document = (0..fields).map(|n| (format!("f{n}"), Bson::from(n))).collect();
        let (revision, id) = (Timestamp::new(9, 1), DocBuf::from(&doc! {"_id": 1}));
        let within = format!("s{}", "x".repeat(500));
        Effect::UpdateRow {
            collection,
            row_key: vec![1],
            revision,
            difference: DocBuf::from(&doc! {within: {"u": changed}}),
            partial: Vec::new(),
            row: UpdatedRow::Patched { seen: revision, bytes: 9, id, result: None },
        }
    };
    let names = EntryNames::new(vec![known], Vec::new());
    let effects = Effects {
        wall_millis: 0,
        computation_cost: 0,
        names,
        effects: vec![update(0), update(100)],
    };
    let entry = Entry {
        index: LogIndex(1),
        term: Term(1),
        timestamp: Timestamp::new(9, 1),
        kind: EntryKind::Effects,
        payload: effects.encode(),
    };
    let entry = WatchedEntry::read(&entry).unwrap();
    let event = |position| entry.plain_event(position, &entry.change(position).unwrap());
    assert!(event(1).as_bytes().len() > 50_000);
    for position in [0, 1] {
        assert_eq!(event(position), event(position));
    }
    let kept: Vec<bool> = entry.plain.iter().map(|event| event.get().is_some()).collect();
    assert_eq!(kept, [true, false]);
}

#[test]
fn seek_requires_complete_history() {
    let entries = 3 * FIRST_ENTRIES;
    let log = log(entries, 1);
    let applied = AppliedPosition {
        index: LogIndex(entries),
        term: Term(1),
        timestamp: Timestamp::new(100 + entries as u32, 1),
    };
    let feed = ChangeFeed::new(log.clone());
    let seek = |seconds| -> Result<u64> { feed.seek(Timestamp::new(seconds, 1), applied) };
    assert_eq!(seek(1).unwrap(), 1, "the log was never truncated");
    assert_eq!(seek(105).unwrap(), 5);
    assert_eq!(seek(900).unwrap(), entries + 1);
    log.compact(LogIndex(9)).unwrap();
    let first = log.first_index().0;
    assert!(first > 1);
    let first_time = 100 + first as u32;
    assert_eq!(seek(first_time).unwrap(), first);
    assert_eq!(seek(first_time - 1).unwrap_err().code().number(), 286);
    log.compact(LogIndex(entries)).unwrap();
    assert!(seek(100 + entries as u32 + 1).is_ok(), "a stream can start at the next entry");
}

#[test]
fn seek_is_safe_during_log_truncation() {
    const ENTRIES: u64 = 2_000;
    let log = log(ENTRIES, 1);
    let feed = ChangeFeed::new(log.clone());
    let time = |index: u64| Timestamp::new(100 + index as u32, 1);
    let applied =
        AppliedPosition { index: LogIndex(ENTRIES), term: Term(1), timestamp: time(ENTRIES) };
    std::thread::scope(|scope| {
        let cutting = scope.spawn(|| {
            (1..ENTRIES).for_each(|through| log.compact(LogIndex(through)).unwrap());
        });
        while !cutting.is_finished() {
            let wanted = ENTRIES.min(log.first_index().0 + 2);
            match feed.seek(time(wanted), applied) {
                Ok(found) => assert_eq!(found, wanted),
                Err(refused) => {
                    assert_eq!(refused.code().number(), 286);
                    assert!(log.first_index().0 > wanted, "entry {wanted} was never truncated");
                }
            }
        }
    });
}

#[test]
fn partially_truncated_transaction_loses_history() {
    const PARTS: u32 = 9;
    let commit = Timestamp::new(102 + PARTS, 1);
    let part = |n: u32| {
        let place = TransactionPart {
            session: SessionKey { id: [1; 16], user: [2; 32] },
            txn_number: 1,
            commit,
            effects_before: u64::from(n),
            operations_before: 0,
            time_before: Timestamp::ZERO,
        };
        vec![note(1), Effect::StagePart(place)]
    };
    let parts = (0..PARTS).map(part).chain([vec![Effect::PublishParts { parts: PARTS }]]);
    let log = log_of([vec![note(1)]].into_iter().chain(parts).chain([vec![note(1)]]));
    let last = LogIndex(u64::from(PARTS) + 3);
    let applied =
        AppliedPosition { index: last, term: Term(1), timestamp: Timestamp::new(103 + PARTS, 1) };
    let feed = ChangeFeed::new(log.clone());
    let seek = |time: Timestamp| feed.seek(time, applied);
    let committed = u64::from(PARTS) + 2;
    assert_eq!(seek(commit).unwrap(), committed);
    // Truncate the log first in the middle of the split transaction, and then up to its commit
    // entry.
    for through in [5, committed - 1] {
        log.compact(LogIndex(through)).unwrap();
        assert_eq!(log.first_index(), LogIndex(through + 1));
        assert_eq!(seek(commit).unwrap_err().code().number(), 286);
        assert_eq!(seek(commit.next()).unwrap(), committed + 1);
    }
}
