//! A cache of the decoded contents of log entries that this member proposed, so that applying them
//! needs no decoding.
//!
//! An entry is recognised by the memory address of its payload. Rejected or lost proposals are
//! evicted when a later entry is applied.

use crate::effect::Effects;
use parking_lot::Mutex;
use quire_log::{Bytes, Entry, Timestamp};
use std::collections::VecDeque;

/// Capacity in bytes of the cache of proposed log entries. Entries that do not fit are decoded when
/// applied.
const BYTES_MAX: usize = 32 << 20;

/// Estimated memory per cached log entry, in addition to its payload.
const ENTRY_BYTES: usize = 512;

#[derive(Default)]
pub(super) struct ProposedEffects {
    cache: Mutex<ProposalCache>,
}

#[derive(Default)]
struct ProposalCache {
    entries: VecDeque<(Timestamp, Bytes, Effects)>,
    bytes: usize,
}

impl ProposalCache {
    fn pop(&mut self) -> Option<Effects> {
        let (_, payload, effects) = self.entries.pop_front()?;
        self.bytes = self.bytes.saturating_sub(bytes_of(&payload, &effects));
        Some(effects)
    }
}

/// Returns the memory used by a cached log entry, including full documents that the payload stores
/// only as diffs.
fn bytes_of(payload: &Bytes, effects: &Effects) -> usize {
    payload.len().saturating_add(effects.omitted_bytes()).saturating_add(ENTRY_BYTES)
}

impl ProposedEffects {
    pub(super) fn insert(&self, timestamp: Timestamp, payload: Bytes, effects: Effects) {
        let mut cache = self.cache.lock();
        let bytes = cache.bytes.saturating_add(bytes_of(&payload, &effects));
        if bytes <= BYTES_MAX {
            cache.bytes = bytes;
            cache.entries.push_back((timestamp, payload, effects));
        }
    }

    /// Removes and returns the decoded changes of a log entry, if this member proposed and cached
    /// it.
    pub(super) fn take(&self, entry: &Entry) -> Option<Effects> {
        let mut cache = self.cache.lock();
        while cache.entries.front()?.0 < entry.timestamp {
            cache.pop();
        }
        let (_, payload, _) = cache.entries.front()?;
        let is_same = std::ptr::eq(payload.as_ptr(), entry.payload.as_ptr())
            && payload.len() == entry.payload.len();
        if is_same { cache.pop() } else { None }
    }
}
