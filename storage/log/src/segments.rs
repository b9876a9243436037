//! The segmented write-ahead log: preallocated, zero-filled files that are written sequentially.
//!
//! Each append is one frame, written with one write and one fsync. Every frame repeats the log's
//! metadata, so recovery needs only the last one. A new segment starts when the current one is full
//! or a write fails; its header records the log's end, which excludes any failed write. Data is
//! never overwritten and files are never reused, except that recovery rewrites the last frame (a
//! failed fsync may have left it only in the page cache) and zeroes the space after it.
//!
//! ```text
//!  segment 7, full                segment 8, active                      segment 9, preallocated
//!  ┌──────┬───────┬───────┐       ┌──────┬───────┬───────┬───────────┐   ┌───────────┐
//!  │ head │ frame │ frame │       │ head │ frame │ frame │ 0 0 0 0 0 │   │ 0 0 0 0 0 │
//!  │      │ 1..=9 │ 10    │       │      │ 11    │ 12..=15           │   │           │
//!  └──────┴───────┴───────┘       └──────┴───────┴───────┴▲──────────┘   └───────────┘
//!                                                         next append: one write, one fsync
//! ```
//!
//! The active segment, the preallocated one and a few older ones are kept open. Purging reads no
//! segments, and their files are deleted in the background.
//!
//! | found during recovery | interpretation |
//! |---|---|
//! | zeros instead of a frame, with no later frame | end of the log |
//! | a frame with an all-zero sector, with no later frame | torn write: the append was never acknowledged |
//! | any other inconsistency | corruption: opening fails |
//!
//! The segments alone cannot distinguish a torn write from a zeroed sector in the last frame, or
//! detect that the newest file was deleted. A separate file therefore records the last acknowledged
//! position (`acknowledged`), and a log that ends before it opens with a [`StateLoss`].

mod acknowledged;
mod chunk_reader;
mod contents;
mod files;
mod format;
mod handle_cache;
mod intercepted;
mod memory;
mod preallocator;
mod recovery;
mod segment;
mod state;
mod volatile;

pub use files::{DiskFiles, SegmentFile, SegmentFiles};
pub use intercepted::{FileInterceptor, InterceptedFiles};
pub use memory::{FileDamage, FileEffect, FileFault, MemorySegments};
pub use volatile::{VOLATILE_SEGMENT_BYTES, VolatileFiles};

use crate::encoding::LogDecodeError;
use crate::{
    Entry, HardState, IdentityOrigin, LogError, LogIndex, LogStats, LogStore, StateLoss, Term,
    Timestamp, rules,
};
use acknowledged::AckFile;
use format::{ALIGN, FrameHeader, LogMetadata, SECTOR, SegmentHeader};
use handle_cache::SegmentHandleCache;
use parking_lot::{Mutex, RwLock};
use preallocator::Preallocator;
use segment::{
    ActiveSegment, SegmentEnd, build_frame, frame_bytes, has_capacity, newest_time, read_entry,
};
use state::{LoadedIndexes, SegmentQueryResult, SegmentRead, SegmentsState};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Default segment size. The first segment is smaller, and an oversized append gets its own
/// segment.
pub const SEGMENT_BYTES: u64 = 16 << 20;

/// Write buffer capacity retained between appends: enough for a thousand 1 KB documents.
const MAX_RETAINED_BUFFER_BYTES: usize = 2 << 20;

const VERIFY_BATCH_BYTES: usize = 4 << 20;

/// A log stored in segment files, to which it needs exclusive access.
pub struct SegmentLog {
    files: Arc<dyn SegmentFiles>,
    preparer: Preallocator,
    opened: SegmentHandleCache,
    /// Serialises modifications of the log. The lock is held from before the file write until
    /// `state` is updated.
    writer: Mutex<Writer>,
    /// The log's in-memory metadata. This lock is never held during file I/O.
    state: RwLock<SegmentsState>,
    counts: Counts,
}

struct Writer {
    frame: Vec<u8>,
    ack_file: AckFile,
    /// Offset of the next frame in the active segment.
    end: usize,
    next_frame: u64,
    /// Set after a failed write, when the contents of the active segment file after its last valid
    /// append are unknown.
    tail_unknown: bool,
}

