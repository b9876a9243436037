//! Tests that open files and I/O stay bounded for logs with many segments.

use super::counting_files::CountingFiles;
use super::{MemorySegments, SMALL, entry, hard_state};
use crate::segments::handle_cache::OPEN_MAX;
use crate::{DiskFiles, Entry, LogError, LogIndex, LogStore, SegmentFiles, SegmentLog, Timestamp};
use std::path::Path;
use std::sync::Arc;

/// The number of files that are always open: the active segment and the preallocated next segment.
const ALWAYS_OPEN: usize = 2;

fn entries(count: u64) -> Vec<Entry> {
    (1..=count).map(|index| entry(index, 1, 1_500)).collect()
}

fn long(count: u64) -> (Arc<MemorySegments>, Arc<CountingFiles>, SegmentLog) {
    let files = Arc::new(MemorySegments::default());
    let log = super::open(&files).unwrap();
    for entry in entries(count) {
        log.append(&[entry], Some(hard_state(1, 0))).unwrap();
    }
    drop(log);
    let watched = Arc::new(CountingFiles::default());
    let log = SegmentLog::open(watched.over(&files), SMALL).unwrap();
    // Wait until the next segment is preallocated.
    while watched.open_now() < ALWAYS_OPEN {
        std::thread::yield_now();
    }
    watched.take_counts();
    (files, watched, log)
}

fn descriptors(directory: &Path) -> usize {
    let links = std::fs::read_dir("/proc/self/fd").unwrap();
    let opened = links.filter_map(|link| std::fs::read_link(link.ok()?.path()).ok());
    opened.filter(|path| path.starts_with(directory)).count()
}

#[test]
fn many_segments_use_few_descriptors() {
    let directory = tempfile::tempdir().unwrap();
    let open = || {
        let files = DiskFiles::open(&directory.path().join("log")).unwrap();
        SegmentLog::open(Arc::new(files), SMALL).unwrap()
    };
    let limit = OPEN_MAX + ALWAYS_OPEN + 1;
    let log = open();
    for entry in entries(400) {
        log.append(&[entry], None).unwrap();
    }
    let open_now = descriptors(&directory.path().join("log"));
    assert!(open_now <= limit, "{open_now} descriptors open while writing");
    drop(log);
    let log = open();
    assert!(
        descriptors(&directory.path().join("log")) <= ALWAYS_OPEN + 1,
        "too many descriptors after opening"
    );
    assert!(log.read(1..=400, usize::MAX).unwrap() == entries(400));
    let open_now = descriptors(&directory.path().join("log"));
    assert!((OPEN_MAX..=limit).contains(&open_now), "{open_now} descriptors open after reading");
}

#[test]
fn descriptor_exhaustion_fails_reads_not_writes() {
    let (_files, watched, log) = long(40);
    watched.allow(watched.open_now());
    let result = log.read(3..=3, 1).unwrap_err();
    assert!(
        matches!(&result, LogError::Io(result) if result.contains("0000000000000002")),
        "{result}"
    );
    assert!(log.term(LogIndex(3)).is_err());
    assert!(log.first_since(Timestamp::new(3, 0)).is_err());
    // These appends need no new file descriptor, because the active and the preallocated segment
    // are already open.
    for index in 41..=42 {
        log.append(&[entry(index, 1, 1_500)], None).unwrap();
    }
    assert_eq!(log.read(40..=99, usize::MAX).unwrap().len(), 3);
    log.compact(LogIndex(20)).unwrap();
    watched.allow(0);
    assert_eq!(log.read(30..=99, usize::MAX).unwrap().len(), 13);
}

#[test]
fn cached_handles_are_closed_when_descriptors_run_out() {
    let (_files, watched, log) = long(40);
    log.read(1..=20, usize::MAX).unwrap();
    assert_eq!(watched.open_now(), ALWAYS_OPEN + OPEN_MAX);
    watched.allow(watched.open_now());
    assert_eq!(log.read(31..=31, 1).unwrap(), [entry(31, 1, 1_500)]);
}

#[test]
fn rollover_resumes_when_descriptors_are_available() {
    let (_files, watched, log) = long(4);
    watched.allow(1);
    let mut index = 4;
    let rejection = loop {
        match log.append(&[entry(index + 1, 1, 1_500)], None) {
            Ok(()) => index += 1,
            Err(error) => break error,
        }
        assert!(index < 20, "appends must eventually fail without descriptors");
    };
    // Descriptor exhaustion is reported as a full disk, not as an I/O error.
    assert!(matches!(rejection, LogError::NoSpace(_)), "{rejection}");
    watched.allow(0);
    log.reopen(LogIndex(index)).unwrap();
    for index in index + 1..=30 {
        log.append(&[entry(index, 1, 1_500)], None).unwrap();
    }
    assert!(log.read(1..=99, usize::MAX).unwrap() == entries(30));
}

