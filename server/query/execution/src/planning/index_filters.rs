//! Index filters (`planCacheSetFilter`): restrict the indexes that a query shape may use.
//!
//! Filters are local to a member and are lost on restart. They survive changes to the collection's
//! indexes.

use super::{Hint, PlanShape, UsableIndexes};
use parking_lot::Mutex;
use quire_bson::{DocBuf, RawDoc, RawValue, call_checkpoint_hook, compare};
use quire_documents::{Catalog, Collection, Index};
use quire_errors::{CommandError, Result};
use quire_memory::MemoryCharge;
use quire_query::filter::Filter;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Maximum number of index filters per collection, limited because every query's shape is compared
/// with each filter.
const FILTERS_MAX: usize = 200;
/// Maximum total size of a database's index filters, which cannot be evicted from memory.
const DATABASE_BYTES_MAX: usize = 1 << 20;

/// Restricts the indexes that queries of one shape may use.
#[derive(Debug)]
pub struct IndexFilter {
    pub shape: PlanShape,
    /// The filter as reported by `planCacheListFilters`.
    pub description: DocBuf,
    /// The allowed indexes, as an array of names and key patterns.
    pub indexes: DocBuf,
    /// Counts the filter against its tenant's share, which limits the total of all databases.
    pub memory: MemoryCharge,
}

impl IndexFilter {
    /// The shape can be much larger than the query, because it repeats the path for each value of `$all`.
    fn bytes(&self) -> usize {
        self.description.as_bytes().len() + self.shape.filter.as_bytes().len()
    }
}

#[derive(Debug, Default)]
pub struct IndexFilters {
    /// Whether the collection has any index filters, so that queries can skip the lock if it has
    /// none.
    any: AtomicBool,
    filters: Mutex<Vec<IndexFilter>>,
}

impl IndexFilters {
    pub fn of(collection: &Collection) -> Arc<IndexFilters> {
        collection.local_state.value()
    }

    /// Adds a filter to a collection, replacing any for the same shape. Fails if the limit of the
    /// collection or its database would be exceeded.
    pub fn set(catalog: &Catalog, collection: &Collection, mut filter: IndexFilter) -> Result<()> {
        let length = IndexFilter::bytes;
        let sibling_bytes: usize = catalog
            .collections_of(collection.namespace.database())
            .filter(|sibling| sibling.id != collection.id)
            .map(|sibling| {
                IndexFilters::of(sibling).filters.lock().iter().map(length).sum::<usize>()
            })
            .sum();

        let own = IndexFilters::of(collection);
        let mut filters = own.filters.lock();
        let others = || filters.iter().filter(|other| other.shape != filter.shape);
        let bytes = sibling_bytes + others().map(length).sum::<usize>() + length(&filter);
        if others().count() >= FILTERS_MAX || bytes > DATABASE_BYTES_MAX {
            return Err(CommandError::bad_value(format!(
                "A collection can have at most {FILTERS_MAX} index filters, and those of a database \
                 can have a total size of {DATABASE_BYTES_MAX} bytes"
            )));
        }

        // The sort, the projection and the indexes are second copies of parts of the description.
        filter.memory.hold(2 * filter.bytes())?;
        filters.retain(|other| other.shape != filter.shape);
        filters.push(filter);
        own.any.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Removes the filter for `shape`, or all filters if it is `None`.
    pub fn clear(&self, shape: Option<&PlanShape>) {
        let mut filters = self.filters.lock();
        filters.retain(|filter| shape.is_some_and(|shape| filter.shape != *shape));
        self.any.store(!filters.is_empty(), Ordering::Relaxed);
    }

    pub fn list(&self) -> Vec<DocBuf> {
        self.filters.lock().iter().map(|filter| filter.description.clone()).collect()
    }

    /// Returns the indexes that the query may use, or `None` if no index filter matches its shape.
    pub(super) fn allowed(
        &self,
        filter: &Filter,
        sort: &[(String, i32)],
        indexes: &UsableIndexes,
    ) -> Option<UsableIndexes> {
        if !self.any.load(Ordering::Relaxed) {
            return None;
        }
        let shape = filter.shape();
        let filters = self.filters.lock();
        let found = filters.iter().find(|one| {
            one.shape.filter == shape
                && one.shape.sort == sort
                && one.shape.order == *filter.order()
        })?;
        let allowed = found.indexes.clone();

        // A long list can make this thread wait for a CPU.
        drop(filters);
        Some(indexes.restricted_to(allowed.as_raw()))
    }
}

/// Returns a `$natural` hint if the list of allowed indexes contains only `$natural` patterns.
pub(super) fn only_natural(allowed: RawDoc<'_>) -> Option<Hint> {
    let is_natural = |value: RawValue<'_>| {
        let first = value.as_document().and_then(|pattern| pattern.nth(0));
        first.is_some_and(|first| first.key() == "$natural")
    };
    let first = allowed.nth(0)?.value();
    if !allowed.iter().all(|allowed| is_natural(allowed.value())) {
        return None;
    }
    Hint::parse(first).ok().flatten()
}

impl UsableIndexes {
    /// Returns the indexes whose name or key pattern appears in `allowed`.
    pub(super) fn restricted_to(&self, allowed: RawDoc<'_>) -> UsableIndexes {
        let is_allowed = |index: &Index| {
            call_checkpoint_hook();
            allowed.iter().any(|allowed| match allowed.value() {
                RawValue::String(name) => *name == *index.spec.name,
                key => compare(key, RawValue::Document(index.spec.key())).is_eq(),
            })
        };
        let all = self.indexes.iter().zip(&self.descriptions);
        let kept = all.filter(|(index, _)| is_allowed(index));
        UsableIndexes::from_described(kept.map(|(a, b)| (a.clone(), b.clone())))
    }
}