#[derive(Default)]
struct Counts {
    syncs: AtomicU64,
    entries: AtomicU64,
    bytes: AtomicU64,
}

impl SegmentLog {
    /// Opens the log in `files`, creating it if there are no segments.
    pub fn open(files: Arc<dyn SegmentFiles>, segment_bytes: u64) -> Result<SegmentLog, LogError> {
        debug_assert!(
            segment_bytes.is_multiple_of(ALIGN as u64),
            "segment size must be a multiple of the frame alignment"
        );
        let recovery::RecoveredLog { older, newest, end, next_frame, next_number, spare, log_end } =
            recovery::open(files.as_ref(), segment_bytes)?;
        let ack_file = AckFile::open(files.as_ref(), &log_end)?;

        let opened = SegmentHandleCache::of(Arc::clone(&files));
        let preparer = Preallocator::start(Arc::clone(&files), spare, next_number, segment_bytes)?;
        let writer = Writer { frame: Vec::new(), ack_file, end, next_frame, tail_unknown: false };
        Ok(SegmentLog {
            files,
            preparer,
            opened,
            writer: Mutex::new(writer),
            state: RwLock::new(SegmentsState::new(older, newest, log_end)),
            counts: Counts::default(),
        })
    }

    /// Opens a member's log. A corrupt log is quarantined and replaced with an empty one, which has
    /// no node id. The corruption message is then returned too.
    ///
    /// Opening a log reads only its newest segment, so the entries from `needed_from` on, without
    /// which the member cannot run, are verified as well.
    pub fn open_or_quarantine(
        files: &Arc<dyn SegmentFiles>,
        segment_bytes: u64,
        needed_from: LogIndex,
    ) -> Result<(SegmentLog, Option<String>), LogError> {
        let verified = SegmentLog::open(Arc::clone(files), segment_bytes)
            .and_then(|log| log.verify_from(needed_from).map(|()| log));
        let corruption = match verified {
            Err(LogError::Corruption(corruption)) => corruption,
            opened => return Ok((opened?, None)),
        };
        files.quarantine()?;
        Ok((SegmentLog::open(Arc::clone(files), segment_bytes)?, Some(corruption)))
    }

    fn verify_from(&self, first: LogIndex) -> Result<(), LogError> {
        let mut next = first.max(self.first_index());
        while next <= self.last_index() {
            let entries = self.read(next.0..=self.last_index().0, VERIFY_BATCH_BYTES)?;
            let last =
                entries.last().ok_or_else(|| corruption(format!("entry {next} is missing")))?;
            next = last.index.next();
        }
        Ok(())
    }

    /// Writes and syncs one frame, then updates the in-memory state.
    fn write(
        &self,
        writer: &mut Writer,
        entries: &[Entry],
        log_end: SegmentEnd,
    ) -> Result<(), LogError> {
        self.prepare_write(writer, &log_end)?;

        let mut frame = std::mem::take(&mut writer.frame);
        let outcome = self.write_frame(writer, entries, log_end, &mut frame);
        if frame.capacity() <= MAX_RETAINED_BUFFER_BYTES {
            writer.frame = frame;
        }
        outcome
    }

    /// Must precede every write that changes the log's end or metadata to `next`.
    fn prepare_write(&self, writer: &Writer, next: &SegmentEnd) -> Result<(), LogError> {
        debug_assert!(next.mark.hard_state.commit <= next.last.0, "committed beyond the log's end");
        debug_assert!(next.mark.compacted.0 <= next.last.0, "purged beyond the log's end");

        writer.ack_file.lower(&self.log_end(), next)
    }

