//! Scans the Raft log as the oplog, forwards or backwards.
//!
//! The scan reads only applied entries, so no reader sees an entry before its changes are visible.
//! If the log is truncated past its position, it fails with `CappedPositionLost`.
//!
//! A transaction that spans several log entries is reported at its commit, by reading those entries
//! again. Entries that have been truncated are omitted, as in MongoDB.

use super::bounds::OplogBounds;
use super::operation::{self, OplogEntryContent, OplogOperation};
use quire_bson::DocBuf;
use quire_documents::ReadView;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{DocumentGenerator, local_failure};
use quire_log::{Entry, LogError, LogIndex, LogStore, Timestamp};
use quire_query::interruption::checkpoint;
use std::ops::Range;
use std::sync::Arc;

/// Maximum bytes per log read, unless a single entry is larger.
const READ_BYTES: usize = 256 << 10;

/// Maximum entries per read in a backward scan.
const BACK_ENTRIES_MAX: u64 = 256;

/// Maximum attempts to locate the scan's start position, which concurrent log truncation can
/// invalidate.
const ATTEMPTS: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OplogDirection {
    Forward,
    Backward,
}

pub struct OplogScan {
    log: Arc<dyn LogStore>,
    bounds: OplogBounds,
    direction: OplogDirection,
    /// Index of the next entry to read; `None` before the scan starts.
    next: Option<u64>,
    ended: bool,
    /// Number of entries in the next backward read.
    stride: u64,
    /// The log indexes of a transaction's entries that are not yet returned, and the index of its
    /// commit entry.
    parts: Option<(Range<u64>, u64)>,
}

impl OplogScan {
    pub fn new(
        log: Arc<dyn LogStore>,
        bounds: OplogBounds,
        direction: OplogDirection,
    ) -> OplogScan {
        OplogScan { log, bounds, direction, next: None, ended: false, stride: 1, parts: None }
    }

    fn is_empty(&self) -> bool {
        self.ended || self.bounds.lower > self.bounds.upper
    }

    fn forward(&mut self, through: u64) -> Result<Vec<DocBuf>> {
        let mut documents = Vec::new();
        while documents.is_empty() {
            checkpoint()?;
            if self.emit_part(&mut documents)? {
                continue;
            }
            if self.is_empty() {
                break;
            }
            let entries = self.read_forward(through)?;
            if entries.is_empty() {
                break;
            }
            for entry in &entries {
                self.next = Some(entry.index.0.saturating_add(1));
                self.ended |= entry.timestamp > self.bounds.upper;
                if self.emit_entry(entry, &mut documents)? {
                    break;
                }
            }
        }
        Ok(documents)
    }

    /// Reads the next batch of entries, first seeking to the lower bound if the scan has not
    /// started.
    fn read_forward(&self, through: u64) -> Result<Vec<Entry>> {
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

    fn backward(&mut self, through: u64) -> Result<Vec<DocBuf>> {
        let mut documents = Vec::new();
        while documents.is_empty() {
            checkpoint()?;
            if self.emit_part(&mut documents)? {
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
                if self.emit_entry(entry, &mut documents)? {
                    break;
                }
            }
        }
        Ok(documents)
    }

    /// Returns the index of the last log entry that may have operations within the scan's timestamp
    /// bounds.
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

    /// Reads a batch of entries ending at `last`. Returns none if they have been truncated.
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
                // The batch hit the byte limit, so retry with fewer entries; a single entry always
                // fits.
                Ok(_) => self.stride = (self.stride / 2).max(1),
                Err(LogError::Compacted(_)) => {}
                Err(error) => return Err(failed(error)),
            }
        }
    }

    /// Appends a log entry's oplog operations. Returns true if the entry commits a multi-entry
    /// transaction, whose earlier entries must be read next.
    fn emit_entry(&mut self, entry: &Entry, documents: &mut Vec<DocBuf>) -> Result<bool> {
        let parts = match operation::convert_entry(entry)? {
            OplogEntryContent::Operations(operations) => {
                self.add(operations, documents);
                return Ok(false);
            }
            OplogEntryContent::Parts(parts) => u64::from(parts),
        };
        let end = entry.index.0;
        let first = end.saturating_sub(parts);
        self.parts = Some((first.max(self.log.first_index().0)..end, end));
        if self.direction == OplogDirection::Backward {
            // A backward scan continues from before the transaction's first log entry, so that its
            // entries are not read twice.
            self.next = Some(first.saturating_sub(1));
        }
        Ok(true)
    }

    /// Appends the operations from the current transaction's next log entry. Returns false if no
    /// entry remains.
    fn emit_part(&mut self, documents: &mut Vec<DocBuf>) -> Result<bool> {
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
            self.add(operations, documents);
        }
        Ok(true)
    }

    /// Appends the oplog operations that lie within the scan's timestamp bounds.
    fn add(&self, mut operations: Vec<OplogOperation>, documents: &mut Vec<DocBuf>) {
        if self.direction == OplogDirection::Backward {
            operations.reverse();
        }
        let OplogBounds { lower, upper } = self.bounds;
        let within = |operation: &OplogOperation| (lower..=upper).contains(&operation.time);
        documents.extend(operations.into_iter().filter(within).map(|operation| operation.document));
    }
}

impl DocumentGenerator for OplogScan {
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let through = view.applied().map_err(local_failure)?.index.0;
        match self.direction {
            OplogDirection::Forward => self.forward(through),
            OplogDirection::Backward => self.backward(through),
        }
    }
}

/// Returns the log index of the first retained entry at or after `time`, or the index after the
/// last applied entry if that is lower.
fn seek(log: &dyn LogStore, time: Timestamp, through: u64) -> std::result::Result<u64, LogError> {
    let first = log.first_since(time)?.0;
    Ok(first.min(through.saturating_add(1)))
}

/// Converts a log error to the error reported to an oplog reader.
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
