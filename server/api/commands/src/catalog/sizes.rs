//! Storage statistics for `collStats`, `dbStats`, `dataSize` and `$collStats`.
//!
//! Document counts and sizes are exact. Storage sizes are the engine's estimate of the compressed
//! bytes.

use quire_bson::{DocBuilder, FieldReader};
use quire_documents::{Collection, IndexState, ReadView};
use quire_errors::{CommandError, Result};
use quire_execution::local_failure;
use quire_oplog::oplog_view;
use quire_query::interruption::checkpoint;
use quire_server_state::Server;

#[derive(Clone, Debug, Default)]
pub struct Sizes {
    pub documents: u64,
    pub bytes: u64,
    pub stored: u64,
    pub free: u64,
    pub free_in_indexes: u64,
    pub indexes: Vec<(String, u64)>,
    pub building: Vec<String>,
}

impl Sizes {
    pub fn of(server: &Server, view: &ReadView, collection: &Collection) -> Result<Sizes> {
        checkpoint()?;
        let counts = view.counts(collection.id).map_err(local_failure)?;
        let documents = &server.groups().of(collection.namespace.database()).documents;
        let mut stored = documents.stored_bytes(view, collection, counts);
        let shown = collection.visible_indexes();
        // Internal indexes come first in the list. Count them as collection storage.
        let first_shown = stored.indexes.len().saturating_sub(shown.len());
        let hidden: u64 = stored.indexes.drain(..first_shown).sum();
        let names = shown.iter().map(|index| index.spec.name.clone());
        let building = shown.iter().filter(|index| index.state == IndexState::Building);
        Ok(Sizes {
            documents: counts.documents,
            bytes: counts.bytes,
            stored: stored.rows.saturating_add(hidden),
            free: stored.free_rows,
            free_in_indexes: stored.free_entries,
            indexes: names.zip(stored.indexes).collect(),
            building: building.map(|index| index.spec.name.clone()).collect(),
        })
    }

    pub fn index_bytes(&self) -> u64 {
        self.indexes.iter().fold(0, |sum, (_, bytes)| sum.saturating_add(*bytes))
    }

    pub fn average(&self) -> Option<u64> {
        self.bytes.checked_div(self.documents)
    }
}

/// Parses `scale`, the divisor for reported sizes.
pub fn scale(arguments: &mut FieldReader<'_>) -> Result<u64> {
    let Some(scale) = arguments.optional_i64("scale")? else { return Ok(1) };
    u64::try_from(scale).ok().filter(|scale| *scale >= 1).ok_or_else(|| {
        CommandError::bad_value(format!(
            "BSON field 'scale' value must be >= 1, actual value '{scale}'"
        ))
    })
}

/// Appends a count as an int32 if it fits, as MongoDB does.
pub fn append_count(b: &mut DocBuilder, name: &str, count: u64) {
    let count = i64::try_from(count).unwrap_or(i64::MAX);
    super::create::append_integer(b, name, count);
}

/// Appends the `collStats` fields for the oplog. `count` is the number of log entries.
pub fn append_oplog(b: &mut DocBuilder, stats: &oplog_view::OplogStats, scale: u64) {
    let scaled = |bytes: u64| bytes / scale.max(1);
    append_count(b, "size", scaled(stats.bytes));
    append_count(b, "count", stats.entries);
    if let Some(average) = stats.bytes.checked_div(stats.entries) {
        append_count(b, "avgObjSize", average);
    }
    append_count(b, "numOrphanDocs", 0);
    append_count(b, "storageSize", scaled(stats.bytes));
    b.append_bool("capped", true);
    append_count(b, "maxSize", scaled(stats.bytes_max));
    append_count(b, "nindexes", 0);
    b.append_array("indexBuilds", |_| {});
    append_count(b, "totalIndexSize", 0);
    append_count(b, "totalSize", scaled(stats.bytes));
    b.append_with("indexSizes", |_| {});
    append_count(b, "scaleFactor", scale);
}

/// Appends the `collStats` fields that follow `ns`. `$collStats` reports them as `storageStats`.
pub fn append(b: &mut DocBuilder, collection: Option<&Collection>, sizes: &Sizes, scale: u64) {
    let scaled = |bytes: u64| bytes / scale.max(1);
    append_count(b, "size", scaled(sizes.bytes));
    append_count(b, "count", sizes.documents);
    if let Some(average) = sizes.average() {
        append_count(b, "avgObjSize", average);
    }
    append_count(b, "numOrphanDocs", 0);
    append_count(b, "storageSize", scaled(sizes.stored));
    if collection.is_some() {
        append_count(b, "freeStorageSize", scaled(sizes.free));
    }
    let capped = collection.and_then(Collection::capped);
    b.append_bool("capped", capped.is_some());
    if let Some(capped) = capped {
        if let Some(max) = capped.documents_max {
            append_count(b, "max", u64::try_from(max).unwrap_or(0));
        }
        append_count(b, "maxSize", scaled(u64::try_from(capped.bytes_max).unwrap_or(0)));
    }
    append_count(b, "nindexes", sizes.indexes.len() as u64);
    b.append_array("indexBuilds", |builds| {
        for name in &sizes.building {
            builds.push(quire_bson::RawValue::String(name));
        }
    });
    append_count(b, "totalIndexSize", scaled(sizes.index_bytes()));
    append_count(b, "totalSize", scaled(sizes.stored.saturating_add(sizes.index_bytes())));
    b.append_with("indexSizes", |b| {
        for (name, bytes) in &sizes.indexes {
            append_count(b, name, scaled(*bytes));
        }
    });
    append_count(b, "scaleFactor", scale);
}
