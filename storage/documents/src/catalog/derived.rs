//! A cache attached to a collection's catalog entry.
//!
//! The storage crate keeps filters as documents and cannot parse them. Higher crates cache the
//! parsed form here instead of reparsing it for every query and write. Lookup is lock-free, and the
//! value is freed with the last catalog version that holds the entry.

use std::any::Any;
use std::sync::{Arc, OnceLock};

/// Holds one cached value of any type. Not part of the replicated state.
#[derive(Clone, Debug, Default)]
pub struct DerivedCache {
    value: OnceLock<Arc<dyn Any + Send + Sync>>,
}

impl DerivedCache {
    /// Returns the cached value, initially `T::default()`. If the cache already holds another type,
    /// returns an uncached default.
    pub fn value<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let cached = self.value.get_or_init(|| Arc::new(T::default()));
        Arc::clone(cached).downcast().unwrap_or_default()
    }
}

impl PartialEq for DerivedCache {
    fn eq(&self, _: &DerivedCache) -> bool {
        true
    }
}

impl Eq for DerivedCache {}
