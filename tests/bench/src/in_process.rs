//! The in-process baseline, which calls the storage engine and the log directly from one thread,
//! without a server. It uses the same keys, sizes and settings as the server.

use crate::action::GROUP_DOCUMENTS;
use crate::dataset::{Dataset, groups};
use crate::documents::{BenchDocuments, DOCUMENT_BYTES};
use crate::histogram::Histogram;
use crate::scratch::ScratchDirectory;
use quire_bson::{RawDoc, RawValue};
use quire_engine::{Batch, Direction, Durability, Engine, KeyRange, Read, RocksEngine};
use quire_engine::{RocksOptions, Space};
use quire_keys::{Key, KeySpace, encode_value};
use quire_log::{
    DiskFiles, Entry, EntryKind, LogIndex, LogStore, SEGMENT_BYTES, SegmentLog, Term, Timestamp,
};
use quire_tests::{Random, TestFailure, TestResult};
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SPACES: &[&str] = &["meta", "rows", "index", "sessions"];
const ROWS: Space = Space(KeySpace::Rows.number());
const COLLECTION: u32 = 1;

/// The format byte and last-write timestamp that precede the document in a stored row.
const ROW_HEAD: [u8; 9] = [1, 0, 0, 0, 0, 0, 0, 0, 0];

/// One operation of the in-process baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MeasuredWork {
    Get,
    Range,
    /// One multi-get of a hundred widely separated rows.
    MultiGet,
    /// Inserts this many rows by writing one synced log entry and one unsynced storage engine
    /// batch.
    Commit(u16),
    Scan,
    ScanAndGroup(&'static str),
}

/// One preloaded store per dataset.
pub(crate) struct InProcess<'a> {
    directory: &'a Path,
    records: u64,
    cache_bytes: usize,
    filled: Vec<(Dataset, LoadedStore)>,
}

struct LoadedStore {
    engine: RocksEngine,
    // Declared after the engine, so that the directory is removed after the engine has closed.
    _directory: ScratchDirectory,
}

