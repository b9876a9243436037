//! A direct-mapped cache from the raw bytes of a grouping field to its group.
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
    value: SmallVec<[u8; VALUE_BYTES_MAX]>,
    group: usize,
}

impl GroupKeyCache {
    /// Returns the cached group for the field's value. Bypasses the cache if there are many groups.
    #[inline]
    pub(super) fn find(&self, field: RawElement<'_>, groups: usize) -> Option<usize> {
        if groups > GROUPS_MAX {
            return None;
        }
        let cached = self.slots.get(slot_of(field.value_bytes()))?;
        let is_same = cached.tag == field.tag() && cached.value.as_slice() == field.value_bytes();
        is_same.then_some(cached.group)
    }

    /// Caches the group of a field value, unless the value is long or there are many groups.
    pub(super) fn insert(&mut self, field: RawElement<'_>, group: usize, groups: usize) {
        let value = field.value_bytes();
        if groups > GROUPS_MAX || value.len() > VALUE_BYTES_MAX {
            return;
        }
        if self.slots.is_empty() {
            self.slots.resize(SLOTS, CacheSlot::default());
        }
        if let Some(cached) = self.slots.get_mut(slot_of(value)) {
            *cached = CacheSlot { tag: field.tag(), value: SmallVec::from_slice(value), group };
        }
    }

    /// Invalidates the cache after groups are removed or renumbered.
    pub(super) fn clear(&mut self) {
        self.slots.clear();
    }
}

fn slot_of(value: &[u8]) -> usize {
    let word = |bytes: Option<&[u8; 8]>| bytes.map(|bytes| u64::from_le_bytes(*bytes));
    let few = || value.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    let (first, last) = (word(value.first_chunk()), word(value.last_chunk()));
    let mixed = first.unwrap_or_else(few) ^ last.unwrap_or(0).rotate_left(29);
    (mixed.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 57) as usize
}

#[cfg(test)]
mod tests {
    use super::{GROUPS_MAX, GroupKeyCache, SLOTS, slot_of};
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
        let fields = || documents.iter().filter_map(|doc| doc.as_raw().nth(0));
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
