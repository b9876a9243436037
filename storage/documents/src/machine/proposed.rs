//! Effects that this member has put into the log itself, until they come back to be applied.
//!
//! Owns that they need not be read again: whoever wrote an entry's bytes holds what they say. An entry is
//! known by those very bytes, in their place in memory. What never comes back, because it was refused or
//! lost, is forgotten with the next entry that does.

use crate::effect::Effects;
use parking_lot::Mutex;
use quire_log::{Bytes, Entry, Timestamp};
use std::collections::VecDeque;

/// Bytes of entries that are kept. What is proposed beyond that is read when it comes back.
const BYTES_MAX: usize = 32 << 20;

/// What an entry takes besides its payload.
const ENTRY_BYTES: usize = 512;

#[derive(Default)]
pub(super) struct ProposedEffects {
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    /// In the order of the log.
    entries: VecDeque<(Timestamp, Bytes, Effects)>,
    bytes: usize,
}

impl Kept {
    fn pop(&mut self) -> Option<Effects> {
        let (_, payload, effects) = self.entries.pop_front()?;
        self.bytes = self.bytes.saturating_sub(bytes_of(&payload, &effects));
        Some(effects)
    }
}

/// With the documents that the effects have and the payload has not.
fn bytes_of(payload: &Bytes, effects: &Effects) -> usize {
    payload.len().saturating_add(effects.left_out_bytes()).saturating_add(ENTRY_BYTES)
}

impl ProposedEffects {
    pub(super) fn keep(&self, timestamp: Timestamp, payload: Bytes, effects: Effects) {
        let mut kept = self.kept.lock();
        let bytes = kept.bytes.saturating_add(bytes_of(&payload, &effects));
        if bytes <= BYTES_MAX {
            kept.bytes = bytes;
            kept.entries.push_back((timestamp, payload, effects));
        }
    }

    /// The effects of an entry, if they were proposed here.
    pub(super) fn take(&self, entry: &Entry) -> Option<Effects> {
        let mut kept = self.kept.lock();
        while kept.entries.front()?.0 < entry.timestamp {
            kept.pop();
        }
        let (_, payload, _) = kept.entries.front()?;
        let is_same = std::ptr::eq(payload.as_ptr(), entry.payload.as_ptr())
            && payload.len() == entry.payload.len();
        if is_same { kept.pop() } else { None }
    }
}
