//! The write path for column blocks: merges changes into existing blocks and compresses runs of
//! single entries into new ones.
//!
//! A series grows in two steps: a few single entries are packed into a small block, and small blocks
//! are merged into a large one. A scan therefore visits few values at the end of a series, and each
//! entry is encoded about three times. A hash of the new keys triggers both steps, so the writer
//! keeps no state per series.
//!
//! The writer stops when it has read its budget of stored data, and skips series that are not cached.
//! The remaining changes are deferred (see [`deferred`]).

use super::deferred::{self, DeferredChange};
use super::{BlockLayers, block_layer, corrupt_block, partition};
use crate::layers::KeyLayer;
use quire_engine::{
    Batch, BatchOperation, Direction, EngineError, EngineResult, KeyRange, Read, Space, cache_only,
};
use quire_keys::Range;
use quire_records::codec::MalformedRecord;
use quire_time_series::column_block::{BlockHeader, ColumnBlock, KeyValue, first_key, is_block};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

/// The minimum number of entries in a block.
const BLOCK_ENTRIES_MIN: usize = 8;

/// A column block with fewer entries than this is merged with the entries that follow it.
const SMALL_BLOCK_ENTRIES: usize = 512;

/// The maximum number of entries in a block. A point lookup decodes the whole block.
const ENTRIES_MAX: usize = 1024;
const BYTES_MAX: usize = 256 << 10;

/// A column block that receives a few out-of-order writes is split into blocks of this many
/// entries. More such writes are likely, and each one rewrites a whole block.
const HOT_BLOCK_ENTRIES: usize = 128;
/// A column block is split by a write that changes less than `1 / SMALL_WRITE_RATIO` of its
/// entries.
const SMALL_WRITE_RATIO: usize = 16;

/// Entries larger than this are stored outside column blocks: they compress little and would make a
/// block expensive to decode.
const ENTRY_BYTES_MAX: usize = 16 << 10;

/// Single entries are packed into a block once per this many new entries, on average.
const PACK_INTERVAL: u32 = 32;
/// The same interval for merging small blocks.
const MERGE_INTERVAL: u32 = 256;

/// A batch may read and rewrite `BUDGET_BYTES_MIN` of stored entries, and more in proportion to its
/// changes. That is enough for appends, and for changes to adjacent entries.
const BUDGET_BYTES_MIN: usize = 256 << 10;
const BUDGET_BYTES_MAX: usize = 16 << 20;
const BUDGET_BYTES_PER_CHANGE: usize = 512;
const BUDGET_BYTES_PER_BYTE: usize = 4;

/// The budget that a cache miss uses, which limits how many misses a merge loads at once.
const MISS_BYTES: usize = 8 << 10;

/// New values by key; `None` is a delete.
type Changes<'b> = BTreeMap<&'b [u8], Option<&'b [u8]>>;

type Written<'e> = Vec<(&'e [u8], Cow<'e, [u8]>)>;

/// Changes, grouped by their layer and their [`partition`].
#[derive(Default)]
struct PartitionedChanges<'b>(BTreeMap<(KeyLayer, &'b [u8]), Changes<'b>>);

impl<'b> PartitionedChanges<'b> {
    fn insert(&mut self, layer: KeyLayer, key: &'b [u8], value: Option<&'b [u8]>) {
        self.0.entry((layer, partition(layer, key))).or_default().insert(key, value);
    }

    fn contains(&self, layer: KeyLayer, key: &'b [u8]) -> bool {
        self.0.get(&(layer, partition(layer, key))).is_some_and(|changes| changes.contains_key(key))
    }

    fn iter(&self) -> impl Iterator<Item = (KeyLayer, &'b [u8], Option<&'b [u8]>)> {
        self.0.iter().flat_map(|((layer, _), changes)| {
            changes.iter().map(|(key, value)| (*layer, *key, *value))
        })
    }

    fn budget(&self) -> usize {
        let sizes = self.iter().map(|(_, key, value)| key.len() + value.map_or(0, <[u8]>::len));
        let earned = sizes.map(|bytes| BUDGET_BYTES_PER_CHANGE + BUDGET_BYTES_PER_BYTE * bytes);
        earned.fold(BUDGET_BYTES_MIN, usize::saturating_add).min(BUDGET_BYTES_MAX)
    }