    fn write_frame(
        &self,
        writer: &mut Writer,
        entries: &[Entry],
        log_end: SegmentEnd,
        frame: &mut Vec<u8>,
    ) -> Result<(), LogError> {
        let metadata = log_end.mark;
        let head = FrameHeader { number: writer.next_frame, metadata, ..FrameHeader::default() };
        let (mut file, mut salt, bytes) = {
            let state = self.state.read();
            let ActiveSegment { segment, file, .. } = state.newest();
            (Arc::clone(file), segment.head.salt, segment.head.bytes)
        };
        let (frame_bytes, mut offset, mut new_segment) = (frame_bytes(entries)?, writer.end, None);
        if !has_capacity(writer.end, frame_bytes, bytes) {
            let next = self.begin_segment(writer, self.log_end(), frame_bytes)?;
            (file, salt, offset) = (Arc::clone(&next.file), next.segment.head.salt, SECTOR);
            new_segment = Some(next);
        }
        let at = build_frame((offset, salt), head, entries, frame)?;
        // Syncing the appended data also syncs the segment's header, if the segment is new.
        if let Err(error) = file.write_at(offset as u64, frame).and_then(|()| file.sync()) {
            return Err(self.handle_write_error(writer, new_segment.as_ref(), error));
        }
        writer.end = offset + frame.len();
        writer.next_frame += 1;
        self.counts.bytes.fetch_add(frame.len() as u64, Ordering::Relaxed);
        let mut state = self.state.write();
        let before = new_segment.map(|new_segment| state.roll_over(new_segment));
        state.record_frame(
            entries.first().map_or(u64::MAX, |first| first.index.0),
            at,
            writer.next_frame,
        );
        state.log_end = log_end;
        drop(state);
        self.keep_open(before);
        writer.ack_file.raise(&log_end);
        Ok(())
    }

    /// Starts a new segment, whose header records where the log currently ends. The segment becomes
    /// part of the log once it is synced.
    fn begin_segment(
        &self,
        writer: &mut Writer,
        SegmentEnd { last, mark: metadata, time }: SegmentEnd,
        frame_bytes: usize,
    ) -> Result<ActiveSegment, LogError> {
        let (number, file) = self.preparer.take((SECTOR + frame_bytes) as u64)?;
        let bytes = file.bytes()?;
        let newest = self.state.read().newest().segment;
        let (previous, previous_first) = (newest.head.number, newest.first);
        let (frame, salt) = (writer.next_frame, new_salt());
        let head = SegmentHeader {
            number,
            previous,
            previous_first,
            frame,
            bytes,
            salt,
            last,
            metadata,
            time,
        };
        let new_segment = ActiveSegment::header_only(head, file);
        match new_segment.file.write_at(0, &head.write()) {
            Ok(()) => Ok(new_segment),
            Err(error) => Err(self.handle_write_error(writer, Some(&new_segment), error)),
        }
    }

    /// Handles a failed write or sync, deleting any new segment. The deletion may not survive a
    /// crash, so later writes must go to a higher-numbered segment.
    fn handle_write_error(
        &self,
        writer: &mut Writer,
        new_segment: Option<&ActiveSegment>,
        error: std::io::Error,
    ) -> LogError {
        writer.tail_unknown = true;
        if let Some(new_segment) = new_segment {
            self.preparer.remove_now(new_segment.segment.head.number);
        }
        error.into()
    }

    /// Truncates or resets the log by starting a new segment whose header records `log_end`.
    fn start_segment_at(&self, writer: &mut Writer, log_end: SegmentEnd) -> Result<(), LogError> {
        self.prepare_write(writer, &log_end)?;

        let new_segment = self.begin_segment(writer, log_end, 0)?;
        if let Err(error) = new_segment.file.sync() {
            return Err(self.handle_write_error(writer, Some(&new_segment), error));
        }
        let mut state = self.state.write();
        let before = state.roll_over(new_segment);
        state.log_end = log_end;
        drop(state);
        self.keep_open(Some(before));
        (writer.end, writer.tail_unknown) = (SECTOR, false);
        writer.ack_file.raise(&log_end);
        Ok(())
    }

    /// Caches the handle of a just-closed segment, which tailing readers are likely to need.
    fn keep_open(&self, closed: Option<(u64, Arc<dyn SegmentFile>)>) {
        if let Some((number, file)) = closed {
            self.opened.insert(number, file);
        }
    }

    /// Discards segments that contain no live entries.
    fn drop_segments(&self) {
        let (dropped, oldest) = {
            let mut state = self.state.write();
            (state.drop_purged(), state.oldest())
        };
        self.opened.evict_before(oldest);
        self.preparer.discard(dropped);
    }

