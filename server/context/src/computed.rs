//! Collections that are stored nowhere: what this member knows, shown as documents.
//!
//! Owns the table of their names. They are read through every command that reads a view, and written
//! by none; their documents are made while they are asked for.

pub mod buckets;
mod data_version;
mod oplog;
mod set_configuration;
mod transactions;
pub mod views;

use crate::context::Context;
use quire_bson::{DocBuf, RawDoc};
use quire_documents::Namespace;
use quire_execution::{ComputedDocuments, DocumentMaker, DocumentSource};
use quire_oplog::oplog_view;
use std::fmt;

/// What stands under a name.
struct Entry {
    /// `None` for a collection of each database.
    database: Option<&'static str>,
    collection: &'static str,
    /// `None` where there is no such thing, and the name is one like any other.
    open: fn(&Context<'_>, &Namespace) -> Option<Computed>,
}

const ALL: &[Entry] = &[
    Entry {
        database: Some(data_version::DATABASE),
        collection: data_version::NAME,
        open: data_version::open,
    },
    Entry { database: Some(oplog_view::DATABASE), collection: oplog_view::NAME, open: oplog::open },
    Entry { database: Some("local"), collection: "system.replset", open: set_configuration::open },
    Entry { database: Some("config"), collection: "transactions", open: transactions::open },
    Entry { database: None, collection: views::NAME, open: views::open },
];

/// What a collection looks like to those who read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Documents in no order of their own, as those of a view.
    Set,
    /// A capped collection: its documents stand in an order, and readers may wait for more.
    Log,
}

/// How a query walks over documents.
#[derive(Clone, Copy, Debug)]
pub struct ComputedWalk<'a> {
    /// What is asked for. Documents that do not match may come all the same.
    pub filter: RawDoc<'a>,
    /// Against the order that a log has.
    pub backwards: bool,
}

type Begin = dyn Fn(&ComputedWalk<'_>) -> Box<dyn DocumentMaker> + Send + Sync;

/// A collection that is computed; it can be read as often as one likes.
pub struct Computed {
    shape: Shape,
    begin: Box<Begin>,
}

impl Computed {
    fn new<M: DocumentMaker + 'static>(
        shape: Shape,
        begin: impl Fn(&ComputedWalk<'_>) -> M + Send + Sync + 'static,
    ) -> Computed {
        Computed { shape, begin: Box::new(move |walk| Box::new(begin(walk))) }
    }

    /// A collection whose documents come from makers that all begin anew.
    fn from_makers<M: DocumentMaker + 'static>(
        maker: impl Fn() -> M + Send + Sync + 'static,
    ) -> Computed {
        Computed::new(Shape::Set, move |_| maker())
    }

    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// Its documents, for one query.
    pub fn source(&self, walk: &ComputedWalk<'_>) -> DocumentSource {
        DocumentSource::Made(ComputedDocuments::by((self.begin)(walk)))
    }
}

impl fmt::Debug for Computed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Computed")
    }
}

/// What is computed under this name, if anything is.
pub(crate) fn find(context: &Context<'_>, asked: &Namespace) -> Option<Computed> {
    let named = |entry: &&Entry| {
        entry.collection == asked.collection()
            && entry.database.is_none_or(|database| database == asked.database())
    };
    let known = ALL.iter().find(named).and_then(|entry| (entry.open)(context, asked));
    known.or_else(|| buckets::open(context, asked))
}

/// Whether a name is that of a virtual collection.
pub fn exists(context: &Context<'_>, asked: &Namespace) -> bool {
    find(context, asked).is_some()
}

/// The elements of `listCollections` for what a client expects to find there though it is stored nowhere.
pub fn listed(context: &Context<'_>, name_only: bool) -> impl Iterator<Item = DocBuf> {
    [
        data_version::listed(context, name_only),
        oplog::listed(context, name_only),
        views::listed(context, name_only),
    ]
    .into_iter()
    .flatten()
}
