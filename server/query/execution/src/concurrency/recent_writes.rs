//! A fast write conflict check, using a fixed-size hash table of last-write timestamps.
//!
//! Several rows share each hash bucket. If a row's bucket has not been written since the row was
//! read, the row is unchanged. Otherwise it may have changed, and is looked up in storage while
//! holding the write lock. The unique index values that writes acquire, including `_id`s, are
//! recorded in the same way.
//!
//! A write is recorded once it is applied. Until then, the overlay of pending writes has its exact keys.

use quire_documents::CollectionId;
use quire_log::Timestamp;

/// Number of hash buckets (512 KiB in total). About 1% of conflict checks hit a collision if a few
/// hundred other writes occur between reading and writing a row.
const SLOTS: usize = 1 << 16;

#[derive(Debug)]
pub(super) struct RecentWrites {
    /// Writes before this timestamp are not tracked.
    since: Timestamp,
    last: Vec<u64>,
}

impl RecentWrites {
    /// Creates an empty table. The caller must record every write from `since` onwards.
    pub(super) fn since(since: Timestamp) -> RecentWrites {
        RecentWrites { since, last: vec![0; SLOTS] }
    }

    /// Makes conflict checks inconclusive for reads before `since`.
    pub(super) fn restart_at(&mut self, since: Timestamp) {
        self.since = since.max(self.since);
    }

    pub(super) fn record(&mut self, collection: CollectionId, row_key: &[u8], revision: Timestamp) {
        if let Some(last) = self.last.get_mut(slot(collection, row_key)) {
            *last = revision.0.max(*last);
        }
    }

    /// Returns true if the row has certainly not been written after `read_at`.
    pub(super) fn unchanged_since(
        &self,
        collection: CollectionId,
        row_key: &[u8],
        read_at: Timestamp,
    ) -> bool {
        let last = self.last.get(slot(collection, row_key));
        read_at >= self.since && last.is_some_and(|last| *last <= read_at.0)
    }
}

/// Hashes a row to its bucket in the table of last-write timestamps. The hash is unseeded so that
/// runs are reproducible. Crafted collisions only cause extra storage lookups.
fn slot(collection: CollectionId, row_key: &[u8]) -> usize {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let (words, rest) = row_key.as_chunks::<8>();
    let mut last = [0; 8];
    last.iter_mut().zip(rest).for_each(|(to, from)| *to = *from);
    let mix = |hash: u64, word: u64| {
        let mixed = (hash ^ word).wrapping_mul(ODD);
        mixed ^ mixed >> 32
    };
    let begin = mix(u64::from(collection.0), row_key.len() as u64);
    let hash = words.iter().map(|word| u64::from_le_bytes(*word)).fold(begin, mix);
    (mix(hash, u64::from_le_bytes(last)) >> 16) as usize % SLOTS
}

#[cfg(test)]
mod tests {
    use super::RecentWrites;
    use quire_documents::CollectionId;
    use quire_log::Timestamp;

    const COLLECTION: CollectionId = CollectionId(1);

    #[test]
    fn write_invalidates_earlier_reads() {
        let mut recent = RecentWrites::since(Timestamp(10));
        let untouched =
            |recent: &RecentWrites, read_at| recent.unchanged_since(COLLECTION, b"a", read_at);
        assert!(untouched(&recent, Timestamp(10)));
        recent.record(COLLECTION, b"a", Timestamp(12));
        assert!(!untouched(&recent, Timestamp(11)));
        assert!(untouched(&recent, Timestamp(12)));
    }

    #[test]
    fn consecutive_keys_rarely_collide() {
        let keys = (0..1000_u64).map(|id| [&[0x1e][..], &id.to_be_bytes()].concat());
        let slots: std::collections::BTreeSet<usize> =
            keys.map(|key| super::slot(COLLECTION, &key)).collect();
        assert!(slots.len() > 980, "{}", slots.len());
    }

    #[test]
    fn reads_before_tracking_start_are_not_trusted() {
        let mut recent = RecentWrites::since(Timestamp(10));
        assert!(!recent.unchanged_since(COLLECTION, b"a", Timestamp(9)));
        assert!(recent.unchanged_since(COLLECTION, b"a", Timestamp(11)));
        for since in [12, 5] {
            recent.restart_at(Timestamp(since));
            assert!(!recent.unchanged_since(COLLECTION, b"a", Timestamp(11)));
        }
    }
}