    /// Runs a query on the log state, loading the entry index of closed segments on demand.
    fn query_state<Found>(
        &self,
        query: impl Fn(&SegmentsState, &LoadedIndexes) -> Result<SegmentQueryResult<Found>, LogError>,
    ) -> Result<Found, LogError> {
        let mut loaded = LoadedIndexes::default();
        loop {
            let unknown = match query(&self.state.read(), &loaded)? {
                SegmentQueryResult::Found(found) => return Ok(found),
                SegmentQueryResult::NeedsIndex(segment) => segment,
            };
            let number = unknown.head.number;
            let contents = self.opened.get(number).and_then(|file| unknown.load(file.as_ref()));
            match contents {
                Ok(contents) => {
                    let contents = Arc::new(contents);
                    self.state.write().cache_index(number, Arc::clone(&contents));
                    loaded.add(number, contents);
                }
                Err(error) if self.state.read().has(number) => return Err(error),
                Err(_) => {}
            }
        }
    }

    fn read_part(&self, part: SegmentRead, entries: &mut Vec<Entry>) -> Result<(), LogError> {
        let SegmentRead { head, file, locations } = part;
        let file = file.map_or_else(|| self.opened.get(head.number), Ok)?;
        let mut buffer = Vec::new();
        for (index, location) in locations {
            let entry_location = (LogIndex(index), location);
            entries.push(read_entry(file.as_ref(), &head, entry_location, &mut buffer)?);
        }
        Ok(())
    }

    fn log_end(&self) -> SegmentEnd {
        self.state.read().log_end
    }
}

impl Writer {
    fn check_tail(&self) -> Result<(), LogError> {
        if self.tail_unknown { Err(rules::not_reopened()) } else { Ok(()) }
    }
}

impl LogStore for SegmentLog {
    fn first_index(&self) -> LogIndex {
        self.state.read().first()
    }

    fn last_index(&self) -> LogIndex {
        self.log_end().last.0
    }

    fn term(&self, index: LogIndex) -> Result<Option<Term>, LogError> {
        self.query_state(|state, loaded| state.term_of(index, loaded))
    }