    /// Moves changes into column blocks. Keeps those that exceed the budget or miss the cache.
    fn write(&mut self, stored: &dyn Read, mut budget: usize, out: &mut Batch) -> EngineResult<()> {
        for (&(layer, prefix), changes) in &mut self.0 {
            let partition = Range::of_prefix(prefix);
            let writer =
                BlockWriter { layer, partition, stored, budget: &mut budget, done: None, out };
            match writer.write(changes) {
                Err(EngineError::NotCached) => budget = budget.saturating_sub(MISS_BYTES),
                outcome => outcome?,
            }
        }
        Ok(())
    }
}

/// Rewrites a batch so that time series changes go into column blocks, or are deferred. `stored` is
/// the engine's current state, of which only cached blocks are read. If `defers_all` is set, none are.
///
/// `deferred_layers` must include every layer with deferred changes, and is extended accordingly.
pub(crate) fn compress_batch(
    batch: Batch,
    block_layers: &BlockLayers,
    deferred_layers: &mut BlockLayers,
    stored: &dyn Read,
    defers_all: bool,
) -> EngineResult<Batch> {
    let layer_of = |space: Space, key: &[u8]| block_layer(block_layers, space, key);
    let is_for_blocks = |(space, operation): (Space, BatchOperation<'_>)| match operation {
        BatchOperation::Put { key, .. } | BatchOperation::Delete { key } => {
            layer_of(space, key).is_some()
        }
        BatchOperation::DeleteRange { .. } => false,
    };
    if !batch.iter().any(is_for_blocks) {
        return Ok(batch);
    }
    let mut changes = PartitionedChanges::default();
    let mut out = Batch::new();
    for (space, operation) in batch.iter() {
        match operation {
            BatchOperation::Put { key, value } => match layer_of(space, key) {
                Some(layer) => changes.insert(layer, key, Some(value)),
                None => out.put(space, key, value),
            },
            BatchOperation::Delete { key } => match layer_of(space, key) {
                Some(layer) => changes.insert(layer, key, None),
                None => out.delete(space, key),
            },
            // A range delete always drops a whole collection or index, whose id is never reused.
            // Discard the batch's earlier changes to that id.
            BatchOperation::DeleteRange { from, to } => {
                if let Some(layer) = layer_of(space, from) {
                    changes.0.retain(|(changed, _), _| *changed != layer);
                }
                out.delete_range(space, from, to);
            }
        }
    }

    // An older deferred change would override the new one.
    for (layer, key, _) in changes.iter() {
        if deferred_layers.contains(&layer) && deferred::get(stored, layer.space(), key)?.is_some()
        {
            deferred::remove(&mut out, layer.space(), key);
        }
    }

    if !defers_all {
        let budget = changes.budget();
        let (written, _) = cache_only(|| changes.write(stored, budget, &mut out));
        written?;
    }

    for (layer, key, value) in changes.iter() {
        deferred::record(&mut out, layer.space(), key, value);
        deferred_layers.insert(layer);
    }
    Ok(out)
}

/// Adds to `out` the writes that move some of a layer's deferred changes into column blocks. Returns
/// the key of the first change that remains deferred.
pub(crate) fn merge_deferred<'r>(
    layer: KeyLayer,
    run: &'r [DeferredChange],
    stored: &dyn Read,
    out: &mut Batch,
) -> EngineResult<Option<&'r [u8]>> {
    let mut changes = PartitionedChanges::default();
    for change in run {
        changes.insert(layer, &change.key, change.value.as_deref());
    }
    changes.write(stored, BUDGET_BYTES_MIN, out)?;

    for merged in run.iter().filter(|change| !changes.contains(layer, &change.key)) {
        deferred::remove(out, layer.space(), &merged.key);
    }
    Ok(changes.iter().map(|(_, key, _)| key).min())
}

struct BlockWriter<'s> {
    layer: KeyLayer,
    /// The keys that may share a block with the changed keys.
    partition: Range,
    stored: &'s dyn Read,
    /// The bytes of stored entries that may still be read.
    budget: &'s mut usize,
    /// The last key rewritten by this batch. Stored data up to this key is stale.
    done: Option<Vec<u8>>,
    out: &'s mut Batch,
}

enum StoredNext {
    Nothing,
    Single(Vec<u8>),
    /// The block that contains the requested row, and the key under which the block is stored.
    Containing(Vec<u8>, ColumnBlock),
    /// The first key of the next block after the key being written.
    BlockStart(Vec<u8>),
}

#[derive(Default)]
struct StoredBefore {
    entries: Vec<(Vec<u8>, Vec<u8>)>,
    keys: Vec<Vec<u8>>,
}

