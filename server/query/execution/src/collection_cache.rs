//! Per-collection cache of parsed index descriptions, document rules and plan statistics.
//!
//! The cache is attached to the catalog entry ([`quire_documents::DerivedCache`]), so it
//! always matches the entry's version. It is cleared when the process nears its memory limit.

use crate::planning::{PlanCache, UsableIndexes};
use crate::rules::DocumentRules;
use parking_lot::{Mutex, RwLock};
use quire_cache::BudgetedCache;
use quire_documents::Collection;
use quire_errors::CommandError;
use quire_memory::{MemoryAccount, MemoryCharge, unattributed};
use quire_query::interruption::checkpoint;
use std::sync::{Arc, LazyLock, OnceLock, Weak};

/// A parsed definition up to this size is kept as long as its catalog entry.
const SMALL_BYTES: usize = 128 << 10;

/// Keeps the larger definitions that were parsed last alive, by address. A short validator can parse
/// into a huge value, so their total needs a limit.
static LARGE_DEFINITIONS: LazyLock<BudgetedCache<usize, Arc<dyn Send + Sync>>> =
    LazyLock::new(|| BudgetedCache::new(32 << 20));

/// The caches of all entries. The current catalog would miss the versions that only readers and open transactions hold.
static ALL_CACHES: Mutex<Vec<Weak<EvictableValues>>> = Mutex::new(Vec::new());

struct CollectionCache {
    evictable: Arc<EvictableValues>,
    has_scripts: OnceLock<bool>,
    /// See [`charge_until_freed`].
    replaced: OnceLock<MemoryCharge>,
}

#[derive(Default)]
struct EvictableValues {
    indexes: Parsed<UsableIndexes>,
    rules: Parsed<DocumentRules>,
    plans: Arc<PlanCache>,
}

impl Default for CollectionCache {
    fn default() -> CollectionCache {
        let evictable = Arc::default();
        unattributed(|| register(&evictable));
        CollectionCache { evictable, has_scripts: OnceLock::new(), replaced: OnceLock::new() }
    }
}

/// Adds to [`ALL_CACHES`], and removes freed caches from it in amortised constant time.
fn register(values: &Arc<EvictableValues>) {
    let mut all = ALL_CACHES.lock();
    if all.len() == all.capacity() {
        all.retain(|cache| cache.strong_count() > 0);
        let live = all.len();
        all.reserve(live);
    }
    all.push(Arc::downgrade(values));
}

/// A value that is parsed from a catalog entry on demand.
struct Parsed<T>(RwLock<Retention<T>>);

enum Retention<T> {
    Absent,
    Small(Arc<T>),
    /// Owned by [`LARGE_DEFINITIONS`].
    Large(Weak<T>),
}

impl<T> Default for Parsed<T> {
    fn default() -> Parsed<T> {
        Parsed(RwLock::new(Retention::Absent))
    }
}

impl<T: Send + Sync + 'static> Parsed<T> {
    fn get(&self) -> Option<Arc<T>> {
        match &*self.0.read() {
            Retention::Absent => None,
            Retention::Small(value) => Some(value.clone()),
            Retention::Large(value) => value.upgrade(),
        }
    }

    fn clear(&self) {
        *self.0.write() = Retention::Absent;
    }

    /// Errors are not cached, because the cause may be this caller's timeout. No lock is held while
    /// parsing, which can wait for a CPU.
    fn get_or_parse<E>(&self, parse: impl FnOnce() -> Result<T, E>) -> Result<Arc<T>, E> {
        if let Some(cached) = self.get() {
            return Ok(cached);
        }

        let account = MemoryAccount::current().unwrap_or_default();
        let bytes_before = account.bytes();
        let parsed = Arc::new(account.enter(parse)?);
        let bytes = account.bytes().saturating_sub(bytes_before);
        if bytes <= SMALL_BYTES {
            *self.0.write() = Retention::Small(parsed.clone());
            return Ok(parsed);
        }

        *self.0.write() = Retention::Large(Arc::downgrade(&parsed));
        if bytes <= LARGE_DEFINITIONS.budget_bytes() {
            LARGE_DEFINITIONS.insert(Arc::as_ptr(&parsed).addr(), parsed.clone(), bytes);
        }
        Ok(parsed)
    }
}

/// Frees the caches of all collections. Each is small, but there can be many thousands.
pub fn clear_collection_caches() {
    LARGE_DEFINITIONS.clear();

    let all = ALL_CACHES.lock().clone();
    for cache in all.iter().filter_map(Weak::upgrade) {
        let EvictableValues { indexes, rules, plans } = cache.as_ref();
        indexes.clear();
        rules.clear();
        plans.clear(None);
    }
}

/// Keeps a reservation until the last reader of this version of the entry has ended.
pub(crate) fn charge_until_freed(collection: &Collection, charge: MemoryCharge) {
    collection.derived.value::<CollectionCache>().replaced.get_or_init(|| charge);
}

pub(crate) fn indexes_of(collection: &Collection) -> Arc<UsableIndexes> {
    // An interruption omits partial indexes, which must not affect later queries.
    let parse = || {
        let indexes = UsableIndexes::of(collection);
        if checkpoint().is_ok() { Ok(indexes) } else { Err(indexes) }
    };
    let cache = collection.derived.value::<CollectionCache>();
    cache.evictable.indexes.get_or_parse(parse).unwrap_or_else(Arc::new)
}

/// Returns whether a view may run JavaScript. Calls `search` once for each version of the view.
pub fn view_has_scripts(view: &Collection, search: impl FnOnce() -> bool) -> bool {
    *view.derived.value::<CollectionCache>().has_scripts.get_or_init(search)
}

pub fn plans_of(collection: &Collection) -> Arc<PlanCache> {
    collection.derived.value::<CollectionCache>().evictable.plans.clone()
}

/// Returns the collection's cached rules (such as its validator) for inserted and updated
/// documents.
pub fn rules_of(collection: &Collection) -> Result<Arc<DocumentRules>, CommandError> {
    let cache = collection.derived.value::<CollectionCache>();
    cache.evictable.rules.get_or_parse(|| DocumentRules::parse(collection))
}
