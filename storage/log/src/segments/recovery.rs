//! Crash recovery for the segmented log.
//!
//! Only the newest segment can contain a torn write, so it is scanned in full. Of older segments
//! only the headers are read, with one file open at a time.

use super::chunk_reader::{ChunkReader, TrailingBytes, scan_trailing_bytes};
use super::files::{SegmentFile, SegmentFiles, file_name};
use super::format::{ALIGN, SECTOR, SegmentHeader};
use super::preallocator::PreallocatedFile;
use super::segment::{ActiveSegment, Segment, SegmentEnd, SegmentScan, scan};
use super::{corruption, decode_error, new_salt};
use crate::LogError;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Maximum size of a new log's first segment. It is small because startup waits for it to be
/// zero-filled.
const FIRST_BYTES_MAX: u64 = 1 << 20;

pub(super) struct RecoveredLog {
    /// The closed segments, oldest first.
    pub(super) older: Vec<Segment>,
    pub(super) newest: ActiveSegment,
    pub(super) end: usize,
    pub(super) next_frame: u64,
    /// The first unused segment number.
    pub(super) next_number: u64,
    /// A preallocated, unused segment file.
    pub(super) spare: Option<PreallocatedFile>,
    pub(super) log_end: SegmentEnd,
}

/// Recovers the log from its files, or creates a new one if there are none.
pub(super) fn open(files: &dyn SegmentFiles, segment_bytes: u64) -> Result<RecoveredLog, LogError> {
    let numbers = files.list()?;
    let next_number = numbers.iter().max().map_or(1, |newest| newest.saturating_add(1));
    let (mut headers, mut blank) = (BTreeMap::new(), BTreeSet::new());
    for number in &numbers {
        match read_header(*number, files.open(*number)?.as_ref())? {
            Some(head) => drop(headers.insert(*number, head)),
            None => drop(blank.insert(*number)),
        }
    }
    let newest_number = headers.keys().last().copied().unwrap_or(0);
    let spare = select_spare(files, blank, newest_number, segment_bytes)?;
    // Make deletions durable, so that an abandoned segment cannot reappear as the newest one.
    files.sync_directory()?;
    let Some((number, head)) = headers.pop_last() else {
        let first = begin(files, spare, next_number, segment_bytes)?;
        return Ok(RecoveredLog { next_number: next_number.saturating_add(1), ..first });
    };
    let file = files.open(number)?;
    let found = scan(file.as_ref(), &head, None)?;
    persist_recovered_tail(file.as_ref(), &head, &found)?;
    let (end, next_frame, log_end) = (found.end, found.frame, found.log_end);
    let newest = ActiveSegment::found(head, file, found);
    let older = chain(&newest.segment, &mut headers, &log_end)?;
    for number in headers.into_keys() {
        files.remove(number)?;
    }
    Ok(RecoveredLog { older, newest, end, next_frame, next_number, spare, log_end })
}

/// Follows the links in the segment headers back from the newest segment, and returns the segments
/// that hold entries still in the log, oldest first.
fn chain(
    newest: &Segment,
    headers: &mut BTreeMap<u64, SegmentHeader>,
    log_end: &SegmentEnd,
) -> Result<Vec<Segment>, LogError> {
    let mut next = newest.head;
    // Entries in later segments, and truncations, override the entries of earlier segments.
    let mut end = newest.first;
    let mut segments = Vec::new();
    let first = log_end.mark.compacted.0.next().0;
    loop {
        end = end.min(next.last.0.0.saturating_add(1));
        if end <= first {
            break;
        }
        let missing = || corruption(format!("{} is missing", file_name(next.previous)));
        let head = headers.remove(&next.previous).ok_or_else(missing)?;
        let segment = Segment::header_only(head).closed(&next, end);
        end = end.min(segment.first);
        next = head;
        segments.push(segment);
    }
    segments.reverse();
    Ok(segments)
}