    fn read(&self, range: RangeInclusive<u64>, bytes_max: usize) -> Result<Vec<Entry>, LogError> {
        // Files are read without the lock. This is safe because written frames are immutable.
        'looking: loop {
            let mut entries = Vec::new();
            for part in self.query_state(|state, loaded| state.plan(&range, bytes_max, loaded))? {
                let number = part.head.number;
                match self.read_part(part, &mut entries) {
                    Ok(()) => {}
                    Err(error) if self.state.read().has(number) => return Err(error),
                    Err(_) => continue 'looking,
                }
            }
            return Ok(entries);
        }
    }

    fn first_since(&self, time: Timestamp) -> Result<LogIndex, LogError> {
        self.query_state(|state, loaded| Ok(state.first_since(time, loaded)))
    }

    fn first_since_lower_bound(&self, time: Timestamp) -> Result<LogIndex, LogError> {
        let state = self.state.read();
        Ok(match state.first_since(time, &LoadedIndexes::default()) {
            SegmentQueryResult::Found(first) => first,
            SegmentQueryResult::NeedsIndex(segment) => state.first().max(LogIndex(segment.first)),
        })
    }

    fn hard_state(&self) -> HardState {
        self.log_end().mark.hard_state
    }

    fn identity(&self) -> Option<u64> {
        let identity = self.log_end().mark.identity;
        (identity != 0).then_some(identity)
    }

    fn set_identity(&self, identity: u64) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        writer.check_tail()?;
        if !rules::check_identity(self.identity(), identity)? {
            return Ok(());
        }
        let mut log_end = self.log_end();
        log_end.mark.identity = identity;
        self.write(&mut writer, &[], log_end)
    }

    fn append(&self, entries: &[Entry], hard_state: Option<HardState>) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        writer.check_tail()?;
        let SegmentEnd { last, mark, time } = self.log_end();
        rules::check_order(mark.compacted.0, last, entries)?;
        let last = entries.last().map_or(last, |entry| (entry.index, entry.term));
        let hard_state = hard_state.unwrap_or(mark.hard_state);
        rules::check_committed_stays(hard_state.commit, last.0)?;
        if entries.is_empty() && hard_state == mark.hard_state {
            return Ok(());
        }
        let time = newest_time(entries.iter().map(|entry| entry.timestamp), time);
        let mark = LogMetadata { hard_state, ..mark };
        self.write(&mut writer, entries, SegmentEnd { last, mark, time })?;
        self.counts.syncs.fetch_add(1, Ordering::Relaxed);
        self.counts.entries.fetch_add(entries.len() as u64, Ordering::Relaxed);
        Ok(())
    }

    fn compact(&self, through: LogIndex) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        writer.check_tail()?;
        let mut log_end = self.log_end();
        if through > log_end.last.0 {
            return Err(rules::purge_past_end(through));
        }
        // Purge only up to a position whose term is already known, so that the writer never blocks
        // on reading a segment.
        let known = self.state.read().known_up_to(through);
        if known.0 <= log_end.mark.compacted.0 {
            return Ok(());
        }
        log_end.mark.compacted = known;
        self.write(&mut writer, &[], log_end)?;
        self.drop_segments();
        Ok(())
    }

    fn restart_after(&self, index: LogIndex, term: Term) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        writer.check_tail()?;
        let mut mark = self.log_end().mark;
        rules::check_committed_stays(mark.hard_state.commit, index)?;
        // Advance the commit index to the snapshot's position, because everything in a snapshot is
        // committed.
        mark.hard_state.commit = index;
        mark.compacted = (index, term);
        let time = Timestamp::ZERO;
        self.start_segment_at(&mut writer, SegmentEnd { last: (index, term), mark, time })?;
        self.drop_segments();
        Ok(())
    }

    fn reopen(&self, keep_through: LogIndex) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        let mut log_end = self.log_end();
        let kept = log_end.last.0.min(keep_through);
        if kept == log_end.last.0 && !writer.tail_unknown {
            return Ok(());
        }
        log_end.last = (kept, self.required_term(kept)?);
        let commit = log_end.mark.hard_state.commit;
        log_end.mark.hard_state.commit = commit.min(kept);
        // Start a new segment after the last kept entry, so that the bytes of any failed write are
        // left out of the log.
        self.start_segment_at(&mut writer, log_end)
    }

    fn state_loss(&self) -> Option<StateLoss> {
        self.writer.lock().ack_file.state_loss()
    }

    fn reset_identity(&self, identity: u64) -> Result<(), LogError> {
        let mut writer = self.writer.lock();
        writer.check_tail()?;
        rules::check_identity(None, identity)?;

        // A crash at any point leaves either the new id, or evidence that one is needed.
        let mut log_end = self.log_end();
        log_end.mark.identity = identity;
        writer.ack_file.erase()?;
        self.write(&mut writer, &[], log_end)?;
        self.files.mark_original()?;
        writer.ack_file.reset(&log_end)
    }

    fn identity_origin(&self) -> IdentityOrigin {
        self.writer.lock().ack_file.identity_origin()
    }

    fn bytes_from(&self, first: LogIndex) -> u64 {
        self.state.read().bytes_from(first)
    }

    fn stats(&self) -> LogStats {
        let state = self.state.read();
        LogStats {
            first: state.first(),
            last: state.log_end.last.0,
            disk_bytes: state.file_bytes(),
            syncs: self.counts.syncs.load(Ordering::Relaxed),
            appended_entries: self.counts.entries.load(Ordering::Relaxed),
            appended_bytes: self.counts.bytes.load(Ordering::Relaxed),
        }
    }
}

/// Returns a random salt for masking log data on disk. Masking stops clients from crafting payloads
/// that are stored as zeros and resemble a torn write.
fn new_salt() -> u64 {
    RandomState::new().build_hasher().finish()
}

fn corruption(what: String) -> LogError {
    LogError::Corruption(what)
}

fn decode_error(what: &str, why: LogDecodeError) -> LogError {
    match why {
        LogDecodeError::Corrupt(how) => LogError::Corruption(format!("{what}: {how}")),
        LogDecodeError::NewerFormat(format) => LogError::UnsupportedFormat(format!(
            "{what} has format version {format}, which requires a newer version of Quire"
        )),
    }
}

#[cfg(test)]
pub(crate) mod tests;
