//! Tracks recent writes to a scan cache shard, to detect whether a scanned range has been modified
//! since its snapshot.

use super::area_set::common_id;
use crate::BatchOperation;
use crate::rocks::ID_BYTES;
use std::collections::VecDeque;

/// Maximum number of recent writes whose keys each scan cache shard remembers.
const WRITES_MAX: usize = 128;
/// The maximum number of key ranges recorded for one write. Further keys are merged into the last
/// range.
const CHANGES_MAX: usize = 32;
/// Sentinel sequence number of a write that is still in progress.
const IN_PROGRESS: u64 = u64::MAX;

/// An approximate key range. Bounds are truncated to 16 bytes after the collection or index id.
#[derive(Clone, Copy)]
pub(super) struct KeySpan {
    first: u128,
    last: u128,
}

struct TrackedWrite {
    number: u64,
    /// Upper bound on the write's sequence number.
    until: u64,
    keys: Vec<KeySpan>,
}

/// The recent writes to a scan cache shard, in start order.
#[derive(Default)]
pub(super) struct TrackedWrites(VecDeque<TrackedWrite>);

impl KeySpan {
    const ALL: KeySpan = KeySpan { first: 0, last: u128::MAX };

    pub(super) fn of(operation: BatchOperation<'_>) -> KeySpan {
        match operation {
            BatchOperation::Put { key, .. } | BatchOperation::Delete { key } => {
                KeySpan::between(key, key)
            }
            BatchOperation::DeleteRange { from, to } if common_id(from, to).is_some() => {
                KeySpan::between(from, to)
            }
            BatchOperation::DeleteRange { .. } => KeySpan::ALL,
        }
    }

    pub(super) fn between(from: &[u8], to: &[u8]) -> KeySpan {
        if from.len() < ID_BYTES {
            return KeySpan::ALL;
        }
        let is_open = to.len() <= ID_BYTES && to != from;
        KeySpan { first: number(from), last: if is_open { u128::MAX } else { number(to) } }
    }

    fn overlaps(self, other: KeySpan) -> bool {
        self.first <= other.last && other.first <= self.last
    }

    fn merge(self, other: KeySpan) -> KeySpan {
        KeySpan { first: self.first.min(other.first), last: self.last.max(other.last) }
    }
}

/// Returns the 16 bytes that follow the key's id prefix, as a big-endian integer. A shorter key is
/// padded with zeros.
fn number(key: &[u8]) -> u128 {
    let mut bytes = [0; 16];
    for (byte, of_key) in bytes.iter_mut().zip(key.iter().skip(ID_BYTES)) {
        *byte = *of_key;
    }
    u128::from_be_bytes(bytes)
}

impl TrackedWrites {
    /// Starts tracking a write's keys. If this evicts an older write, returns the highest sequence
    /// number that is no longer tracked.
    pub(super) fn begin(&mut self, number: u64) -> Option<u64> {
        let evicted = (self.0.len() >= WRITES_MAX).then(|| self.evict_one());
        self.0.push_back(TrackedWrite { number, until: IN_PROGRESS, keys: Vec::new() });
        evicted
    }

    /// Evicts the record of the oldest completed write and returns its sequence number. If no write
    /// has completed, evicts all records and returns `u64::MAX`.
    fn evict_one(&mut self) -> u64 {
        let ended = self.0.iter().position(|write| write.until != IN_PROGRESS);
        match ended.and_then(|position| self.0.remove(position)) {
            Some(write) => write.until,
            None => {
                self.0.clear();
                IN_PROGRESS
            }
        }
    }

    /// Records a key range that a write modifies. Returns true if it is the first range recorded
    /// for that write.
    pub(super) fn add(&mut self, number: u64, keys: KeySpan) -> bool {
        let Some(write) = self.find(number) else { return true };
        let (is_first, is_full) = (write.keys.is_empty(), write.keys.len() >= CHANGES_MAX);
        match write.keys.last_mut().filter(|_| is_full) {
            Some(last) => *last = last.merge(keys),
            None => write.keys.push(keys),
        }
        is_first
    }

    pub(super) fn end(&mut self, number: u64, sequence: u64) {
        if let Some(write) = self.find(number) {
            write.until = sequence;
        }
    }

    /// Finds a recorded write by its id, searching from the back because in-progress writes are the
    /// most recent.
    fn find(&mut self, number: u64) -> Option<&mut TrackedWrite> {
        self.0.iter_mut().rev().find(|write| write.number == number)
    }

    /// Returns an upper bound on the sequence number of the last tracked write that overlaps
    /// `keys`.
    pub(super) fn last_write_to(&self, keys: KeySpan) -> u64 {
        let changes =
            |write: &&TrackedWrite| write.keys.iter().any(|changed| changed.overlaps(keys));
        self.0.iter().filter(changes).map(|write| write.until).max().unwrap_or(0)
    }
}
