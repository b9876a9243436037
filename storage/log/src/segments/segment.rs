//! A single log segment: frame encoding, scanning and entry lookup.
//!
//! A closed segment is opened and indexed only when one of its entries is needed, so opening a log
//! does not read its old entries.

use super::chunk_reader::{ChunkReader, scan_trailing_bytes};
use super::contents::{EntryLocation, SegmentIndex};
use super::files::{SegmentFile, file_name};
use super::format::{
    self, ALIGN, FRAME_HEADER_BYTES, FrameHeader, FramePosition, LENGTH, LogMetadata, SECTOR,
    SegmentHeader,
};
use super::{corruption, decode_error};
use crate::{Entry, LogError, LogIndex, Timestamp, encoding};
use std::sync::Arc;

/// The log's last position and metadata at the end of a segment.
#[derive(Clone, Copy, Default)]
pub(super) struct SegmentEnd {
    pub(super) last: FramePosition,
    pub(super) mark: LogMetadata,
    /// Upper bound on all entry timestamps, or zero if unknown.
    pub(super) time: Timestamp,
}

/// The result of scanning a segment file.
pub(super) struct SegmentScan {
    pub(super) contents: SegmentIndex,
    pub(super) last_frame: Option<usize>,
    /// The file offset and sequence number of the next frame to append.
    pub(super) end: usize,
    pub(super) frame: u64,
    pub(super) log_end: SegmentEnd,
    /// End offset of the data left by a torn write, if any.
    pub(super) torn_end: Option<usize>,
}

/// Segment metadata that is always held in memory.
#[derive(Clone, Copy)]
pub(super) struct Segment {
    pub(super) head: SegmentHeader,
    /// The range `first..end` holds the live log indexes. Later segments overwrote any entries
    /// beyond it.
    pub(super) first: u64,
    pub(super) end: u64,
    /// One past the sequence number of the segment's last frame. A frame holds one append.
    pub(super) end_frame: u64,
}

/// A sealed, read-only segment.
pub(super) struct ClosedSegment {
    pub(super) segment: Segment,
    /// The file offsets of this segment's entries, if cached. Shared with readers.
    pub(super) contents: Option<Arc<SegmentIndex>>,
}

/// The segment that is being appended to. Its table of entry offsets is not shared with readers, so
/// that it can grow in place.
pub(super) struct ActiveSegment {
    pub(super) segment: Segment,
    pub(super) file: Arc<dyn SegmentFile>,
    pub(super) contents: SegmentIndex,
}

impl Segment {
    pub(super) fn header_only(head: SegmentHeader) -> Segment {
        Segment { head, first: u64::MAX, end: u64::MAX, end_frame: head.frame }
    }

    /// Completes a closed segment's metadata from the next segment's header. `end` is one past the
    /// last live log index.
    pub(super) fn closed(self, next: &SegmentHeader, end: u64) -> Segment {
        Segment { first: next.previous_first, end, end_frame: next.frame, ..self }
    }

    pub(super) fn contains(&self, index: u64) -> bool {
        self.first <= index && index < self.end
    }

    /// Scans a closed segment to build its entry index.
    pub(super) fn load(&self, file: &dyn SegmentFile) -> Result<SegmentIndex, LogError> {
        Ok(scan(file, &self.head, Some(self.end_frame))?.contents)
    }

    /// Returns the position of the entry preceding this segment, unless that entry has been
    /// overwritten.
    pub(super) fn before(&self) -> Option<FramePosition> {
        let before = self.head.last.0.0;
        (before < self.first && before < self.end).then_some(self.head.last)
    }

    /// Returns the size of the log entries in `from..end`. It is exact if the segment's entry
    /// offsets are loaded, and otherwise estimated as a proportional share of the file.
    pub(super) fn bytes_of(&self, contents: Option<&SegmentIndex>, from: u64, end: u64) -> u64 {
        let (from, end) = (from.max(self.first), end.min(self.end));
        if from >= end {
            return 0;
        }
        match contents {
            Some(contents) => contents.bytes(from, end),
            None => {
                let (part, all) = (u128::from(end - from), u128::from(self.end - self.first));
                u64::try_from(u128::from(self.head.bytes) * part / all.max(1)).unwrap_or(u64::MAX)
            }
        }
    }
}

impl ActiveSegment {
    pub(super) fn header_only(head: SegmentHeader, file: Arc<dyn SegmentFile>) -> ActiveSegment {
        ActiveSegment {
            segment: Segment::header_only(head),
            file,
            contents: SegmentIndex::default(),
        }
    }

