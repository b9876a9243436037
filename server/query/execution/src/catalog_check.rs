//! Validates a catalog change before it is proposed.

use crate::collection_cache::charge_until_freed;
use quire_documents::{Catalog, CatalogError, Collection, Effect, IndexId};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{MemoryCharge, MemoryUser};
use quire_query::interruption::current_budget;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The definitions of one database, and of all databases, may use the memory limit divided by these.
const DATABASE_DIVISOR: usize = 32;
const TOTAL_DIVISOR: usize = 8;

/// Small databases may grow to a higher total, so that a few large ones cannot block all others.
const SMALL_DATABASE_DIVISOR: usize = 1024;
const TOTAL_WITH_RESERVE_DIVISOR: usize = 6;

/// The memory of a collection or index, apart from its options.
const ENTRY_BYTES: usize = 1 << 10;

/// Validates catalog changes. Must be called before proposing them to the log, because applying an
/// invalid change would stop every member.
pub(crate) fn check_catalog_change(catalog: &Catalog, effects: &[Effect]) -> Result<()> {
    let changed = catalog.check(effects).map_err(|error| match error {
        CatalogError::TooLarge => CommandError::new(Code::BSONObjectTooLarge, error.to_string()),
        _ => CommandError::internal(format!("invalid catalog change: {error}")),
    })?;
    check_index_ids(catalog.next_ids().index..changed.next_ids().index)?;

    let Some(budget) = current_budget() else { return Ok(()) };
    let memory_limit = budget.process.limit_bytes();
    check_growth(catalog, &changed, memory_limit)?;

    // A change can scatter definitions without enlarging them.
    let refusable = effects
        .iter()
        .filter(|effect| effect.changes_catalog() && !is_unrefusable(catalog, effect));
    let collections = refusable.filter_map(|effect| changed.collection(effect.collection()?));
    let databases: BTreeSet<_> =
        collections.map(|collection| collection.namespace.database()).collect();
    databases
        .into_iter()
        .try_for_each(|database| check_fragmentation(&changed, database, memory_limit))
}

/// Fails if assigning these ids would take the replicated indexes into the range of the `local` database.
pub(crate) fn check_index_ids(assigned: Range<IndexId>) -> Result<()> {
    if assigned.start < IndexId::FIRST_LOCAL && assigned.end >= IndexId::FIRST_LOCAL {
        return Err(CommandError::new(
            Code::CannotCreateIndex,
            format!(
                "all {} index ids have been used; move the data to a new deployment with mongodump",
                IndexId::FIRST_LOCAL.0
            ),
        ));
    }
    Ok(())
}

/// The current tenant's reservations for the large entries that a change replaces, which the readers of
/// all tenants may keep in memory.
pub(crate) struct ReplacedEntries<'c>(Vec<(&'c Collection, MemoryCharge)>);

impl<'c> ReplacedEntries<'c> {
    /// Fails if the tenant's share is full, except for drops and the end of an index build.
    pub(crate) fn reserve(catalog: &'c Catalog, effects: &[Effect]) -> Result<ReplacedEntries<'c>> {
        let mut reserved = Vec::new();
        let Some(budget) = current_budget() else { return Ok(ReplacedEntries(reserved)) };

        let changes = effects.iter().filter(|effect| effect.changes_catalog());
        let must_succeed = changes.clone().all(|effect| is_unrefusable(catalog, effect));
        let ids: BTreeSet<_> = changes
            .flat_map(|effect| [effect.collection(), effect.other_collection()])
            .flatten()
            .collect();

        for replaced in ids.into_iter().filter_map(|id| catalog.collection(id)) {
            let bytes = replaced.memory_bytes();
            if bytes <= Collection::NEGLIGIBLE_DEFINITION_BYTES {
                continue;
            }

            let mut charge = MemoryCharge::new(&budget, MemoryUser::Transactions);
            match must_succeed {
                true => charge.hold_anyway(bytes),
                false => charge.hold(bytes)?,
            }
            reserved.push((replaced.as_ref(), charge));
        }
        Ok(ReplacedEntries(reserved))
    }

    /// Attaches the reservations to their entries, once the change has been proposed.
    pub(crate) fn keep_until_freed(self) {
        for (replaced, charge) in self.0 {
            charge_until_freed(replaced, charge);
        }
    }
}

/// Returns whether a change is a drop or the end of an index build. Each needs an earlier creation, which can be refused.
fn is_unrefusable(catalog: &Catalog, effect: &Effect) -> bool {
    match effect {
        Effect::DropCollection { .. } | Effect::DropIndex { .. } | Effect::IndexReady { .. } => {
            true
        }
        _ => drops_search_index(catalog, effect),
    }
}

pub(crate) fn drops_search_index(catalog: &Catalog, effect: &Effect) -> bool {
    let Effect::SetSearchIndexes { id, indexes } = effect else { return false };
    catalog.collection(*id).is_some_and(|before| {
        indexes.as_raw().iter().count() < before.search_indexes.as_raw().iter().count()
    })
}

/// Limits the catalog, which every member must load to start. A change that does not enlarge it is
/// always allowed.
fn check_growth(before: &Catalog, after: &Catalog, memory_limit: usize) -> Result<()> {
    let mut total = 0;
    let mut total_max = memory_limit / TOTAL_WITH_RESERVE_DIVISOR;
    let database_max = memory_limit / DATABASE_DIVISOR;
    for database in after.databases() {
        let bytes = memory_of(after.collections_of(database));
        total += bytes;

        let is_small = bytes <= memory_limit / SMALL_DATABASE_DIVISOR;
        if is_small || bytes <= memory_of(before.collections_of(database)) {
            continue;
        }
        if bytes > database_max {
            return Err(too_large(&format!("database {database}"), database_max));
        }
        total_max = memory_limit / TOTAL_DIVISOR;
    }

    if total > total_max && total > memory_of(before.collections()) {
        return Err(too_large("all databases", total_max));
    }
    Ok(())
}

/// Fails if the definitions of all databases pin too much free memory, and this database has a large part in that.
fn check_fragmentation(catalog: &Catalog, database: &str, memory_limit: usize) -> Result<()> {
    if memory_of(catalog.collections_of(database)) <= memory_limit / SMALL_DATABASE_DIVISOR {
        return Ok(());
    }

    let pinned = catalog.pinned_bytes_by_database();
    let total: usize = pinned.values().sum();
    let bytes = pinned.get(database).copied().unwrap_or(0);
    if total <= memory_limit / TOTAL_DIVISOR || bytes <= memory_limit / DATABASE_DIVISOR {
        return Ok(());
    }

    Err(CommandError::new(
        Code::ExceededMemoryLimit,
        format!(
            "the definitions of the collections, views and indexes of database {database} pin \
             {bytes} bytes of fragmented memory; drop some of them, or restart the member"
        ),
    ))
}

fn memory_of<'a>(collections: impl Iterator<Item = &'a Arc<Collection>>) -> usize {
    collections
        .map(|collection| collection.memory_bytes() + ENTRY_BYTES * (1 + collection.indexes.len()))
        .sum()
}

fn too_large(scope: &str, bytes_max: usize) -> CommandError {
    CommandError::new(
        Code::ExceededMemoryLimit,
        format!(
            "the definitions of the collections, views and indexes of {scope} would exceed \
             {bytes_max} bytes; drop some of them, or raise memory.limitGB"
        ),
    )
}
