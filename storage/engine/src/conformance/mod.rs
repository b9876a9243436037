//! The conformance test suite, which runs every guarantee of the engine traits against every
//! implementation.

mod batches;
mod durability;
#[cfg(feature = "rocks")]
mod evicted;
mod fixtures;
pub(crate) mod model;
mod reads;
mod whole_store;

use crate::{Batch, Direction, Durability, Engine, KeyRange, Read, Space};
use std::ops::ControlFlow;
use std::sync::Arc;

const SPACE_NAMES: &[&str] = &["first", "second", "third"];
const FIRST: Space = Space(0);
const SECOND: Space = Space(1);
const SPACES: [Space; 3] = [FIRST, SECOND, Space(2)];
const UNKNOWN: Space = Space(3);

/// A test fixture that opens, reopens and crashes one engine implementation.
trait EngineFixture {
    fn open(&mut self) -> Arc<dyn Engine>;

    fn reopen(&mut self, engine: Arc<dyn Engine>) -> Arc<dyn Engine>;

    /// Simulates a power loss and reopens the store. Returns `None` if the store is not persistent.
    fn crash(&mut self, engine: Arc<dyn Engine>, seed: u64) -> Option<Arc<dyn Engine>>;
}

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

fn scanned(from: &dyn Read, space: Space, range: KeyRange<'_>, direction: Direction) -> Entries {
    let mut entries = Vec::new();
    from.scan(space, range, direction, &mut |key, value| {
        entries.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    })
    .unwrap();
    entries
}

fn everything(from: &dyn Read) -> Vec<Entries> {
    SPACES.iter().map(|space| scanned(from, *space, KeyRange::ALL, Direction::Forward)).collect()
}

pub(crate) fn put(
    engine: &dyn Engine,
    space: Space,
    key: &[u8],
    value: &[u8],
    durability: Durability,
) {
    let mut batch = Batch::new();
    batch.put(space, key, value);
    engine.write(&batch, durability).unwrap();
}

/// Generates a test for each conformance check on each engine.
macro_rules! promises {
    ($($module:ident: $($promise:ident),+;)+) => {
        promises!(@engine memory, fixtures::MemoryFixture::new(), $($module: $($promise),+;)+);
        promises!(@engine faulty, fixtures::FaultyFixture::new(), $($module: $($promise),+;)+);
        #[cfg(feature = "rocks")]
        promises!(@engine rocks_data, fixtures::rocks::Disk::data(), $($module: $($promise),+;)+);
        #[cfg(feature = "rocks")]
        promises!(@engine rocks_in_memory, fixtures::rocks::InMemory::new(), $($module: $($promise),+;)+);
        #[cfg(feature = "rocks")]
        promises!(@engine rocks_evicted, fixtures::rocks::Disk::evicted(), $($module: $($promise),+;)+);
    };
    (@engine $engine:ident, $bed:expr, $($module:ident: $($promise:ident),+;)+) => {
        mod $engine {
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
    batches:
        later_batch_operations_win,
        failed_batch_changes_nothing,
        range_delete_excludes_end,
        inverted_range_deletes_nothing,
        spaces_are_independent,
        empty_keys_and_values_are_kept,
        empty_batch_is_accepted;
    reads:
        scans_honour_bounds_in_both_directions,
        scan_stops_when_visitor_breaks,
        scan_does_not_see_visitor_writes,
        multi_range_scan_matches_single_scans,
        get_many_preserves_key_order,
        snapshot_is_isolated_from_writes,
        snapshot_outlives_engine,
        unknown_space_is_rejected;
    durability:
        clean_close_keeps_everything,
        sync_makes_earlier_batches_durable,
        flush_makes_everything_durable,
        crash_leaves_prefix_of_whole_batches,
        durable_value_survives_crash,
        space_can_be_cleared_and_refilled,
        store_is_writable_after_crash;
    whole_store:
        size_estimates_track_data,
        intact_store_passes_verification,
        compaction_preserves_contents,
        stats_include_engine_name;
    model:
        random_operations_match_sorted_map;
}
