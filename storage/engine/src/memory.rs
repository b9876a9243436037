//! A deterministic in-memory storage engine for tests and simulation.
//!
//! Keeps two images of the store: the live one that readers see, and the durable one that survives
//! a simulated power failure. A flush or synced write makes all earlier batches durable, so a crash
//! always leaves a prefix of the batches, as with RocksDB.

use crate::read_restriction::assert_readable;
use crate::{
    Batch, BatchOperation, Direction, Durability, Engine, EngineError, EngineResult, EngineStats,
    EntryVisitor, KeyRange, Read, Space,
};
use parking_lot::Mutex;
use rpds::RedBlackTreeMapSync;
use std::ops::Bound;
use std::sync::Arc;

/// The contents of one key space, as a persistent map so that snapshots are O(1).
type Keys = RedBlackTreeMapSync<Vec<u8>, Arc<[u8]>>;

/// The contents of all key spaces at one point in time.
#[derive(Clone)]
struct Image {
    spaces: Vec<Keys>,
}

struct State {
    live: Arc<Image>,
    durable: Arc<Image>,
    /// Batches applied to `live` but not yet to `durable`, in write order.
    unsynced: Vec<Batch>,
}

pub struct MemoryEngine {
    state: Mutex<State>,
}

impl MemoryEngine {
    pub fn new(spaces: usize) -> MemoryEngine {
        MemoryEngine::from_image(Image { spaces: vec![Keys::new_sync(); spaces] })
    }

    fn from_image(image: Image) -> MemoryEngine {
        let image = Arc::new(image);
        let state = State { live: Arc::clone(&image), durable: image, unsynced: Vec::new() };
        MemoryEngine { state: Mutex::new(state) }
    }

    /// Returns the number of batches that a power failure could lose.
    pub fn unsynced_batches(&self) -> usize {
        self.state.lock().unsynced.len()
    }

    /// Simulates a power failure that only the first `kept` unsynced batches survive.
    #[must_use]
    pub fn after_crash(&self, kept: usize) -> MemoryEngine {
        let state = self.state.lock();
        let mut image = Image::clone(&state.durable);
        for batch in state.unsynced.iter().take(kept) {
            // This cannot fail, because the same batches were already applied to the running store.
            if image.apply(batch).is_err() {
                break;
            }
        }
        MemoryEngine::from_image(image)
    }

    /// Simulates a power failure, deriving the number of surviving unsynced batches from `seed`.
    #[must_use]
    pub fn after_crash_seeded(&self, seed: u64) -> MemoryEngine {
        let outcomes = self.unsynced_batches() as u64 + 1;
        self.after_crash((scramble(seed) % outcomes) as usize)
    }

    fn live(&self) -> Arc<Image> {
        Arc::clone(&self.state.lock().live)
    }
}

impl Image {
    fn keys(&self, space: Space) -> EngineResult<&Keys> {
        self.spaces.get(usize::from(space.0)).ok_or_else(|| unknown_space(space))
    }

    fn keys_mut(&mut self, space: Space) -> EngineResult<&mut Keys> {
        self.spaces.get_mut(usize::from(space.0)).ok_or_else(|| unknown_space(space))
    }

    fn apply(&mut self, batch: &Batch) -> EngineResult<()> {
        for (space, operation) in batch.iter() {
            let keys = self.keys_mut(space)?;
            match operation {
                BatchOperation::Put { key, value } => keys.insert_mut(key.to_vec(), value.into()),
                BatchOperation::Delete { key } => {
                    keys.remove_mut(key);
                }
                BatchOperation::DeleteRange { from, to } => {
                    let deleted_keys: Vec<Vec<u8>> = in_range(keys, KeyRange::between(from, to))
                        .map(|(key, _)| key.clone())
                        .collect();
                    for key in deleted_keys {
                        keys.remove_mut(&key);
                    }
                }
            }
        }
        Ok(())
    }
}

impl Read for Image {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        assert_readable(space);
        let value = self.keys(space)?.get(key);
        if let Some(value) = value {
            visit(value);
        }
        Ok(value.is_some())
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        assert_readable(space);
        let stored = self.keys(space)?;
        for (position, key) in keys.iter().enumerate() {
            visit(position, stored.get(*key).map(|value| &**value));
        }
        Ok(())
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        assert_readable(space);
        let mut entries = in_range(self.keys(space)?, range);
        loop {
            let entry = match direction {
                Direction::Forward => entries.next(),
                Direction::Backward => entries.next_back(),
            };
            match entry {
                Some((key, value)) if visit(key, value).is_continue() => {}
                _ => return Ok(()),
            }
        }
    }
}

