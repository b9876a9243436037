//! Index usage counters, for `$indexStats`.
//!
//! Each member counts in memory, from startup or index creation. The counters are not replicated
//! and are ignored when comparing catalogs.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// The usage counter of one index, shared by all catalog versions.
#[derive(Clone, Debug, Default)]
pub struct IndexUses {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    count: AtomicU64,
    /// The index's creation time in seconds since the Unix epoch, or zero if it predates startup.
    created_at: OnceLock<u32>,
}

impl IndexUses {
    pub(crate) fn for_loaded_index() -> IndexUses {
        let uses = IndexUses::default();
        uses.record_creation(0);
        uses
    }

    /// Records the creation time. Only the first call has an effect.
    pub(crate) fn record_creation(&self, seconds: u32) {
        let _ = self.shared.created_at.set(seconds);
    }

    /// Counts one operation that uses the index, regardless of how many lookups it does.
    pub fn add(&self) {
        self.shared.count.fetch_add(1, Ordering::Relaxed);
    }

    pub fn count(&self) -> u64 {
        self.shared.count.load(Ordering::Relaxed)
    }

    /// Returns when counting began, in seconds, or `None` if it began at server startup.
    pub fn since_seconds(&self) -> Option<u32> {
        self.shared.created_at.get().copied().filter(|seconds| *seconds > 0)
    }
}

impl PartialEq for IndexUses {
    fn eq(&self, _: &IndexUses) -> bool {
        true
    }
}

impl Eq for IndexUses {}
