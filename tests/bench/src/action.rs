//! The operations that benchmark workloads consist of.

use crate::dataset::Dataset;
use crate::geo_points::QueryCircle;
use quire_bson::DocBuf;
use std::sync::LazyLock;

/// Number of documents that share one value of the indexed field.
pub(crate) const GROUP_DOCUMENTS: u64 = 100;

pub(crate) const BATCH_DOCUMENTS: u16 = 1000;

#[derive(Clone, Copy)]
pub(crate) enum BenchAction {
    Find(i64),
    Range {
        from: i64,
        count: u16,
    },
    Group(i64),
    /// A full-text search for either of two terms, which are derived from the seed.
    TextSearch(u64),
    /// A geospatial query for all documents within a circle.
    SearchCircle(QueryCircle, GeoSurface),
    InsertOrder,
    Insert {
        ids: Ids,
        count: u16,
    },
    /// Increments the field `n` of a document.
    Increment(i64),
    SetText {
        id: i64,
        field: u8,
    },
    /// One step of a transaction. The remaining steps follow immediately, in order.
    Transaction(TransactionStep),
    Analysis(&'static Analysis),
}

/// The geometry of a geospatial query: `2d` or `2dsphere`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GeoSurface {
    Plane,
    Sphere,
}

#[derive(Clone, Copy)]
pub(crate) enum TransactionStep {
    First(i64),
    Second(i64),
    Commit,
}

impl BenchAction {
    pub(crate) fn continues_transaction(self) -> bool {
        let is_of_transaction = matches!(self, BenchAction::Transaction(_));
        is_of_transaction && !matches!(self, BenchAction::Transaction(TransactionStep::Commit))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ids {
    /// ObjectId `_id`s, generated as drivers do. The collection starts empty.
    Objects,
    /// Integer `_id`s that continue after those of the preloaded documents.
    Numbers,
}

pub(crate) struct Analysis {
    pub(crate) dataset: Dataset,
    pub(crate) command: &'static str,
    /// The BSON fields that follow the command name.
    pub(crate) fields: LazyLock<DocBuf>,
    /// The minimum number of documents in a correct result.
    pub(crate) documents_min: usize,
}

pub(crate) trait Actions: Send {
    fn next(&mut self) -> BenchAction;
}

impl<F: FnMut() -> BenchAction + Send> Actions for F {
    fn next(&mut self) -> BenchAction {
        self()
    }
}
