//! Tests specific to the segmented log: segment rollover, corruption detection and I/O failures.

mod bit_flips;
mod counting_files;
mod io_errors;
mod many_segments;
mod power_cuts;
mod state_loss;

use super::{DiskFiles, MemorySegments, SEGMENT_BYTES, SegmentLog};
use crate::conformance::LogModel;
use crate::{Entry, EntryKind, HardState, LogError, LogIndex, LogStore, Term, Timestamp};
use std::sync::Arc;

/// A segment size that a few appends fill.
pub(crate) const SMALL: u64 = 4 << 10;

fn entry(index: u64, term: u64, bytes: usize) -> Entry {
    Entry {
        index: LogIndex(index),
        term: Term(term),
        timestamp: Timestamp::new(index as u32, 1),
        kind: EntryKind::Effects,
        payload: vec![index as u8 | 1; bytes].into(),
    }
}

fn hard_state(term: u64, commit: u64) -> HardState {
    HardState { term: Term(term), vote: 1, commit: LogIndex(commit) }
}

fn open(files: &Arc<MemorySegments>) -> Result<SegmentLog, LogError> {
    SegmentLog::open(Arc::clone(files) as _, SMALL)
}

#[test]
fn multi_segment_log_reopens_and_continues() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    let entries: Vec<Entry> = (1..=100).map(|index| entry(index, 1, 300)).collect();
    for entry in &entries {
        log.append(std::slice::from_ref(entry), Some(hard_state(1, 0))).unwrap();
    }
    drop(log);
    let log = open(&files).unwrap();
    assert_eq!(log.read(1..=u64::MAX, usize::MAX).unwrap(), entries);
    assert_eq!(log.term(LogIndex(50)).unwrap(), Some(Term(1)));
    log.append(&[entry(101, 2, 10)], None).unwrap();
    assert_eq!(log.last_index(), LogIndex(101));
}

#[test]
fn oversized_append_gets_own_segment() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    let mut entries = Vec::new();
    for index in 1..=40 {
        entries.push(entry(index, 1, if index % 3 == 0 { 50_000 } else { 900 }));
    }
    for entry in &entries {
        log.append(std::slice::from_ref(entry), None).unwrap();
    }
    drop(log);
    let log = open(&files).unwrap();
    let read = log.read(1..=99, usize::MAX).unwrap();
    assert!(read == entries, "{:?}", read.iter().map(|entry| entry.index).collect::<Vec<_>>());
}

#[test]
fn overwrite_across_segments_survives_reopen() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    for index in 1..=30 {
        log.append(&[entry(index, 1, 300)], None).unwrap();
    }
    log.append(&[entry(5, 2, 300)], None).unwrap();
    for index in 6..=20 {
        log.append(&[entry(index, 2, 300)], None).unwrap();
    }
    let before = LogModel::of(&log);
    drop(log);
    let log = open(&files).unwrap();
    assert_eq!(LogModel::of(&log), before);
    assert_eq!(log.term(LogIndex(4)).unwrap(), Some(Term(1)));
    assert_eq!(log.term(LogIndex(5)).unwrap(), Some(Term(2)));
    assert_eq!(log.last_index(), LogIndex(20));
}

#[test]
fn purged_segments_are_deleted() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    for index in 1..=60 {
        log.append(&[entry(index, 1, 300)], Some(hard_state(1, index - 1))).unwrap();
    }
    let before = log.stats().disk_bytes;
    log.compact(LogIndex(55)).unwrap();
    assert!(log.stats().disk_bytes <= before / 3, "{before}");
    drop(log);
    let log = open(&files).unwrap();
    assert_eq!(log.first_index(), LogIndex(56));
    assert_eq!(log.read(56..=99, usize::MAX).unwrap().len(), 5);
}

#[test]
fn missing_segment_is_corruption() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    for index in 1..=60 {
        log.append(&[entry(index, 1, 300)], None).unwrap();
    }
    drop(log);
    files.lose(3);
    assert!(matches!(open(&files), Err(LogError::Corruption(_))));
}

#[test]
fn newer_format_is_rejected() {
    let files = Arc::new(MemorySegments::default());
    open(&files).unwrap().append(&[entry(1, 1, 10)], None).unwrap();
    // Overwrite the first frame's format version. With the old checksum, that is corruption.
    files.change(1, 512 + 7, |byte| *byte = 9);
    assert!(matches!(open(&files), Err(LogError::Corruption(_))));

    files.change(1, 512 + 127, |checksum| *checksum ^= 0x55);
    assert!(matches!(open(&files), Err(LogError::UnsupportedFormat(_))));
}

#[test]
fn segments_roll_over_on_disk() {
    let directory = tempfile::tempdir().unwrap();
    let open = || {
        let files = Arc::new(DiskFiles::open(&directory.path().join("log")).unwrap());
        SegmentLog::open(files, 64 << 10).unwrap()
    };
    let log = open();
    for index in 1..=200 {
        log.append(&[entry(index, 1, 1_000)], None).unwrap();
    }
    let before = LogModel::of(&log);
    drop(log);
    assert_eq!(LogModel::of(&open()), before);
}

#[test]
fn huge_file_is_corruption_without_allocation() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    let open = || SegmentLog::open(Arc::new(DiskFiles::open(&path).unwrap()), 64 << 10);
    open().unwrap().append(&[entry(1, 1, 1_000)], None).unwrap();
    let segment = path.join("0000000000000001.segment");
    let file = std::fs::File::options().write(true).open(segment).unwrap();
    file.set_len(1 << 43).unwrap();
    let Err(LogError::Corruption(message)) = open() else { panic!("opened") };
    assert!(message.contains("0000000000000001.segment"), "{message}");
}

#[test]
fn first_segment_is_small() {
    let directory = tempfile::tempdir().unwrap();
    let open = || {
        let files = Arc::new(DiskFiles::open(&directory.path().join("log")).unwrap());
        SegmentLog::open(files, SEGMENT_BYTES).unwrap()
    };
    let log = open();
    assert_eq!(log.stats().disk_bytes, 1 << 20);
    let entries: Vec<Entry> = (1..=3).map(|index| entry(index, 1, 700_000)).collect();
    for entry in &entries {
        log.append(std::slice::from_ref(entry), None).unwrap();
    }
    assert_eq!(log.stats().disk_bytes, (1 << 20) + SEGMENT_BYTES);
    drop(log);
    assert_eq!(open().read(1..=3, usize::MAX).unwrap(), entries);
}

#[test]
fn restart_reuses_preallocated_file() {
    let files = Arc::new(MemorySegments::default());
    for start in 0..20 {
        drop(open(&files).unwrap());
        let count = super::SegmentFiles::list(files.as_ref()).unwrap().len();
        assert!(count <= 2, "{count} files after {start} starts");
    }
}

#[test]
fn reads_span_more_segments_than_cached() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    let entries: Vec<Entry> = (1..=200).map(|index| entry(index, 1, 300)).collect();
    for entry in &entries {
        log.append(std::slice::from_ref(entry), None).unwrap();
    }
    for _ in 0..2 {
        assert!(log.read(1..=200, usize::MAX).unwrap() == entries);
        for index in (1..=200).rev() {
            assert_eq!(log.read(index..=u64::MAX, 1).unwrap()[0].index, LogIndex(index));
            assert_eq!(log.term(LogIndex(index)).unwrap(), Some(Term(1)));
        }
    }
}
