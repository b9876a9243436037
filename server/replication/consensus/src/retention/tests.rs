use super::Retention;
use quire_log::{
    Entry, EntryKind, HardState, LogIndex, LogStore, SegmentLog, Term, Timestamp,
    VOLATILE_SEGMENT_BYTES, VolatileFiles,
};
use std::sync::Arc;

const BYTES: usize = 1_000;

fn log(count: u64) -> SegmentLog {
    let files = Arc::new(VolatileFiles::default());
    let log = SegmentLog::open(files, VOLATILE_SEGMENT_BYTES).unwrap();
    let entry = |index: u64| {
        let starts = index.is_multiple_of(10);
        let seconds = u32::try_from(index).unwrap();
        Entry {
            index: LogIndex(index),
            term: Term(1),
            timestamp: if starts { Timestamp::ZERO } else { Timestamp::new(seconds, 1) },
            kind: if starts { EntryKind::TermStart } else { EntryKind::Effects },
            payload: vec![0; BYTES].into(),
        }
    };
    let entries: Vec<Entry> = (1..=count).map(entry).collect();
    let hard_state = HardState { term: Term(1), commit: LogIndex(count), vote: 0 };
    log.append(&entries, Some(hard_state)).unwrap();
    log
}

fn first_retained(log: &SegmentLog, retention: Retention, now: u32) -> u64 {
    retention.retain_from(log, now).unwrap().0
}

#[test]
fn count_policy_retains_fixed_number() {
    let log = log(100);
    assert_eq!(first_retained(&log, Retention::Entries(10), 100), 91);
    assert_eq!(first_retained(&log, Retention::Entries(0), 100), 101);
    assert_eq!(first_retained(&log, Retention::Entries(1_000), 100), 1);
}

#[test]
fn size_policy_retains_entries_that_fit() {
    let log = log(100);
    let size = |bytes| Retention::Size { bytes, seconds: 0 };
    assert_eq!(first_retained(&log, size(1 << 30), 100), 1, "all entries fit");
    let from = first_retained(&log, size(20 * BYTES as u64), 100);
    assert!((81..=83).contains(&from), "{from}");
    assert!(log.bytes_from(LogIndex(from)) <= 20 * BYTES as u64);
    assert_eq!(first_retained(&log, size(0), 100), 100, "the last entry is always retained");
    log.compact(LogIndex(50)).unwrap();
    assert_eq!(
        first_retained(&log, size(20 * BYTES as u64), 100),
        from,
        "purged entries must not count towards the size"
    );
}

#[test]
fn recent_entries_are_retained_regardless_of_size() {
    let log = log(100);
    let young = |seconds| Retention::Size { bytes: 10 * BYTES as u64, seconds };
    assert_eq!(first_retained(&log, young(39), 101), 62);
    let at_the_start_of_a_term = first_retained(&log, young(40), 101);
    assert_eq!(
        at_the_start_of_a_term, 60,
        "a term start is retained with the entries that follow it"
    );
    assert_eq!(first_retained(&log, young(1_000), 101), 1);
    let by_size = first_retained(&log, young(0), 101);
    assert_eq!(
        first_retained(&log, young(5), 101),
        by_size,
        "the size limit already retains these entries"
    );
}
