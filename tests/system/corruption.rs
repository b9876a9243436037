//! Corruption of a stopped server's files is reported with the file name and never yields wrong
//! data.

use crate::directory;
use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_harness::{DaemonLaunch, Random, copy_directory, failure};
use std::fs;
use std::path::{Path, PathBuf};

const DATA_CORRUPTION_DETECTED: i32 = 301;
const DATABASE: &str = "damaged";
const DOCUMENTS: i32 = 400;
const TRIALS: usize = 12;

fn document(id: i32) -> Document {
    let bytes = Random::new(id.unsigned_abs().into()).bytes(1 << 10);
    doc! { "_id": id, "content": Binary { subtype: BinarySubtype::Generic, bytes } }
}

/// Creates a fully flushed data directory.
fn fill(data: &Path) {
    let daemon = DaemonLaunch::on(data).start();
    let documents: Vec<Document> = (0..DOCUMENTS).map(document).collect();
    daemon.connect().ok(DATABASE, doc! { "insert": "c", "documents": documents });
    assert_eq!(daemon.stop(), Some(0));
}

fn largest_table(data: &Path) -> PathBuf {
    let entries = fs::read_dir(data.join("data")).expect("readable");
    let paths = entries.map(|entry| entry.expect("readable").path());
    let tables = paths.filter(|path| path.extension().is_some_and(|own| own == "sst"));
    tables.max_by_key(|path| path.metadata().expect("there").len()).expect("a table file")
}

fn flip_a_bit(file: &Path, at: usize, bit: usize) {
    let mut bytes = fs::read(file).expect("readable");
    bytes[at] ^= 1 << (bit % 8);
    fs::write(file, bytes).expect("written");
}

#[derive(Debug, PartialEq)]
enum ReadOutcome {
    StartupFailed,
    Reported,
    /// The corruption affected only unused bytes, so every read returned correct data.
    Intact,
}

fn read_all(data: &Path, table: &str) -> ReadOutcome {
    let daemon = match DaemonLaunch::on(data).try_start() {
        Ok(daemon) => daemon,
        Err(finished) => {
            assert_ne!(finished.code, Some(0), "{finished:#?}");
            assert!(finished.stderr.contains(table), "the file is not named: {finished:#?}");
            return ReadOutcome::StartupFailed;
        }
    };
    let mut connection = daemon.connect();
    let first = connection.reply(DATABASE, doc! { "find": "c", "sort": { "_id": 1 } });
    let found = match connection.drain(DATABASE, first) {
        Err((code, message)) => {
            assert_eq!(code, DATA_CORRUPTION_DETECTED, "{message}");
            assert!(message.contains(table), "the file is not named: {message}");
            ReadOutcome::Reported
        }
        Ok(found) => {
            let whole: Vec<Document> = (0..DOCUMENTS).map(document).collect();
            assert!(found == whole, "wrong data: {} documents", found.len());
            ReadOutcome::Intact
        }
    };
    // Point reads return correct data or a corruption error.
    for id in (0..DOCUMENTS).step_by(37) {
        let first = connection.reply(DATABASE, doc! { "find": "c", "filter": { "_id": id } });
        match connection.drain(DATABASE, first) {
            Ok(one) => assert!(one == [document(id)], "wrong data for {id}"),
            Err((code, message)) => assert_eq!(code, DATA_CORRUPTION_DETECTED, "{message}"),
        }
    }
    let report = connection.reply(DATABASE, doc! { "validate": "c", "full": true });
    let clean = failure(&report).is_none() && report.get_bool("valid").unwrap_or(false);
    assert_eq!(clean, found == ReadOutcome::Intact, "{report}");
    found
}

#[test]
fn corrupt_sst_is_reported_by_name() {
    let pristine = directory();
    fill(pristine.path());
    let table = largest_table(pristine.path());
    let name = table.file_name().expect("a name").to_string_lossy().into_owned();
    let length = fs::read(&table).expect("readable").len();
    let mut random = Random::new(7);
    let mut outcomes = Vec::new();
    for trial in 0..TRIALS {
        let damaged = directory();
        copy_directory(pristine.path(), damaged.path());
        // Spread the trials' bit flips over the whole SST file: data blocks first, then filters,
        // index and footer.
        let at = (length / TRIALS) * trial + random.below(length / TRIALS);
        flip_a_bit(&damaged.path().join("data").join(&name), at, random.below(8));
        outcomes.push(read_all(damaged.path(), &name));
    }
    eprintln!("bits flipped in {name}: {outcomes:?}");
    let detected = outcomes.iter().filter(|found| **found != ReadOutcome::Intact).count();
    assert!(detected > TRIALS / 2, "most of the file is data: {outcomes:?}");
}

