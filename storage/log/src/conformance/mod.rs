//! Conformance tests that every [`LogStore`] implementation must pass, one per guarantee.

mod changes;
mod crash;
mod fixtures;
mod reads;
mod state;

pub(crate) use crash::LogModel;

use crate::{Entry, EntryKind, HardState, LogIndex, LogStore, Term, Timestamp};
use std::sync::Arc;

trait LogFixture {
    fn open(&mut self) -> Arc<dyn LogStore>;

    /// Closes the log cleanly and reopens it.
    fn reopen(&mut self, log: Arc<dyn LogStore>) -> Arc<dyn LogStore>;

    /// Simulates a power failure and opens the recovered log.
    fn crash(&mut self, log: Arc<dyn LogStore>, seed: u64) -> Arc<dyn LogStore>;
}

fn entry(index: u64, term: u64) -> Entry {
    Entry {
        index: LogIndex(index),
        term: Term(term),
        timestamp: match index % 5 {
            0 => Timestamp::ZERO,
            _ => Timestamp::new(index as u32, term as u32),
        },
        kind: EntryKind::Effects,
        payload: format!("entry {index} of term {term}").into_bytes().into(),
    }
}

fn entries(indexes: std::ops::RangeInclusive<u64>, term: u64) -> Vec<Entry> {
    indexes.map(|index| entry(index, term)).collect()
}

fn hard_state(term: u64, vote: u64, commit: u64) -> HardState {
    HardState { term: Term(term), vote, commit: LogIndex(commit) }
}

fn retained_entries(log: &dyn LogStore) -> Vec<Entry> {
    log.read(log.first_index().0..=u64::MAX, usize::MAX).unwrap()
}

/// Instantiates each conformance test for each log store fixture.
macro_rules! promises {
    ($($module:ident: $($promise:ident),+;)+) => {
        promises!(@log segments, fixtures::Segments::new(), $($module: $($promise),+;)+);
        promises!(@log volatile_segments, fixtures::VolatileSegments::new(), $($module: $($promise),+;)+);
        promises!(@log segments_on_disk, fixtures::SegmentsOnDisk::new(), $($module: $($promise),+;)+);
    };
    (@log $log:ident, $bed:expr, $($module:ident: $($promise:ident),+;)+) => {
        mod $log {
            use super::{fixtures, $($module),+};
            $($(
                #[test]
                fn $promise() {
                    $module::$promise(&mut $bed);
                }
            )+)+
        }
    };
}

promises! {
    changes:
        new_log_is_empty,
        entries_round_trip,
        overlapping_append_replaces_tail,
        out_of_order_append_is_rejected,
        committed_entries_cannot_be_truncated,
        empty_append_is_noop,
        compaction_keeps_last_purged_term,
        fully_compacted_log_accepts_appends,
        compaction_past_end_is_rejected,
        restart_after_snapshot_discards_entries;
    reads:
        size_limited_read_returns_at_least_one_entry,
        out_of_range_read_is_empty_or_compacted,
        terms_cover_retained_entries_and_compaction_point,
        size_estimate_is_close,
        timestamp_search_finds_index,
        concurrent_readers_see_atomic_appends;
    state:
        hard_state_persists_until_replaced,
        identity_is_immutable,
        identity_survives_log_operations,
        reopen_truncates_later_entries,
        stats_count_appends;
    crash:
        acknowledged_append_survives_crash,
        random_operations_and_crashes_match_model;
}