#[test]
fn purge_reads_no_segments() {
    let (files, watched, log) = long(100);
    log.compact(LogIndex(60)).unwrap();
    assert_eq!(watched.take_counts(), (0, 0));
    assert_eq!(log.first_index(), LogIndex(61), "a purge to a segment boundary is exact");
    log.compact(LogIndex(71)).unwrap();
    assert_eq!(watched.take_counts(), (0, 0));
    assert_eq!(
        log.first_index(),
        LogIndex(71),
        "a purge inside a segment rounds down to the previous boundary"
    );
    log.compact(LogIndex(71)).unwrap();
    log.compact(LogIndex(50)).unwrap();
    assert_eq!(log.first_index(), LogIndex(71));
    log.compact(LogIndex(99)).unwrap();
    assert_eq!(log.first_index(), LogIndex(100), "a purge inside an indexed segment is exact");
    assert!(log.compact(LogIndex(101)).is_err());
    drop(log);
    let log = super::open(&files).unwrap();
    assert_eq!(log.term(LogIndex(99)).unwrap().unwrap().0, 1);
    assert!(log.read(100..=100, 1).unwrap() == [entry(100, 1, 1_500)]);
}

#[test]
fn corrupt_old_segment_can_be_purged() {
    let (files, _watched, log) = long(100);
    files.change(3, 1_000, |byte| *byte ^= 1);
    assert!(matches!(log.read(5..=5, 1), Err(LogError::Corruption(_))));
    log.compact(LogIndex(5)).unwrap();
    assert_eq!(log.first_index(), LogIndex(5));
    let late = log.first_since_lower_bound(Timestamp::new(50, 0)).unwrap();
    assert!((LogIndex(48)..=LogIndex(50)).contains(&late), "{late}");
    log.compact(late).unwrap();
    assert!(log.first_index() >= LogIndex(48));
    while files.list().unwrap().contains(&3) {
        std::thread::yield_now();
    }
}

#[test]
fn timestamp_search_opens_one_segment() {
    let (files, watched, log) = long(100);
    assert_eq!(log.first_since_lower_bound(Timestamp::new(70, 0)).unwrap(), LogIndex(69));
    assert_eq!(watched.take_counts(), (0, 0));
    assert_eq!(log.first_since(Timestamp::new(70, 0)).unwrap(), LogIndex(70));
    assert_eq!(watched.take_counts().0, 1);
    // After the log is reopened, only the newest segment has been scanned. A timestamp search must
    // still open at most one segment.
    drop(log);
    let log = super::open(&files).unwrap();
    for index in 101..=110 {
        log.append(&[entry(index, 1, 1_500)], None).unwrap();
    }
    drop(log);
    let watched = Arc::new(CountingFiles::default());
    let log = SegmentLog::open(watched.over(&files), SMALL).unwrap();
    watched.take_counts();
    for index in [3, 100, 104, 110] {
        assert_eq!(log.first_since(Timestamp::new(index, 0)).unwrap().0, u64::from(index));
        assert!(watched.take_counts().0 <= 1);
    }
}

#[test]
fn read_racing_with_purge_returns_compacted() {
    for is_known in [false, true] {
        let (files, watched, log) = long(100);
        let log = Arc::new(log);
        if is_known {
            log.read(20..=20, 1).unwrap();
            // Keep the segment's index cached, but close its file.
            log.opened.evict_before(0);
            log.opened.evict_before(u64::MAX);
            log.opened.evict_before(0);
        }
        let (files_then, log_then) = (Arc::clone(&files), Arc::clone(&log));
        watched.before_open(move |number| {
            log_then.compact(LogIndex(60)).unwrap();
            while files_then.list().unwrap().contains(&number) {
                std::thread::yield_now();
            }
        });
        let result = log.read(20..=30, usize::MAX);
        assert!(matches!(result, Err(LogError::Compacted(LogIndex(20)))), "{result:?}");
        assert_eq!(watched.open_now(), ALWAYS_OPEN);
    }
}

#[test]
fn timestamp_search_handles_empty_active_segment() {
    let (_files, _watched, log) = long(10);
    // Truncation starts a new, empty segment.
    log.reopen(LogIndex(9)).unwrap();
    assert_eq!(log.first_since(Timestamp::new(1_000, 0)).unwrap(), LogIndex(10));
    assert_eq!(log.first_since_lower_bound(Timestamp::new(1_000, 0)).unwrap(), LogIndex(10));
}