/// Keeps the last fully preallocated file as a spare and deletes the other headerless files, which
/// a crash may have left partly written.
fn select_spare(
    files: &dyn SegmentFiles,
    blank: BTreeSet<u64>,
    newest_number: u64,
    segment_bytes: u64,
) -> Result<Option<PreallocatedFile>, LogError> {
    let mut spare: Option<PreallocatedFile> = None;
    for number in blank {
        let file = files.open(number)?;
        let bytes = file.bytes()?;
        let mut obsolete = Some(number);
        if number > newest_number {
            let TrailingBytes { end, frames } =
                scan_trailing_bytes(&mut ChunkReader::new(file.as_ref(), bytes), 0)?;
            if frames.len() > 1 {
                let name = file_name(number);
                return Err(corruption(format!(
                    "log segment {name} contains data frames but no segment header"
                )));
            }
            if end.is_none() && bytes == segment_bytes {
                obsolete = spare.replace((number, file)).map(|(before, _)| before);
            }
        }
        if let Some(obsolete) = obsolete {
            files.remove(obsolete)?;
        }
    }
    Ok(spare)
}

fn begin(
    files: &dyn SegmentFiles,
    spare: Option<PreallocatedFile>,
    next_number: u64,
    segment_bytes: u64,
) -> Result<RecoveredLog, LogError> {
    let ((number, file), bytes) = match spare {
        Some(spare) => (spare, segment_bytes),
        None => {
            let bytes = segment_bytes.min(FIRST_BYTES_MAX);
            ((next_number, files.create(next_number, bytes)?), bytes)
        }
    };
    let salt = new_salt();
    let head = SegmentHeader { number, frame: 1, bytes, salt, ..SegmentHeader::default() };
    file.write_at(0, &head.write())?;
    file.sync()?;
    Ok(RecoveredLog {
        older: Vec::new(),
        newest: ActiveSegment::header_only(head, file),
        end: SECTOR,
        next_frame: 1,
        next_number,
        spare: None,
        log_end: SegmentEnd::default(),
    })
}

/// Reads and validates a segment header. Returns `None` for an unused file.
fn read_header(number: u64, file: &dyn SegmentFile) -> Result<Option<SegmentHeader>, LogError> {
    let bytes = file.bytes()?;
    let mut sector = [0; SECTOR];
    if bytes < SECTOR as u64 {
        return Ok(None);
    }
    file.read_at(0, &mut sector)?;
    let what = || format!("the header of {}", file_name(number));
    let head = SegmentHeader::read(&sector).map_err(|why| decode_error(&what(), why))?;
    match head {
        Some(head) if head.number != number => Err(corruption(format!(
            "{} identifies the file as a different log segment, {}",
            what(),
            file_name(head.number)
        ))),
        Some(head) if head.bytes != bytes => {
            let name = file_name(number);
            Err(corruption(format!("{name} has {bytes} bytes instead of {}", head.bytes)))
        }
        head => Ok(head),
    }
}

/// Syncs the recovered end of the newest segment and zeroes any torn write.
///
/// The last append is written again first. After a failed fsync it may exist only in the page
/// cache, marked clean, and this member is about to report it as durable.
fn persist_recovered_tail(
    file: &dyn SegmentFile,
    head: &SegmentHeader,
    found: &SegmentScan,
) -> Result<(), LogError> {
    let unsure = match found.last_frame {
        None | Some(SECTOR) => 0,
        Some(last_frame) => last_frame,
    };
    let mut reader = ChunkReader::new(file, head.bytes);
    rewrite_range(file, &mut reader, unsure, found.end)?;
    if let Some(left_until) = found.torn_end {
        clear(file, found.end, left_until)?;
    }
    file.sync()?;
    Ok(())
}

fn rewrite_range(
    file: &dyn SegmentFile,
    reader: &mut ChunkReader<'_>,
    from: usize,
    to: usize,
) -> io::Result<()> {
    for at in (from..to).step_by(WRITE_CHUNK_BYTES) {
        let bytes = WRITE_CHUNK_BYTES.min(to - at);
        let piece = reader.get(at, bytes)?.ok_or(io::ErrorKind::UnexpectedEof)?;
        file.write_at(at as u64, piece)?;
    }
    Ok(())
}

fn clear(file: &dyn SegmentFile, from: usize, to: usize) -> io::Result<()> {
    debug_assert!(
        from >= SECTOR && from.is_multiple_of(ALIGN),
        "the offset must be frame-aligned and past the segment header"
    );
    let zeros = vec![0; WRITE_CHUNK_BYTES.min(to - from)];
    for at in (from..to).step_by(WRITE_CHUNK_BYTES) {
        file.write_at(at as u64, &zeros[..WRITE_CHUNK_BYTES.min(to - at)])?;
    }
    Ok(())
}

const WRITE_CHUNK_BYTES: usize = 256 << 10;
