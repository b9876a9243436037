//! A walk over the log.
//!
//! Owns where the walk stands and how much is read at a time. It never reads what is not applied
//! here, so no reader sees an entry before its effects. Between two looks the log may forget what is
//! next: then the walk has lost its place, as one over a capped collection that was overtaken.
//!
//! A transaction that takes several entries is told where it commits, by going through its parts once more.
//! Where the log begins among them, the first ones are not there any more, as in MongoDB.

use super::bounds::OplogBounds;
use super::operation::{self, OplogOperation, ToldEntry};
use quire_bson::DocBuf;
use quire_documents::ReadView;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{DocumentMaker, local_failure};
use quire_log::{Entry, LogError, LogIndex, LogStore, Timestamp};
use std::ops::Range;
use std::sync::Arc;

/// Bytes of entries that are read at once, unless one alone takes more.
const READ_BYTES: usize = 256 << 10;

/// Entries that are read at once on the way back.
const BACK_ENTRIES_MAX: u64 = 256;

/// How often a place to begin at is looked for while the log forgets.
const ATTEMPTS: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OplogDirection {
    Forward,
    Backward,
}

pub struct Walker {
    log: Arc<dyn LogStore>,
    bounds: OplogBounds,
    direction: OplogDirection,
    /// The entry to be read next, once the walk has begun.
    next: Option<u64>,
    /// Everything within the bounds was shown.
    ended: bool,
    /// How many entries to read on the way back.
    stride: u64,
    /// Those parts of a transaction that are to be told before the walk goes on, and the entry behind all of
    /// them.
    parts: Option<(Range<u64>, u64)>,
}

impl Walker {
    pub fn new(log: Arc<dyn LogStore>, bounds: OplogBounds, direction: OplogDirection) -> Walker {
        Walker { log, bounds, direction, next: None, ended: false, stride: 1, parts: None }
    }

    fn is_empty(&self) -> bool {
        self.ended || self.bounds.lower > self.bounds.upper
    }

    // --- in order ---

    fn forward(&mut self, through: u64) -> Result<Vec<DocBuf>> {
        let mut made = Vec::new();
        while made.is_empty() {
            if self.show_part(&mut made)? {
                continue;
            }
            if self.is_empty() {
                break;
            }
            let entries = self.read_on(through)?;
            if entries.is_empty() {
                break;
            }
            for entry in &entries {
                self.next = Some(entry.index.0.saturating_add(1));
                self.ended |= entry.timestamp > self.bounds.upper;
                if self.show(entry, &mut made)? {
                    break;
                }
            }
        }
        Ok(made)
    }

    /// The entries that follow; the first ones of all when the walk begins.
    fn read_on(&self, through: u64) -> Result<Vec<Entry>> {
        if let Some(next) = self.next {
            return self.log.read(next..=through, READ_BYTES).map_err(failed);
        }
        for _ in 0..ATTEMPTS {
            match self.read_first(through) {
                Err(LogError::Compacted(_)) => {}
                read => return read.map_err(failed),
            }
        }
        Err(failed(LogError::Compacted(self.log.first_index())))
    }

    fn read_first(&self, through: u64) -> std::result::Result<Vec<Entry>, LogError> {
        let first = seek(self.log.as_ref(), self.bounds.lower, through)?;
        self.log.read(first..=through, READ_BYTES)
    }

    // --- against the order ---

    fn backward(&mut self, through: u64) -> Result<Vec<DocBuf>> {
        let mut made = Vec::new();
        while made.is_empty() {
            if self.show_part(&mut made)? {
                continue;
            }
            if self.is_empty() {
                break;
            }
            let last = match self.next {
                Some(last) => last,
                None => self.last_within(through)?,
            };
            let entries = self.read_back(last)?;
            self.ended = entries.is_empty();
            for entry in entries.iter().rev() {
                self.next = Some(entry.index.0.saturating_sub(1));
                self.ended |=
                    entry.timestamp < self.bounds.lower && entry.timestamp != Timestamp::ZERO;
                if self.show(entry, &mut made)? {
                    break;
                }
            }
        }
        Ok(made)
    }

