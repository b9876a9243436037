//! Settings that all members of a set follow.
//!
//! Owns how such a setting is kept: as a document of the database `config`, which is replicated like any
//! other, so that every member knows it as soon as it is told.

use crate::server::{Context, Server, namespace};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::{Catalog, Direction, Range, id_row_key};
use quire_errors::Result;
use quire_execution::local_failure;
use quire_execution::writes::{self, DeleteStatement, Selection, UpdateStatement};
use quire_query::update::{Update, UpdateOptions};
use quire_query::{Constants, ValueOrder};
use std::ops::ControlFlow;
use std::sync::Arc;

const DATABASE: &str = "config";

/// A setting, by the collection and the `_id` of its document.
pub struct SharedSetting<'i> {
    pub collection: &'static str,
    pub id: &'i str,
}

impl SharedSetting<'_> {
    /// What `read` makes of the document, if there is one.
    pub fn look<T>(
        &self,
        server: &Server,
        read: impl FnOnce(RawDoc<'_>) -> T,
    ) -> Result<Option<T>> {
        let documents = &server.group.documents;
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

    /// Puts a document in the place of the one before; it is given without its `_id`.
    pub async fn store(&self, context: &Context<'_>, setting: RawDoc<'_>) -> Result<()> {
        let namespace = namespace(DATABASE, self.collection)?;
        let constants = context.constants(None, ValueOrder::BYTES)?;
        let statement = UpdateStatement {
            selection: self.selection(&constants)?,
            update: Update::parse(
                RawValue::Document(setting),
                &constants,
                UpdateOptions::default(),
            )?,
            multi: false,
            upsert: true,
        };
        let writer = context.internal_writer(&namespace, &constants, false);
        writes::update(&writer, &statement).await.map(drop)
    }

    /// Removes the document, if there is one.
    pub async fn remove(&self, context: &Context<'_>) -> Result<()> {
        let namespace = namespace(DATABASE, self.collection)?;
        let constants = context.constants(None, ValueOrder::BYTES)?;
        let statement = DeleteStatement { selection: self.selection(&constants)?, multi: false };
        let writer = context.internal_writer(&namespace, &constants, false);
        writes::delete(&writer, &statement).await.map(drop)
    }

    fn selection(&self, constants: &Arc<Constants>) -> Result<Selection> {
        let mut filter = DocBuilder::new();
        filter.append_str("_id", self.id);
        let filter: DocBuf = filter.finish();
        Selection::parse(filter.as_raw(), None, None, constants)
    }
}

/// Whether there may be settings in a collection; it is cheap to ask.
pub fn is_any_set(server: &Server, collection: &str) -> bool {
    let documents = &server.group.documents;
    documents.look_in_catalog(|catalog| catalog.find_by_name(DATABASE, collection).is_some())
}

/// Shows every setting of a collection, which has to be one of few.
pub fn for_each_setting(
    server: &Server,
    collection: &str,
    mut show: impl FnMut(RawDoc<'_>),
) -> Result<()> {
    let view = server.group.documents.view();
    let Some(collection) = view.catalog().find_by_name(DATABASE, collection) else {
        return Ok(());
    };
    let scanned = view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut |_, row| {
        show(row.doc);
        ControlFlow::Continue(())
    });
    scanned.map_err(local_failure)
}
