//! A cache of the effects that this member proposed, so that applying them needs no decoding.
//!
//! An entry is recognised by the address of its payload. Rejected or lost proposals are evicted
//! when a later entry is applied.

use crate::effect::Effects;
use parking_lot::Mutex;
use quire_log::{Bytes, Entry, Timestamp};
use std::collections::VecDeque;

/// Cache capacity in bytes. Entries proposed beyond it are decoded when applied.
const BYTES_MAX: usize = 32 << 20;

/// Per-entry overhead besides the payload.
const ENTRY_BYTES: usize = 512;

#[derive(Default)]
pub(super) struct ProposedEffects {
    cache: Mutex<ProposalCache>,
}

#[derive(Default)]
struct ProposalCache {
    /// Cached entries in log order.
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

/// Returns an entry's memory cost, including the documents that its payload omits.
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

    /// Removes and returns an entry's effects, if this member proposed and cached it.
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