    /// The last entry whose effects may lie within the bounds.
    fn last_within(&self, through: u64) -> Result<u64> {
        if self.bounds.upper == OplogBounds::default().upper {
            return Ok(through);
        }
        match seek(self.log.as_ref(), self.bounds.upper, through) {
            Ok(index) => Ok(index.min(through)),
            Err(LogError::Compacted(_)) => Ok(through),
            Err(error) => Err(failed(error)),
        }
    }

    /// Entries up to this one, as many as one look should take; none when they are forgotten.
    fn read_back(&mut self, last: u64) -> Result<Vec<Entry>> {
        loop {
            let first = self.log.first_index().0;
            if last < first {
                return Ok(Vec::new());
            }
            let from = last.saturating_add(1).saturating_sub(self.stride).max(first);
            match self.log.read(from..=last, READ_BYTES) {
                Ok(entries) if entries.last().is_none_or(|entry| entry.index.0 == last) => {
                    self.stride = self.stride.saturating_mul(2).min(BACK_ENTRIES_MAX);
                    return Ok(entries);
                }
                // They are larger than expected; one alone is always given.
                Ok(_) => self.stride = (self.stride / 2).max(1),
                Err(LogError::Compacted(_)) => {}
                Err(error) => return Err(failed(error)),
            }
        }
    }

    // --- one entry ---

    /// Adds the operations of an entry. True where they stand in others, which come first.
    fn show(&mut self, entry: &Entry, made: &mut Vec<DocBuf>) -> Result<bool> {
        let parts = match operation::told(entry)? {
            ToldEntry::Operations(operations) => {
                self.add(operations, made);
                return Ok(false);
            }
            ToldEntry::Parts(parts) => u64::from(parts),
        };
        let end = entry.index.0;
        let first = end.saturating_sub(parts);
        self.parts = Some((first.max(self.log.first_index().0)..end, end));
        if self.direction == OplogDirection::Backward {
            // They are not looked at again.
            self.next = Some(first.saturating_sub(1));
        }
        Ok(true)
    }

    /// Adds the operations of the next part of a transaction. False where there is none.
    fn show_part(&mut self, made: &mut Vec<DocBuf>) -> Result<bool> {
        let Some((left, end)) = &mut self.parts else { return Ok(false) };
        let next = match self.direction {
            OplogDirection::Forward => left.next(),
            OplogDirection::Backward => left.next_back(),
        };
        let Some(index) = next else {
            self.parts = None;
            return Ok(false);
        };
        let is_last = index.saturating_add(1) == *end;
        for entry in self.log.read(index..=index, READ_BYTES).map_err(failed)? {
            let operations = operation::of_part(&entry, is_last)?;
            self.add(operations, made);
        }
        Ok(true)
    }

    /// Adds those operations that lie within the bounds.
    fn add(&self, mut operations: Vec<OplogOperation>, made: &mut Vec<DocBuf>) {
        if self.direction == OplogDirection::Backward {
            operations.reverse();
        }
        let OplogBounds { lower, upper } = self.bounds;
        let within = |shown: &OplogOperation| (lower..=upper).contains(&shown.time);
        made.extend(operations.into_iter().filter(within).map(|shown| shown.document));
    }
}

impl DocumentMaker for Walker {
    fn more(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let through = view.applied().map_err(local_failure)?.index.0;
        match self.direction {
            OplogDirection::Forward => self.forward(through),
            OplogDirection::Backward => self.backward(through),
        }
    }
}

/// The place behind the last kept entry that is older than `time`, of those up to `through`.
fn seek(log: &dyn LogStore, time: Timestamp, through: u64) -> std::result::Result<u64, LogError> {
    let behind = log.first_since(time)?.0;
    Ok(behind.min(through.saturating_add(1)))
}

/// What a reader is told whom the log does not serve.
fn failed(error: LogError) -> CommandError {
    match error {
        LogError::Compacted(LogIndex(index)) => CommandError::new(
            Code::CappedPositionLost,
            format!(
                "CollectionScan died due to position in capped collection being deleted: the \
                 oplog no longer holds entry {index}"
            ),
        ),
        LogError::Corruption(_) => {
            CommandError::new(Code::DataCorruptionDetected, error.to_string())
        }
        other => CommandError::new(Code::InternalError, other.to_string()),
    }
}