    pub(super) fn found(
        head: SegmentHeader,
        file: Arc<dyn SegmentFile>,
        scan: SegmentScan,
    ) -> ActiveSegment {
        let first = scan.contents.first().unwrap_or(u64::MAX);
        let segment = Segment { first, end_frame: scan.frame, ..Segment::header_only(head) };
        ActiveSegment { segment, file, contents: scan.contents }
    }

    /// Records the entry locations of an append that was written to this segment. An append may
    /// contain no entries.
    pub(super) fn record_frame(&mut self, first: u64, at: Vec<EntryLocation>, next_frame: u64) {
        self.segment.end_frame = next_frame;
        if !at.is_empty() {
            self.segment.first = self.segment.first.min(first);
            self.contents.put(first, at);
        }
    }
}

/// Reads and verifies one entry, using `buffer` as scratch space.
pub(super) fn read_entry(
    file: &dyn SegmentFile,
    head: &SegmentHeader,
    (index, location): (LogIndex, EntryLocation),
    buffer: &mut Vec<u8>,
) -> Result<Entry, LogError> {
    let EntryLocation { offset, bytes, .. } = location;
    buffer.resize(bytes as usize, 0);
    file.read_at(u64::from(offset), buffer)?;
    format::mask(head.salt, offset as usize, buffer);
    let what = || format!("entry {index} in {}", file_name(head.number));
    encoding::read_entry(index, buffer).map_err(|why| decode_error(&what(), why))
}

/// Returns the encoded size of a frame containing `entries`.
pub(super) fn frame_bytes(entries: &[Entry]) -> Result<usize, LogError> {
    let bytes =
        entries.iter().map(|entry| encoding::ENTRY_HEADER_BYTES + LENGTH + entry.payload.len());
    let bytes = (FRAME_HEADER_BYTES + bytes.sum::<usize>()).next_multiple_of(ALIGN);
    if u32::try_from(bytes.saturating_add(SECTOR)).is_ok() { Ok(bytes) } else { Err(too_long()) }
}

fn too_long() -> LogError {
    LogError::Io("append exceeds the maximum log frame size of 4 GiB".into())
}

/// Encodes a frame for the given segment offset and salt into `out`, and returns the entry
/// locations.
pub(super) fn build_frame(
    (offset, salt): (usize, u64),
    mut head: FrameHeader,
    entries: &[Entry],
    out: &mut Vec<u8>,
) -> Result<Vec<EntryLocation>, LogError> {
    out.clear();
    out.reserve(frame_bytes(entries)?);
    out.resize(FRAME_HEADER_BYTES, 0);
    let mut at = Vec::with_capacity(entries.len());
    for entry in entries {
        let length_at = out.len();
        out.extend_from_slice(&[0; LENGTH]);
        encoding::write_entry(entry, out);
        let bytes = u32::try_from(out.len() - length_at - LENGTH).map_err(|_| too_long())?;
        out[length_at..length_at + LENGTH].copy_from_slice(&bytes.to_be_bytes());
        let offset = u32::try_from(offset + length_at + LENGTH).map_err(|_| too_long())?;
        at.push(EntryLocation { offset, bytes, term: entry.term, time: entry.timestamp });
    }
    head.body_bytes = u32::try_from(out.len() - FRAME_HEADER_BYTES).map_err(|_| too_long())?;
    head.entries = u32::try_from(entries.len()).map_err(|_| too_long())?;
    head.first = entries.first().map_or(0, |entry| entry.index.0);
    out[..FRAME_HEADER_BYTES].copy_from_slice(&head.write());
    out.resize(head.stride(), 0);
    format::mask(salt, offset + FRAME_HEADER_BYTES, &mut out[FRAME_HEADER_BYTES..]);
    Ok(at)
}