#[test]
fn missing_sst_is_reported_by_name() {
    let data = directory();
    fill(data.path());
    let table = largest_table(data.path());
    fs::remove_file(&table).expect("ours");
    let name = table.file_name().expect("a name").to_string_lossy().into_owned();
    let found = read_all(data.path(), &name);
    assert_ne!(found, ReadOutcome::Intact);
}

#[test]
fn truncated_manifest_never_yields_partial_data() {
    let data = directory();
    fill(data.path());
    let entries = fs::read_dir(data.path().join("data")).expect("readable");
    let mut names = entries.map(|entry| entry.expect("readable").path());
    let manifest = names
        .find(|path| path.file_name().is_some_and(|n| n.to_string_lossy().starts_with("MANIFEST")))
        .expect("a manifest");
    let bytes = fs::read(&manifest).expect("readable");
    fs::write(&manifest, &bytes[..bytes.len() / 2]).expect("written");
    let name = manifest.file_name().expect("a name").to_string_lossy().into_owned();
    read_all(data.path(), &name);
}

const UNCAUGHT: Option<i32> = Some(100);

fn active_segment(data: &Path) -> (PathBuf, usize) {
    let entries = fs::read_dir(data.join("log")).expect("readable");
    let mut segments: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    segments.sort();
    let ends = segments.into_iter().rev().map(|path| {
        let bytes = fs::read(&path).expect("readable");
        let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        (path, end)
    });
    // Skip preallocated log segments, which contain only zeros.
    ends.into_iter().find(|(_, end)| *end > 0).expect("a segment")
}

#[test]
fn bit_flip_in_log_tail_is_reported() {
    let pristine = directory();
    let daemon = DaemonLaunch::on(pristine.path()).start();
    let mut connection = daemon.connect();
    for id in 0..DOCUMENTS {
        connection.ok(DATABASE, doc! { "insert": "c", "documents": [document(id)] });
    }
    drop(connection);
    // Kill the server so that the writes exist only in the log.
    daemon.kill();
    let (segment, end) = active_segment(pristine.path());
    let name = segment.file_name().expect("a name").to_string_lossy().into_owned();
    let mut random = Random::new(11);
    let mut outcomes = Vec::new();
    for trial in 0..TRIALS {
        let damaged = directory();
        copy_directory(pristine.path(), damaged.path());
        // The first two trials corrupt the last append. The others corrupt older entries, moving
        // towards the start of the log.
        let from = (end - 1_000) >> (TRIALS.saturating_sub(trial + 2));
        let at = if trial < 2 { end - 1 - random.below(900) } else { end - 1_000 - from / 2 };
        flip_a_bit(&damaged.path().join("log").join(&name), at, random.below(8));
        let found = read_all(damaged.path(), &name);
        if found == ReadOutcome::StartupFailed {
            let finished = DaemonLaunch::on(damaged.path()).finish();
            assert_eq!(finished.code, UNCAUGHT, "{finished:#?}");
            assert_eq!(finished.stderr.lines().count(), 1, "{finished:#?}");
            assert!(finished.stderr.contains("restore a backup"), "{finished:#?}");
        }
        outcomes.push(found);
    }
    eprintln!("bits flipped in {name}: {outcomes:?}");
    let refused = outcomes.iter().filter(|found| **found == ReadOutcome::StartupFailed).count();
    assert!(refused > TRIALS / 2, "most of it is entries: {outcomes:?}");
}

#[test]
fn torn_append_is_treated_as_log_end() {
    let data = directory();
    fill(data.path());
    // Simulate a power failure before the sync: some sectors of a frame were written, but not its
    // header.
    let (segment, end) = active_segment(data.path());
    let mut bytes = fs::read(&segment).expect("readable");
    let at = end.next_multiple_of(512) + 512;
    bytes[at..at + 512].fill(0xa5);
    fs::write(&segment, bytes).expect("written");
    let name = segment.file_name().expect("a name").to_string_lossy().into_owned();
    assert_eq!(read_all(data.path(), &name), ReadOutcome::Intact);
}
