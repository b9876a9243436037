//! A direct-mapped cache from the raw bytes of the grouping fields to its group.
//!
//! With few groups, most documents repeat an earlier value byte for byte. A hit skips decoding the
//! value, encoding its key and probing the hash table.

use quire_bson::RawElement;
use smallvec::SmallVec;

/// The group key cache is disabled above this many groups, because most lookups would then miss.
const GROUPS_MAX: usize = 64;

const SLOTS: usize = 128;

/// The maximum size of a value in the group key cache.
const VALUE_BYTES_MAX: usize = 32;

#[derive(Default)]
pub(super) struct GroupKeyCache {
    slots: Vec<CacheSlot>,
}

#[derive(Clone, Default)]
struct CacheSlot {
    /// The BSON type tag of the value, or 0 for an empty slot.
    tag: u8,
    value: SmallVec<u8, VALUE_BYTES_MAX>,
    group: usize,
}

/// The stored bytes that determine a group key.
#[derive(Clone, Copy)]
pub(super) struct StoredKey<'a> {
    tag: u8,
    value: &'a [u8],
}

/// The type tag of a key that consists of several fields. No BSON type has it.
const COMPOUND: u8 = 0x80;

pub(super) type CompoundKeyBuffer = SmallVec<u8, VALUE_BYTES_MAX>;

impl<'a> StoredKey<'a> {
    pub(super) fn of(field: RawElement<'a>) -> StoredKey<'a> {
        StoredKey { tag: field.tag(), value: field.value_bytes() }
    }

    /// Concatenates the fields in the empty `buffer`. Returns `None` if one is unknown or the key
    /// cannot be cached.
    pub(super) fn of_all<'d>(
        fields: impl Iterator<Item = Option<RawElement<'d>>>,
        groups: usize,
        buffer: &'a mut CompoundKeyBuffer,
    ) -> Option<StoredKey<'a>> {
        if groups > GROUPS_MAX {
            return None;
        }
        for field in fields {
            let field =
                field.filter(|it| buffer.len() + it.value_bytes().len() < VALUE_BYTES_MAX)?;
            buffer.push(field.tag());
            buffer.extend_from_slice_copy(field.value_bytes());
        }
        Some(StoredKey { tag: COMPOUND, value: buffer })
    }
}

impl GroupKeyCache {
    /// Returns the cached group for the key. Bypasses the cache if there are many groups.
    #[inline]
    pub(super) fn find(&self, key: StoredKey<'_>, groups: usize) -> Option<usize> {
        if groups > GROUPS_MAX {
            return None;
        }
        let cached = self.slots.get(slot_of(key.value))?;
        let is_same = cached.tag == key.tag && cached.value.as_slice() == key.value;
        is_same.then_some(cached.group)
    }

    /// Caches the group of a key, unless the value is long or there are many groups.
    pub(super) fn insert(&mut self, key: StoredKey<'_>, group: usize, groups: usize) {
        let value = key.value;
        if groups > GROUPS_MAX || value.len() > VALUE_BYTES_MAX {
            return;
        }
        if self.slots.is_empty() {
            self.slots.resize(SLOTS, CacheSlot::default());
        }
        if let Some(cached) = self.slots.get_mut(slot_of(value)) {
            *cached = CacheSlot { tag: key.tag, value: SmallVec::from(value), group };
        }
    }

    /// Invalidates the cache after groups are removed or renumbered.
    pub(super) fn clear(&mut self) {
        self.slots.clear();
    }
}

fn slot_of(value: &[u8]) -> usize {
    let mix =
        |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let few = || value.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    let last = value.last_chunk().map_or_else(few, |last| u64::from_le_bytes(*last));
    let head = value.get(..value.len().min(VALUE_BYTES_MAX)).unwrap_or_default();
    let words = head.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word));
    (mix(words.fold(0, mix), last) >> 57) as usize
}

#[cfg(test)]
mod tests {
    use super::{GROUPS_MAX, GroupKeyCache, SLOTS, StoredKey, slot_of};
    use quire_bson::{Bson, DocBuf, doc};

    #[test]
    fn cache_hits_only_on_identical_value() {
        let values = [
            Bson::from("active"),
            Bson::from("closed"),
            Bson::Int32(1),
            Bson::Int64(1),
            Bson::Boolean(true),
            Bson::Null,
        ];
        let documents = values.map(|value| DocBuf::from(&doc! { "k": value }));
        let fields = || documents.iter().filter_map(|doc| doc.as_raw().nth(0)).map(StoredKey::of);
        let mut recent = GroupKeyCache::default();
        for (group, field) in fields().enumerate() {
            assert_eq!(recent.find(field, 1), None);
            recent.insert(field, group, 1);
            assert_eq!(recent.find(field, 1), Some(group));
            assert_eq!(recent.find(field, GROUPS_MAX + 1), None);
        }
        recent.clear();
        assert!(fields().all(|field| recent.find(field, 1).is_none()));
    }

    #[test]
    fn slot_is_always_in_range() {
        for length in 0..40 {
            assert!(slot_of(&vec![0xFF; length]) < SLOTS);
        }
    }
}
