//! A debug assertion that a piece of code cannot wait for object storage.
//!
//! The check does not depend on what is cached, or on whether the store has a bucket. Every test that
//! reaches a forbidden read therefore fails, even with the in-memory engine.

use crate::Space;
use crate::cold_reads::is_cache_only;
use std::cell::Cell;

thread_local! {
    /// The only key spaces that this thread may wait for, or `None` if it is unrestricted.
    static RESIDENT_SPACES: Cell<Option<&'static [Space]>> = const { Cell::new(None) };
}

/// Restores the enclosing restriction when dropped.
struct OuterRestriction(Option<&'static [Space]>);

impl Drop for OuterRestriction {
    fn drop(&mut self) {
        RESIDENT_SPACES.set(self.0);
    }
}

/// Runs `work`, and asserts that each of its reads is either in a `resident` key space, which stays
/// on the local disk, or inside [`crate::cache_only`].
pub fn forbid_remote_reads<T>(resident: &'static [Space], work: impl FnOnce() -> T) -> T {
    let _outer = OuterRestriction(RESIDENT_SPACES.replace(Some(resident)));
    work()
}

/// Exempts `read` from [`forbid_remote_reads`]. The caller must explain why the data cannot have
/// been evicted.
pub fn allow_remote_reads<T>(read: impl FnOnce() -> T) -> T {
    let _outer = OuterRestriction(RESIDENT_SPACES.take());
    read()
}

/// Called by an engine before each read.
pub(crate) fn assert_readable(space: Space) {
    debug_assert!(
        RESIDENT_SPACES.get().is_none_or(|resident| resident.contains(&space)) || is_cache_only(),
        "forbidden read of key space {}: it could wait for object storage",
        space.0
    );
}
