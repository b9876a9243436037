//! The log entries of an uncommitted multi-entry transaction.
//!
//! They are stored under hidden keys and count as applied, so they survive restarts and log
//! purging, and are included in Raft snapshots. The first following entry without transaction data
//! commits or aborts the transaction.

use crate::engine_keys::{key_range, space};
use quire_engine::{Direction, EngineError, Read};
use quire_keys::{Key, KeySpace};
use quire_log::{Entry, LogIndex};
use std::ops::ControlFlow;

/// The log index range of an uncommitted transaction that spans several entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StagedEntries {
    first: u64,
    last: u64,
    pub(crate) bytes: usize,
}

impl StagedEntries {
    pub(crate) fn load(reader: &dyn Read) -> Result<Option<StagedEntries>, EngineError> {
        let mut staged: Option<StagedEntries> = None;
        let (meta, range) = (space(KeySpace::Meta), Key::all_staged());
        reader.scan(meta, key_range(&range), Direction::Forward, &mut |key, payload| {
            if let Some(Key::StagedEntry { index }) = Key::decode(KeySpace::Meta, key) {
                staged = Some(StagedEntries::with(staged, index, payload.len()));
            }
            ControlFlow::Continue(())
        })?;
        Ok(staged)
    }

    /// Extends the range of staged log entries to include `entry`.
    pub(crate) fn followed_by(staged: Option<StagedEntries>, entry: &Entry) -> StagedEntries {
        StagedEntries::with(staged, entry.index.0, entry.payload.len())
    }

    fn with(staged: Option<StagedEntries>, index: u64, bytes: usize) -> StagedEntries {
        let (first, before) = staged.map_or((index, 0), |staged| (staged.first, staged.bytes));
        StagedEntries { first, last: index, bytes: before.saturating_add(bytes) }
    }

    /// Returns whether these are exactly the `count` log entries just before `index`.
    pub(crate) fn directly_precede(&self, index: LogIndex, count: u32) -> bool {
        self.last.checked_add(1) == Some(index.0)
            && index.0.checked_sub(u64::from(count)) == Some(self.first)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = Vec<u8>> + use<> {
        (self.first..=self.last).map(|index| Key::StagedEntry { index }.encode())
    }
}
