//! Virtual collections, such as `local.oplog.rs`, whose documents are generated on demand instead
//! of stored.
//!
//! They are read-only, and work with every command that can read a view.

mod data_version;
mod oplog;
mod replica_set_config;
pub mod time_series;
mod transactions;
pub mod views;

use crate::context::Context;
use quire_bson::{DocBuf, RawDoc};
use quire_documents::Namespace;
use quire_execution::{DocumentGenerator, DocumentSource, GeneratedDocuments};
use quire_oplog::oplog_view;
use std::fmt;

struct Entry {
    /// The database that contains this virtual collection; `None` if it exists in every database.
    database: Option<&'static str>,
    collection: &'static str,
    /// Opens the collection, or returns `None` if the name should be treated as an ordinary
    /// collection.
    open: fn(&Context<'_>, &Namespace) -> Option<VirtualCollection>,
}

const ALL: &[Entry] = &[
    Entry {
        database: Some(data_version::DATABASE),
        collection: data_version::NAME,
        open: data_version::open,
    },
    Entry { database: Some(oplog_view::DATABASE), collection: oplog_view::NAME, open: oplog::open },
    Entry { database: Some("local"), collection: "system.replset", open: replica_set_config::open },
    Entry { database: Some("config"), collection: "transactions", open: transactions::open },
    Entry { database: None, collection: views::NAME, open: views::open },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A virtual collection whose documents have no defined order, like those of a view.
    Set,
    /// A virtual collection that behaves like a capped collection: it is ordered and supports
    /// tailable cursors.
    Log,
}

#[derive(Clone, Copy, Debug)]
pub struct VirtualScan<'a> {
    /// The query filter, as a hint. The scan may also return non-matching documents.
    pub filter: RawDoc<'a>,
    pub backwards: bool,
}

type Begin = dyn Fn(&VirtualScan<'_>) -> Box<dyn DocumentGenerator> + Send + Sync;

pub struct VirtualCollection {
    shape: Shape,
    begin: Box<Begin>,
}

impl VirtualCollection {
    fn new<M: DocumentGenerator + 'static>(
        shape: Shape,
        begin: impl Fn(&VirtualScan<'_>) -> M + Send + Sync + 'static,
    ) -> VirtualCollection {
        VirtualCollection { shape, begin: Box::new(move |scan| Box::new(begin(scan))) }
    }

    /// Creates an unordered virtual collection from a factory of document generators.
    fn from_makers<M: DocumentGenerator + 'static>(
        maker: impl Fn() -> M + Send + Sync + 'static,
    ) -> VirtualCollection {
        VirtualCollection::new(Shape::Set, move |_| maker())
    }

    pub fn shape(&self) -> Shape {
        self.shape
    }

    pub fn source(&self, scan: &VirtualScan<'_>) -> DocumentSource {
        DocumentSource::Generated(GeneratedDocuments::by((self.begin)(scan)))
    }
}

impl fmt::Debug for VirtualCollection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Computed")
    }
}

pub(crate) fn find(context: &Context<'_>, requested: &Namespace) -> Option<VirtualCollection> {
    let named = |entry: &&Entry| {
        entry.collection == requested.collection()
            && entry.database.is_none_or(|database| database == requested.database())
    };
    let known = ALL.iter().find(named).and_then(|entry| (entry.open)(context, requested));
    known.or_else(|| time_series::open(context, requested))
}

/// Returns whether the namespace is a virtual collection.
pub fn exists(context: &Context<'_>, requested: &Namespace) -> bool {
    find(context, requested).is_some()
}

/// Returns the `listCollections` entries of the virtual collections in the current database.
pub fn listed(context: &Context<'_>, name_only: bool) -> impl Iterator<Item = DocBuf> {
    [
        data_version::listed(context, name_only),
        oplog::listed(context, name_only),
        views::listed(context, name_only),
    ]
    .into_iter()
    .flatten()
}
