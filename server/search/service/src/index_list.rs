//! The rules for creating and updating the search indexes of a collection.
//!
//! A command decodes the list with [`StoredIndex::all`], edits it, and replicates the new list.

use crate::catalog::StoredIndex;
use crate::definition::IndexType;
use quire_analysis::options::invalid;
use quire_bson::{ObjectId, RawDoc, RawValue};
use quire_documents::{Catalog, Collection, Namespace};
use quire_errors::{Code, CommandError, Result};

const INDEXES_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 255;

/// The limit for all definitions of a collection, which must fit into a listing several times.
const DEFINITIONS_BYTES_MAX: usize = 2 << 20;

// The catalog is held in memory, even for indexes that have failed.
const DATABASE_INDEXES_MAX: usize = 2500;
const DATABASE_BYTES_MAX: usize = 8 << 20;
const CATALOG_BYTES_MAX: usize = 32 << 20;

/// Each database may store this much, even if other databases have used up `CATALOG_BYTES_MAX`.
const DATABASE_BYTES_GUARANTEED: usize = 64 << 10;

/// Rejects a collection that cannot have search indexes.
pub fn check_collection(collection: &Collection) -> Result<()> {
    let namespace = &collection.namespace;
    if namespace.is_system()
        || namespace.database() == "local"
        || collection.time_series().is_some()
    {
        let message = "search indexes are not supported on time series, system collections \
                       or the local database";
        return Err(CommandError::new(Code::CommandNotSupported, message));
    }
    Ok(())
}

/// Checks the number of search indexes of one collection.
pub fn check_count(count: usize) -> Result<()> {
    if count > INDEXES_MAX {
        return Err(invalid(format!("a collection can have at most {INDEXES_MAX} search indexes")));
    }
    Ok(())
}

/// Checks the encoded size of one definition, or of the whole list.
pub fn check_size(bytes: usize) -> Result<()> {
    if bytes > DEFINITIONS_BYTES_MAX {
        return Err(invalid(format!(
            "a collection's search index definitions must not exceed {DEFINITIONS_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Checks the limits of the database and the server for a collection's new list. A list may always
/// shrink.
pub fn check_totals(catalog: &Catalog, collection: &Collection, list: RawDoc<'_>) -> Result<()> {
    if list.as_bytes().len() <= collection.search_indexes.as_bytes().len() {
        return Ok(());
    }

    let mut catalog_bytes = 0;
    let mut database_bytes = 0;
    let mut database_indexes = 0;
    for other in catalog.collections() {
        let indexes = if other.id == collection.id { list } else { other.search_indexes.as_raw() };
        catalog_bytes += indexes.as_bytes().len();
        if other.namespace.database() == collection.namespace.database() {
            database_bytes += indexes.as_bytes().len();
            database_indexes += indexes.count();
        }
    }

    if database_indexes > DATABASE_INDEXES_MAX || database_bytes > DATABASE_BYTES_MAX {
        return Err(invalid(format!(
            "a database can have at most {DATABASE_INDEXES_MAX} search indexes, whose definitions \
             must not exceed {DATABASE_BYTES_MAX} bytes"
        )));
    }
    if catalog_bytes > CATALOG_BYTES_MAX && database_bytes > DATABASE_BYTES_GUARANTEED {
        return Err(invalid(format!(
            "the search index definitions of all databases must not exceed {CATALOG_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

pub fn check_name(name: &str) -> Result<()> {
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Err(invalid(format!(
            "the name of a search index must have 1 to {NAME_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Parses the `type` of a new index.
pub fn parse_type(name: &str) -> Result<IndexType> {
    IndexType::named(name).ok_or_else(|| invalid("\"type\" must be one of [search, vectorSearch]"))
}

/// Infers the type of an index from its definition, because an update does not state it.
pub fn infer_type(definition: RawDoc<'_>) -> IndexType {
    match definition.get("fields") {
        Some(RawValue::Array(_)) => IndexType::VectorSearch,
        _ => IndexType::Search,
    }
}

/// Adds an index and returns its id. If an identical index exists, returns that one's id instead.
pub fn add<'a>(
    indexes: &mut Vec<StoredIndex<'a>>,
    new: StoredIndex<'a>,
    namespace: &Namespace,
) -> Result<ObjectId> {
    let name = new.name;
    if let Some(existing) = indexes.iter().find(|index| index.name == name) {
        if existing.kind == new.kind && existing.definition.as_bytes() == new.definition.as_bytes()
        {
            return Ok(existing.id);
        }
        let message =
            format!("An index named \"{name}\" is already defined for collection {namespace}");
        return Err(CommandError::new(Code::IndexAlreadyExists, message));
    }

    check_count(indexes.len() + 1)?;
    indexes.push(new);
    Ok(new.id)
}

/// Replaces the definition of an index. Its version increases only if the definition differs.
pub fn redefine<'a>(
    index: &mut StoredIndex<'a>,
    kind: IndexType,
    definition: RawDoc<'a>,
    now_millis: i64,
) -> Result<()> {
    if index.kind != kind {
        let message = "the type of a search index cannot be changed";
        return Err(CommandError::new(Code::from_number(197), message));
    }

    if index.definition.as_bytes() != definition.as_bytes() {
        index.definition = definition;
        index.version += 1;
        index.created_millis = now_millis;
    }
    Ok(())
}