impl<'a> InProcess<'a> {
    pub(crate) fn new(directory: &'a Path, records: u64, cache_bytes: usize) -> InProcess<'a> {
        InProcess { directory, records, cache_bytes, filled: Vec::new() }
    }

    /// Loads a dataset into a new store, unless it is already loaded.
    pub(crate) fn prepare(&mut self, dataset: Dataset) -> TestResult<()> {
        if self.filled.iter().any(|(own, _)| *own == dataset) {
            return Ok(());
        }
        let directory = ScratchDirectory::new(self.directory, dataset.name())?;
        let engine = open(&directory, self.cache_bytes)?;
        let mut batch = Batch::new();
        let mut rows = 0u64;
        dataset.for_each_document(self.records, &mut |id, document| {
            put(&mut batch, RawValue::Int64(id), document.as_bytes());
            rows += 1;
            if rows.is_multiple_of(1000) || rows == self.records {
                engine.write(&batch, Durability::Unsynced).map_err(failure)?;
                batch = Batch::new();
            }
            Ok(())
        })?;
        engine.flush().map_err(failure)?;
        self.filled.push((dataset, LoadedStore { engine, _directory: directory }));
        Ok(())
    }

    pub(crate) fn measure(
        &self,
        work: MeasuredWork,
        dataset: Option<Dataset>,
        seed: u64,
        duration: Duration,
    ) -> TestResult<(Histogram, Duration)> {
        if let MeasuredWork::Commit(count) = work {
            return commits(self.directory, self.cache_bytes, count, duration);
        }
        let filled = self.filled.iter().find(|(own, _)| Some(*own) == dataset);
        let Some((_, filled)) = filled else {
            return Err(TestFailure::new("the dataset was not loaded"));
        };
        let mut random = Random::new(seed);
        let mut keys = Vec::new();
        repeat(duration, || {
            let seen = run_once(&filled.engine, work, self.records, &mut random, &mut keys)?;
            // Timing lookups that find nothing would be meaningless.
            if seen == 0 { Err(TestFailure::new("no rows were found")) } else { Ok(()) }
        })
    }
}

fn run_once(
    engine: &RocksEngine,
    work: MeasuredWork,
    records: u64,
    random: &mut Random,
    keys: &mut Vec<Vec<u8>>,
) -> TestResult<u64> {
    let mut seen = 0u64;
    let mut look = |value: &[u8]| seen += u64::from(!value.is_empty());
    match work {
        MeasuredWork::Get => {
            let key = row_key(RawValue::Int64(random.below_u64(records).cast_signed()));
            engine.get_with(ROWS, &key, &mut look).map_err(failure)?;
        }
        MeasuredWork::MultiGet => {
            keys.clear();
            let step = groups(records);
            let group = random.below_u64(step);
            let ids = (0..GROUP_DOCUMENTS).map(|position| position * step + group);
            keys.extend(ids.map(|id| row_key(RawValue::Int64(id.cast_signed()))));
            let views: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
            let mut each = |_, value: Option<&[u8]>| look(value.unwrap_or_default());
            engine.get_many(ROWS, &views, &mut each).map_err(failure)?;
        }
        MeasuredWork::Range => {
            let from = row_key(RawValue::Int64(random.below_u64(records).cast_signed()));
            let until = (COLLECTION + 1).to_be_bytes();
            let mut left = GROUP_DOCUMENTS;
            scan(engine, KeyRange::between(&from, &until), &mut |value| {
                look(value);
                left -= 1;
                left > 0
            })?;
        }
        MeasuredWork::Scan => scan(engine, KeyRange::ALL, &mut |value| {
            look(value);
            true
        })?,
        MeasuredWork::ScanAndGroup(field) => {
            let mut counts: HashMap<Vec<u8>, u64> = HashMap::new();
            scan(engine, KeyRange::ALL, &mut |value| {
                let document = value.get(ROW_HEAD.len()..).unwrap_or_default();
                let found = RawDoc::from_validated(document).get(field);
                let name = found.and_then(RawValue::as_str).unwrap_or_default();
                match counts.get_mut(name.as_bytes()) {
                    Some(count) => *count += 1,
                    None => {
                        counts.insert(name.as_bytes().to_vec(), 1);
                    }
                }
                true
            })?;
            seen = counts.values().sum();
        }
        MeasuredWork::Commit(_) => {
            return Err(TestFailure::new("commits are measured on a separate store"));
        }
    }
    Ok(seen)
}

fn scan(
    engine: &RocksEngine,
    range: KeyRange<'_>,
    visit: &mut dyn FnMut(&[u8]) -> bool,
) -> TestResult<()> {
    let mut each = |_: &[u8], value: &[u8]| match visit(value) {
        true => ControlFlow::Continue(()),
        false => ControlFlow::Break(()),
    };
    engine.scan(ROWS, range, Direction::Forward, &mut each).map_err(failure)
}

fn commits(
    parent: &Path,
    cache_bytes: usize,
    count: u16,
    duration: Duration,
) -> TestResult<(Histogram, Duration)> {
    let directory = ScratchDirectory::new(parent, "commits")?;
    let engine = open(&directory, cache_bytes)?;
    let files = DiskFiles::open(&directory.path().join("log")).map_err(failure)?;
    let log = SegmentLog::open(Arc::new(files), SEGMENT_BYTES).map_err(failure)?;
    let documents = BenchDocuments::with_object_ids();
    let mut random = Random::new(1);
    let mut next = 0u64;
    let measured = repeat(duration, || {
        let mut payload = Vec::with_capacity(usize::from(count) * DOCUMENT_BYTES);
        let mut batch = Batch::new();
        for _ in 0..count {
            next += 1;
            let mut id = [0; 12];
            id[4..].copy_from_slice(&next.to_be_bytes());
            let start = payload.len();
            documents.append(&mut payload, &mut random, &id);
            let document = payload.get(start..).unwrap_or_default();
            put(&mut batch, RawValue::ObjectId(quire_bson::ObjectId::from_bytes(id)), document);
        }
        let index = log.last_index().next();
        let kind = EntryKind::Effects;
        let (term, timestamp, payload) = (Term(1), Timestamp(next), payload.into());
        let entry = Entry { index, term, timestamp, kind, payload };
        log.append(&[entry], None).map_err(failure)?;
        engine.write(&batch, Durability::Unsynced).map_err(failure)?;
        // Truncate the log regularly, as a single-node server does.
        if index.0.is_multiple_of(4096) {
            log.compact(LogIndex(index.0 - 2048)).map_err(failure)?;
        }
        Ok(())
    });
    drop((log, engine));
    measured
}

fn repeat(
    duration: Duration,
    mut once: impl FnMut() -> TestResult<()>,
) -> TestResult<(Histogram, Duration)> {
    let mut latencies = Histogram::new();
    let started = Instant::now();
    loop {
        let begun = Instant::now();
        if begun - started >= duration {
            return Ok((latencies, begun - started));
        }
        once()?;
        latencies.record(begun.elapsed());
    }
}

fn open(directory: &ScratchDirectory, cache_bytes: usize) -> TestResult<RocksEngine> {
    let options = RocksOptions::data(directory.path().join("data"), SPACES);
    RocksEngine::open(options.with_memory(cache_bytes)).map_err(failure)
}

fn row_key(id: RawValue<'_>) -> Vec<u8> {
    let mut row_key = Vec::new();
    encode_value(&mut row_key, id);
    Key::Row { collection: COLLECTION, row_key: &row_key }.encode()
}

fn put(batch: &mut Batch, id: RawValue<'_>, document: &[u8]) {
    batch.put(ROWS, &row_key(id), &[&ROW_HEAD, document].concat());
}

fn failure(error: impl std::fmt::Display) -> TestFailure {
    TestFailure::new(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_finds_expected_rows() {
        let parent = std::env::temp_dir().join(format!("quire-engine-test-{}", std::process::id()));
        let mut in_process = InProcess::new(&parent, 500, 16 << 20);
        in_process.prepare(Dataset::Indexed).unwrap();
        in_process.prepare(Dataset::Business).unwrap();
        let engine = |dataset| {
            let found = in_process.filled.iter().find(|(own, _)| *own == dataset);
            &found.unwrap().1.engine
        };
        for (dataset, work, wanted) in [
            (Dataset::Indexed, MeasuredWork::Get, 1),
            (Dataset::Indexed, MeasuredWork::MultiGet, 100),
            (Dataset::Business, MeasuredWork::Scan, 500),
            (Dataset::Business, MeasuredWork::ScanAndGroup("status"), 500),
        ] {
            let seen = run_once(engine(dataset), work, 500, &mut Random::new(1), &mut Vec::new());
            assert_eq!(seen.unwrap(), wanted, "{work:?}");
        }
        let short = Duration::from_millis(20);
        let commits = in_process.measure(MeasuredWork::Commit(3), None, 1, short).unwrap();
        assert!(commits.0.total() > 0);
        drop(in_process);
        std::fs::remove_dir(&parent).unwrap();
    }
}
