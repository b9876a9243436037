//! Per-collection cache of parsed index descriptions, document rules and plan statistics.
//!
//! The cache is attached to the catalog entry ([`quire_documents::DerivedCache`]), so it needs no lock
//! and always matches the entry's version.

use crate::planning::{PlanCache, UsableIndexes};
use crate::rules::DocumentRules;
use quire_documents::Collection;
use quire_errors::Result;
use std::sync::{Arc, OnceLock};

#[derive(Default)]
struct CollectionCache {
    indexes: OnceLock<Arc<UsableIndexes>>,
    rules: OnceLock<Arc<DocumentRules>>,
    plans: Arc<PlanCache>,
}

pub(crate) fn indexes_of(collection: &Collection) -> Arc<UsableIndexes> {
    let cache = collection.derived.value::<CollectionCache>();
    cache.indexes.get_or_init(|| Arc::new(UsableIndexes::of(collection))).clone()
}

pub fn plans_of(collection: &Collection) -> Arc<PlanCache> {
    collection.derived.value::<CollectionCache>().plans.clone()
}

/// Returns the collection's cached rules (such as its validator) for inserted and updated
/// documents.
pub fn rules_of(collection: &Collection) -> Result<Arc<DocumentRules>> {
    let cache = collection.derived.value::<CollectionCache>();
    if let Some(rules) = cache.rules.get() {
        return Ok(rules.clone());
    }
    // Do not cache errors: the failure may be this caller's timeout.
    let rules = Arc::new(DocumentRules::parse(collection)?);
    Ok(cache.rules.get_or_init(|| rules).clone())
}