/// Scans a segment up to frame number `until`, or to the end of the log.
///
/// A torn final frame, recognised by an all-zero sector, was never acknowledged and is ignored.
/// Only the last frame can be torn, since each is synced before the next is written. Any other
/// inconsistency is corruption.
pub(super) fn scan(
    file: &dyn SegmentFile,
    head: &SegmentHeader,
    until: Option<u64>,
) -> Result<SegmentScan, LogError> {
    let mut reader = ChunkReader::new(file, head.bytes);
    let mut scan = SegmentScan {
        contents: SegmentIndex::default(),
        last_frame: None,
        torn_end: None,
        end: SECTOR,
        frame: head.frame,
        log_end: SegmentEnd { last: head.last, mark: head.metadata, time: head.time },
    };
    while until != Some(scan.frame) {
        let what = || format!("frame {} in {}", scan.frame, file_name(head.number));
        let Some(bytes) = reader.get(scan.end, FRAME_HEADER_BYTES)? else { break };
        let found = FrameHeader::read(bytes).map_err(|why| decode_error(&what(), why))?;
        let Some(frame) = found else { break };
        if frame.number != scan.frame {
            return Err(corruption(format!(
                "{} has the unexpected frame number {}",
                what(),
                frame.number
            )));
        }
        let whole = reader.get(scan.end, frame.stride())?;
        let whole = whole
            .ok_or_else(|| corruption(format!("{} extends past the end of the file", what())))?;
        match read_body(&frame, (scan.end, head.salt), whole) {
            Ok(at) => scan.put(&frame, at),
            Err(_) if until.is_none() && format::has_unwritten_sector(scan.end, whole) => break,
            Err(why) => return Err(decode_error(&what(), why)),
        }
    }
    if until.is_some_and(|until| until != scan.frame) {
        return Err(missing(scan.frame, head));
    }
    if until.is_none() {
        let tail = scan_trailing_bytes(&mut reader, scan.end)?;
        if tail.frames.iter().any(|number| *number > scan.frame) {
            return Err(missing(scan.frame, head));
        }
        scan.torn_end = tail.end;
    }
    Ok(scan)
}

impl SegmentScan {
    fn put(&mut self, frame: &FrameHeader, at: Vec<EntryLocation>) {
        if let Some(last) = at.last() {
            let before_last = at.len() as u64 - 1;
            self.log_end.last = (LogIndex(frame.first.saturating_add(before_last)), last.term);
            self.log_end.time = newest_time(at.iter().map(|at| at.time), self.log_end.time);
            self.contents.put(frame.first, at);
        }
        self.log_end.mark = frame.metadata;
        self.last_frame = Some(self.end);
        self.end += frame.stride();
        self.frame += 1;
    }
}

/// Returns the last non-zero timestamp in `times`, or `before` if there is none.
pub(super) fn newest_time(
    times: impl DoubleEndedIterator<Item = Timestamp>,
    before: Timestamp,
) -> Timestamp {
    times.rev().find(|time| *time != Timestamp::ZERO).unwrap_or(before)
}

fn missing(frame: u64, head: &SegmentHeader) -> LogError {
    corruption(format!("frame {frame} in {} is missing or truncated", file_name(head.number)))
}

/// Unmasks and verifies a frame (one append), and returns the locations of its entries.
fn read_body(
    frame: &FrameHeader,
    (offset, salt): (usize, u64),
    whole: &[u8],
) -> Result<Vec<EntryLocation>, encoding::LogDecodeError> {
    let too_short = encoding::LogDecodeError::Corrupt("frame body is truncated");
    let body_at = offset + FRAME_HEADER_BYTES;
    let body =
        whole.get(FRAME_HEADER_BYTES..).and_then(|body| body.get(..frame.body_bytes as usize));
    let mut body = body.ok_or(too_short)?.to_vec();
    format::mask(salt, body_at, &mut body);
    let mut at = Vec::new();
    let mut rest = &body[..];
    for index in (frame.first..).take(frame.entries as usize) {
        let (length, tail) = rest.split_first_chunk::<LENGTH>().ok_or(too_short)?;
        let bytes = u32::from_be_bytes(*length);
        let (value, tail) = tail.split_at_checked(bytes as usize).ok_or(too_short)?;
        let (term, time) = encoding::check_entry(LogIndex(index), value)?;
        let offset = body_at + (body.len() - rest.len()) + LENGTH;
        let offset = u32::try_from(offset).map_err(|_| too_short)?;
        at.push(EntryLocation { offset, bytes, term, time });
        rest = tail;
    }
    if rest.is_empty() {
        Ok(at)
    } else {
        Err(encoding::LogDecodeError::Corrupt("frame body has trailing bytes"))
    }
}

pub(super) fn has_capacity(end: usize, stride: usize, bytes: u64) -> bool {
    debug_assert!(stride.is_multiple_of(ALIGN), "frame size must be aligned");
    (end + stride) as u64 <= bytes
}
