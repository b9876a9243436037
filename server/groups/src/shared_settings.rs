//! Settings that all members of a set follow.
//!
//! Owns how such a setting is kept: as a document of the database `config`, which is replicated like any
//! other, so that every member knows it as soon as it is told.

use crate::GroupRouter;
use quire_bson::{RawDoc, RawValue};
use quire_documents::{Catalog, Direction, Range, id_row_key};
use quire_errors::Result;
use quire_execution::local_failure;
use std::ops::ControlFlow;

pub const DATABASE: &str = "config";

/// A setting, by the collection and the `_id` of its document.
pub struct SharedSetting<'i> {
    pub collection: &'static str,
    pub id: &'i str,
}

impl SharedSetting<'_> {
    /// What `read` makes of the document, if there is one.
    pub fn look<T>(
        &self,
        groups: &GroupRouter,
        read: impl FnOnce(RawDoc<'_>) -> T,
    ) -> Result<Option<T>> {
        let documents = &groups.metadata().documents;
        let find = |catalog: &Catalog| Some(catalog.find_by_name(DATABASE, self.collection)?.id);
        // Hardly any is ever set, and every request asks.
        let Some(collection) = documents.look_in_catalog(find) else { return Ok(None) };
        let (mut read, mut found) = (Some(read), None);
        let key = id_row_key(RawValue::String(self.id));
        documents
            .live()
            .get_row(collection, &key, &mut |row| {
                found = read.take().map(|read| read(row.doc));
            })
            .map_err(local_failure)?;
        Ok(found)
    }
}

/// Whether there may be settings in a collection; it is cheap to ask.
pub fn is_any_set(groups: &GroupRouter, collection: &str) -> bool {
    let documents = &groups.metadata().documents;
    documents.look_in_catalog(|catalog| catalog.find_by_name(DATABASE, collection).is_some())
}

/// Shows every setting of a collection, which has to be one of few.
pub fn for_each_setting(
    groups: &GroupRouter,
    collection: &str,
    mut show: impl FnMut(RawDoc<'_>),
) -> Result<()> {
    let view = groups.metadata().documents.view();
    let Some(collection) = view.catalog().find_by_name(DATABASE, collection) else {
        return Ok(());
    };
    let scanned = view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut |_, row| {
        show(row.doc);
        ControlFlow::Continue(())
    });
    scanned.map_err(local_failure)
}
