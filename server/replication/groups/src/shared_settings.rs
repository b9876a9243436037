//! Cluster-wide settings, stored as replicated documents in the `config` database.

use crate::GroupRouter;
use quire_bson::{RawDoc, RawValue};
use quire_documents::{Catalog, Range};
use quire_errors::Result;
use quire_execution::local_failure;
use std::ops::ControlFlow;

pub const DATABASE: &str = "config";

/// The collection that stores the state of a migration. Its name is also the prefix of the
/// migration's other collections.
pub const MIGRATION: &str = "system.migration";

/// A cluster-wide setting, identified by the collection and `_id` of its document.
pub struct SharedSetting<'i> {
    pub collection: &'static str,
    pub id: &'i str,
}

impl SharedSetting<'_> {
    /// Passes the setting's document to `read`. Returns `None` if it is not set.
    pub fn read_with<T>(
        &self,
        groups: &GroupRouter,
        read: impl FnOnce(RawDoc<'_>) -> T,
    ) -> Result<Option<T>> {
        let documents = &groups.metadata().documents;
        let find = |catalog: &Catalog| catalog.find_by_name(DATABASE, self.collection).cloned();
        // Fast path: this runs for every request, and the collection rarely exists.
        let Some(collection) = documents.with_catalog(find) else { return Ok(None) };
        let (mut read, mut found) = (Some(read), None);
        let key = collection.id_key(RawValue::String(self.id));
        documents
            .live()
            .get_by_id(&collection, &key, &mut |row| {
                found = read.take().map(|read| read(row.doc));
            })
            .map_err(local_failure)?;
        Ok(found)
    }
}

/// Cheaply checks whether a settings collection exists.
pub fn is_any_set(groups: &GroupRouter, collection: &str) -> bool {
    let documents = &groups.metadata().documents;
    documents.with_catalog(|catalog| catalog.find_by_name(DATABASE, collection).is_some())
}

/// Visits every setting in a collection. The scan does not yield, so the collection must be small.
pub fn for_each_setting(
    groups: &GroupRouter,
    collection: &str,
    mut visit: impl FnMut(RawDoc<'_>),
) -> Result<()> {
    let view = groups.metadata().documents.view();
    let Some(collection) = view.catalog().find_by_name(DATABASE, collection) else {
        return Ok(());
    };
    let scanned = view.scan_by_id(collection, &Range::ALL, &mut |_, row| {
        visit(row.doc);
        ControlFlow::Continue(())
    });
    scanned.map_err(local_failure)
}
