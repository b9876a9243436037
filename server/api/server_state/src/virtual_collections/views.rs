//! The `system.views` virtual collection: the definitions of a database's views.
//!
//! Views are stored in the catalog, but MongoDB tools expect this collection. It exists while the
//! database has a view.

use super::VirtualCollection;
use crate::context::Context;
use quire_bson::{DocBuf, DocBuilder, doc};
use quire_documents::{Catalog, Collection, Namespace, ReadView};
use quire_errors::Result;
use quire_execution::DocumentGenerator;
use quire_query::interruption::checkpoint;
use std::sync::Arc;

pub const NAME: &str = "system.views";

const DEFINITION_FIELDS: [&str; 3] = ["viewOn", "pipeline", "collation"];

pub(super) fn open(context: &Context<'_>, requested: &Namespace) -> Option<VirtualCollection> {
    let database = requested.database().to_owned();
    of_database(&*context.catalog().ok()?, &database).next()?;
    Some(VirtualCollection::from_makers(move || Definitions { database: Some(database.clone()) }))
}

pub fn of_database<'c>(
    catalog: &'c Catalog,
    database: &str,
) -> impl Iterator<Item = &'c Arc<Collection>> {
    catalog.collections_of(database).filter(|found| found.is_view())
}

/// Returns the `listCollections` entry for `system.views`, if the database has a view.
pub(super) fn listed(context: &Context<'_>, name_only: bool) -> Option<DocBuf> {
    let catalog = context.group().documents.catalog();
    let database = context.database();
    if catalog.find_by_name(database, NAME).is_some() {
        return None;
    }
    of_database(&catalog, database).next()?;
    let mut listed = doc! { "name": NAME, "type": "collection" };
    if !name_only {
        listed.extend(doc! { "options": {}, "info": { "readOnly": true } });
    }
    Some(DocBuf::from(&listed))
}

struct Definitions {
    database: Option<String>,
}

impl DocumentGenerator for Definitions {
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let Some(database) = self.database.take() else { return Ok(Vec::new()) };
        of_database(view.catalog(), &database)
            .map(|view| checkpoint().map(|()| definition(view)))
            .collect()
    }
}

fn definition(view: &Collection) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("_id", &view.namespace.to_string());
    for option in
        view.options.as_raw().iter().filter(|option| DEFINITION_FIELDS.contains(&option.key()))
    {
        b.append_element(option);
    }
    b.finish()
}