impl Read for MemoryEngine {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        self.live().get_with(space, key, visit)
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        self.live().get_many(space, keys, visit)
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.live().scan(space, range, direction, visit)
    }
}

impl Engine for MemoryEngine {
    fn snapshot(&self) -> Arc<dyn Read> {
        self.live()
    }

    fn write(&self, batch: &Batch, durability: Durability) -> EngineResult<()> {
        let mut state = self.state.lock();
        // Validate first, so that a batch with an unknown key space changes nothing.
        if let Some((space, _)) =
            batch.iter().find(|(space, _)| usize::from(space.0) >= state.live.spaces.len())
        {
            return Err(unknown_space(space));
        }
        Arc::make_mut(&mut state.live).apply(batch)?;
        match durability {
            Durability::Synced => state.make_durable(),
            Durability::Unsynced => state.unsynced.push(batch.clone()),
        }
        Ok(())
    }

    fn flush(&self) -> EngineResult<()> {
        self.state.lock().make_durable();
        Ok(())
    }

    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        let durable = Arc::clone(&self.state.lock().durable);
        durable.get(space, key)
    }

    fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64 {
        let image = self.live();
        image.keys(space).map_or(0, |keys| bytes_of(in_range(keys, range)))
    }

    fn compact(&self, _: Space, _: KeyRange<'_>) -> EngineResult<()> {
        Ok(())
    }

    fn verify_checksums(&self) -> EngineResult<()> {
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        let memtable_bytes = self.live().spaces.iter().map(|keys| bytes_of(keys.iter())).sum();
        EngineStats { name: "memory", memtable_bytes, ..EngineStats::default() }
    }
}

impl State {
    fn make_durable(&mut self) {
        self.durable = Arc::clone(&self.live);
        self.unsynced.clear();
    }
}

fn unknown_space(space: Space) -> EngineError {
    EngineError::Io(format!("key space {} does not exist", space.0))
}

pub(crate) fn in_range<'a, V>(
    keys: &'a RedBlackTreeMapSync<Vec<u8>, V>,
    range: KeyRange<'a>,
) -> impl DoubleEndedIterator<Item = (&'a Vec<u8>, &'a V)> {
    let bounds = if range.is_empty() {
        (Bound::Included(&[][..]), Bound::Excluded(&[][..]))
    } else {
        (range.lower, range.upper)
    };
    keys.range::<[u8], _>(bounds)
}

fn bytes_of<'a>(entries: impl Iterator<Item = (&'a Vec<u8>, &'a Arc<[u8]>)>) -> u64 {
    entries.map(|(key, value)| (key.len() + value.len()) as u64).sum()
}

/// SplitMix64: mixes a seed so that adjacent seeds give unrelated results.
fn scramble(seed: u64) -> u64 {
    let mut bits = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPACE: Space = Space(0);

    fn with_unsynced(count: u8) -> MemoryEngine {
        let engine = MemoryEngine::new(1);
        for number in 0..=count {
            let durability = if number == 0 { Durability::Synced } else { Durability::Unsynced };
            let mut batch = Batch::new();
            batch.put(SPACE, b"number", &[number]);
            engine.write(&batch, durability).unwrap();
        }
        engine
    }

    fn number(engine: &MemoryEngine) -> u8 {
        engine.get(SPACE, b"number").unwrap().unwrap()[0]
    }

    #[test]
    fn crash_keeps_requested_unsynced_batches() {
        let engine = with_unsynced(3);
        assert_eq!(engine.unsynced_batches(), 3);
        for (kept, expected) in [(0, 0), (1, 1), (3, 3), (9, 3)] {
            let after = engine.after_crash(kept);
            assert_eq!(number(&after), expected);
            assert_eq!(after.unsynced_batches(), 0);
        }
        assert_eq!(number(&engine), 3, "the original engine must be unaffected");
    }

    #[test]
    fn seeded_crashes_are_exhaustive_and_deterministic() {
        let engine = with_unsynced(3);
        let outcomes: Vec<u8> =
            (0..50).map(|seed| number(&engine.after_crash_seeded(seed))).collect();
        assert!((0..=3).all(|outcome| outcomes.contains(&outcome)));
        assert_eq!(number(&engine.after_crash_seeded(7)), outcomes[7]);
    }
}