impl BlockWriter<'_> {
    /// Writes changes until the budget is spent, and removes them from `changes`. After a failed read,
    /// `changes` also holds exactly those that were not written.
    fn write(mut self, changes: &mut Changes<'_>) -> EngineResult<()> {
        while *self.budget > 0
            && let Some((&first, _)) = changes.first_key_value()
        {
            let next = self.next(first)?;
            // Process the changes in groups: those inside one block, or those between two blocks.
            let end = match &next {
                StoredNext::Nothing => None,
                StoredNext::Single(last) | StoredNext::Containing(last, _) => {
                    Some([last.as_slice(), &[0]].concat())
                }
                StoredNext::BlockStart(end) => Some(end.clone()),
            };
            let later = end.map(|end| changes.split_off(end.as_slice())).unwrap_or_default();
            let mut together = std::mem::replace(changes, later);
            let last = together.last_key_value().map(|(last, _)| last.to_vec());
            let written = match next {
                StoredNext::Containing(key, block) => {
                    self.spend(block.memory_bytes());
                    self.write_into(&block, &key, &together);
                    Ok(Some(key))
                }
                StoredNext::Single(key) => self.add(&together, Some(key)).map(|()| last),
                StoredNext::Nothing | StoredNext::BlockStart(_) => {
                    self.add(&together, None).map(|()| last)
                }
            };
            if written.is_err() {
                changes.append(&mut together);
            }
            self.done = written?;
        }
        Ok(())
    }

    fn spend(&mut self, bytes: usize) {
        *self.budget = self.budget.saturating_sub(bytes);
    }

    fn next(&mut self, wanted: &[u8]) -> EngineResult<StoredNext> {
        let all = &self.partition;
        let following = KeyRange { lower: Bound::Included(wanted), upper: all.bounds().1 };
        let mut next = Ok(StoredNext::Nothing);
        let mut read_bytes = 0;
        self.stored.scan(
            self.layer.space(),
            following,
            Direction::Forward,
            &mut |key, value| {
                read_bytes = value.len();
                let found = match is_block(value) {
                    false => Ok(StoredNext::Single(key.to_vec())),
                    true => first_key(value).and_then(|first| match first <= wanted {
                        true => {
                            Ok(StoredNext::Containing(key.to_vec(), ColumnBlock::decode(value)?))
                        }
                        false => Ok(StoredNext::BlockStart(first.to_vec())),
                    }),
                };
                next = found.map_err(|why| corrupt_block(key, why));
                ControlFlow::Break(())
            },
        )?;
        self.spend(read_bytes);
        next
    }

    /// Applies changes that fall inside an existing block, and rewrites it.
    fn write_into(&mut self, block: &ColumnBlock, key: &[u8], changes: &Changes<'_>) {
        let mut entries: BTreeMap<&[u8], &[u8]> = block.iter().collect();
        for (key, value) in changes {
            match value {
                Some(value) => entries.insert(key, value),
                None => entries.remove(*key),
            };
        }
        let entries: Vec<KeyValue<'_>> = entries.into_iter().collect();
        let is_hot = changes.len().saturating_mul(SMALL_WRITE_RATIO) < entries.len();
        let most = if is_hot { HOT_BLOCK_ENTRIES } else { ENTRIES_MAX };
        self.put(&entries, &[key.to_vec()], most);
    }

    /// Writes changes whose keys lie outside all column blocks. `single` is the first stored key at
    /// or after the last changed key, or `None` if that entry is compressed.
    fn add(&mut self, changes: &Changes<'_>, single: Option<Vec<u8>>) -> EngineResult<()> {
        let put = changes.iter().filter_map(|(key, value)| Some((*key, (*value)?)));
        let put: Vec<KeyValue<'_>> = put.collect();
        let is_due =
            |interval| put.iter().any(|(key, _)| crc32c::crc32c(key).is_multiple_of(interval));
        let (fills_block, merges) = (put.len() >= BLOCK_ENTRIES_MIN, is_due(MERGE_INTERVAL));
        if (fills_block || is_due(PACK_INTERVAL))
            && let Some((first, _)) = changes.first_key_value()
        {
            let StoredBefore { entries, mut keys } = match fills_block && !merges {
                true => StoredBefore::default(),
                false => self.before(first, merges)?,
            };
            let before = entries.iter().map(|(key, value)| (key.as_slice(), value.as_slice()));
            let all: Vec<KeyValue<'_>> = before.chain(put.iter().copied()).collect();
            if all.len() >= BLOCK_ENTRIES_MIN {
                keys.extend(single.filter(|single| changes.contains_key(single.as_slice())));
                self.put(&all, &keys, ENTRIES_MAX);
                return Ok(());
            }
        }
        let space = self.layer.space();
        for (key, value) in changes {
            match value {
                Some(value) => self.out.put(space, key, value),
                None => self.out.delete(space, key),
            }
        }
        Ok(())
    }

    /// Collects the run of uncompressed entries just before `key`. If `merges` is set, the run
    /// continues through small blocks.
    fn before(&mut self, key: &[u8], merges: bool) -> EngineResult<StoredBefore> {
        let all = &self.partition;
        let done = self.done.as_deref().map(Bound::Excluded);
        let between =
            KeyRange { lower: done.unwrap_or(all.bounds().0), upper: Bound::Excluded(key) };
        let (mut before, mut bytes, mut outcome) = (StoredBefore::default(), 0, Ok(()));
        let space = self.layer.space();
        // A backward seek in an empty range ignores the lower bound, and reads the blocks of
        // another partition or collection.
        let mut is_empty = true;
        let mut read_bytes = 0;
        self.stored.scan(space, between, Direction::Forward, &mut |_, value| {
            is_empty = false;
            read_bytes = value.len();
            ControlFlow::Break(())
        })?;
        if is_empty {
            return Ok(before);
        }
        let scanned = self.stored.scan(space, between, Direction::Backward, &mut |key, value| {
            read_bytes += value.len();
            let mut collect = |(key, value): KeyValue<'_>| {
                bytes += key.len() + value.len();
                before.entries.push((key.to_vec(), value.to_vec()));
            };
            match is_block(value) {
                false if is_short(&(key, value)) => collect((key, value)),
                true if merges => match decode_if_small(value) {
                    Ok(Some(block)) => block.iter().rev().for_each(collect),
                    other => {
                        outcome = other.map(drop).map_err(|why| corrupt_block(key, why));
                        return ControlFlow::Break(());
                    }
                },
                _ => return ControlFlow::Break(()),
            }
            before.keys.push(key.to_vec());
            match bytes > BYTES_MAX || before.entries.len() >= 2 * ENTRIES_MAX {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        });
        self.spend(read_bytes.max(bytes));
        scanned?;

        before.entries.reverse();
        outcome.map(|()| before)
    }

    /// Writes `entries` in blocks, and deletes the old keys in `replaced` that are not overwritten.
    fn put(&mut self, entries: &[KeyValue<'_>], replaced: &[Vec<u8>], most: usize) {
        let mut written = Written::new();
        for group in entries.chunk_by(|one, next| is_short(one) == is_short(next)) {
            if group.len() >= BLOCK_ENTRIES_MIN && group.iter().all(is_short) {
                encode_blocks(group, most, &mut written);
            } else {
                written.extend(group.iter().map(|(key, value)| (*key, Cow::Borrowed(*value))));
            }
        }
        let space = self.layer.space();
        for key in replaced {
            if written.binary_search_by(|(written, _)| (*written).cmp(key.as_slice())).is_err() {
                self.out.delete(space, key);
            }
        }
        written.iter().for_each(|(key, value)| self.out.put(space, key, value));
    }
}

fn decode_if_small(stored: &[u8]) -> Result<Option<ColumnBlock>, MalformedRecord> {
    let is_small = BlockHeader::read(stored)?.entries < SMALL_BLOCK_ENTRIES;
    is_small.then(|| ColumnBlock::decode(stored)).transpose()
}

fn is_short((key, value): &KeyValue<'_>) -> bool {
    key.len() + value.len() <= ENTRY_BYTES_MAX
}

/// Encodes entries as one block, halving recursively while it would be too large.
fn encode_blocks<'e>(entries: &[KeyValue<'e>], most: usize, written: &mut Written<'e>) {
    let bytes: usize = entries.iter().map(|(key, value)| key.len() + value.len()).sum();
    match entries {
        [_, _, ..] if entries.len() > most || bytes > BYTES_MAX => {
            let (first, second) = entries.split_at(entries.len() / 2);
            encode_blocks(first, most, written);
            encode_blocks(second, most, written);
        }
        [.., (last, _)] => written.push((*last, Cow::Owned(ColumnBlock::encode(entries)))),
        [] => {}
    }
}
