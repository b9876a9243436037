//! `system.views`: the definitions of a database's views.
//!
//! Views are entries of the catalogue like collections. This is where tools and people look for them who
//! know MongoDB, which keeps them in a collection of this name; it is there while there is a view.

use super::Computed;
use crate::server::Context;
use quire_bson::{DocBuf, DocBuilder, doc};
use quire_documents::{Catalog, Collection, Namespace, ReadView};
use quire_errors::Result;
use quire_execution::DocumentMaker;
use std::sync::Arc;

pub const NAME: &str = "system.views";

/// What a definition tells of a view.
const TOLD: [&str; 3] = ["viewOn", "pipeline", "collation"];

pub(super) fn open(context: &Context<'_>, asked: &Namespace) -> Option<Computed> {
    let database = asked.database().to_owned();
    of_database(&*context.catalog().ok()?, &database).next()?;
    Some(Computed::from_makers(move || Definitions { database: Some(database.clone()) }))
}

/// The views of a database.
pub fn of_database<'c>(
    catalog: &'c Catalog,
    database: &str,
) -> impl Iterator<Item = &'c Arc<Collection>> {
    catalog.collections_of(database).filter(|found| found.is_view())
}

/// The element of `listCollections`, where there is a view.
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

/// The definitions, until they were read.
struct Definitions {
    database: Option<String>,
}

impl DocumentMaker for Definitions {
    fn more(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let Some(database) = self.database.take() else { return Ok(Vec::new()) };
        Ok(of_database(view.catalog(), &database).map(|view| definition(view)).collect())
    }
}

fn definition(view: &Collection) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("_id", &view.namespace.to_string());
    for option in view.options.as_raw().iter().filter(|option| TOLD.contains(&option.key())) {
        b.append_element(option);
    }
    b.finish()
}

#[cfg(test)]
mod tests {
    use quire_bson::{Document, doc};
    use quire_rig::{Rig, first_batch};

    fn names(rig: &Rig) -> Vec<String> {
        let listed = first_batch(&rig.ok("db", doc! {"listCollections": 1, "nameOnly": true}));
        listed.iter().map(|listed| listed.get_str("name").unwrap().to_owned()).collect()
    }

    #[test]
    fn the_definitions_of_views_are_read_like_a_collection_and_dropped_with_it() {
        let rig = Rig::new();
        let all = || first_batch(&rig.ok("db", doc! {"find": "system.views"}));
        rig.ok("db", doc! {"create": "c"});
        assert_eq!((all(), names(&rig)), (vec![], vec!["c".to_owned()]));
        let pipeline = [doc! {"$match": {"a": 1}}];
        rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": pipeline.to_vec()});
        rig.ok("db", doc! {"create": "w", "viewOn": "v", "collation": {"locale": "simple"}});
        rig.ok("other", doc! {"create": "w", "viewOn": "v"});
        let definition = |name: &str, on: &str, pipeline: &[Document]| {
            doc! {"_id": format!("db.{name}"), "viewOn": on, "pipeline": pipeline.to_vec()}
        };
        assert_eq!(all(), [definition("v", "c", &pipeline), definition("w", "v", &[])]);
        assert_eq!(names(&rig), ["c", "v", "w", "system.views"]);
        let insert = doc! {"insert": "system.views", "documents": [{}]};
        assert_eq!(rig.refused("db", insert).0, 73);
        assert_eq!(rig.refused("db", doc! {"convertToCapped": "system.views", "size": 1}).0, 2);
        let dropped = rig.ok("db", doc! {"drop": "system.views"});
        assert_eq!(dropped, doc! {"nIndexesWas": 1, "ns": "db.system.views", "ok": 1.0});
        assert_eq!(names(&rig), ["c"]);
        assert_eq!(rig.ok("other", doc! {"count": "system.views"}).get_i32("n").unwrap(), 1);
    }
}
