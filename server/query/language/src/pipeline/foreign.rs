//! The interface through which stages such as `$lookup` query foreign collections.
//!
//! The pipeline's driver implements it: it resolves namespaces, views and indexes, and keeps open
//! queries across time slices. A stage holds only a cursor id.

use super::flow::{Output, Stopped};
use super::parsed::Pipeline;
use crate::Constants;
use quire_bson::DocBuf;
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// The source of a foreign query's documents.
pub enum ForeignSource<'a> {
    /// A collection or view of the same database.
    Collection(&'a str),
    /// The pipeline starts with its own source stage, such as `$documents`.
    Pipeline,
    /// An array of documents that the stage holds in memory.
    Documents(Arc<DocBuf>),
}

pub struct ForeignQuery<'a> {
    pub source: ForeignSource<'a>,
    pub pipeline: Pipeline,
    pub constants: &'a Arc<Constants>,
}

/// A handle to an open query on a foreign collection.
#[derive(Debug)]
pub struct ForeignCursor {
    pub id: usize,
    /// True if the query uses a collection scan because no index applies.
    pub is_collection_scan: bool,
    /// True if the cursor returns unmodified documents in `_id` order.
    pub is_in_id_order: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct ForeignSize {
    pub documents: u64,
    pub bytes: u64,
}

/// How a foreign query finds its documents.
#[derive(Clone, Debug, Default)]
pub struct ForeignPlan {
    /// The key fields of each index that the query scans.
    pub indexes: Vec<Vec<String>>,
    /// True if the query has a blocking sort.
    pub sorts: bool,
}

/// Runs queries on other collections for the stages of a pipeline.
pub trait ForeignCollections {
    fn open(&mut self, query: ForeignQuery<'_>) -> Result<ForeignCursor>;

    fn size(&mut self, cursor: &ForeignCursor) -> Result<Option<ForeignSize>>;

    /// Plans a query without running it.
    fn describe(&mut self, _query: ForeignQuery<'_>) -> Result<ForeignPlan> {
        Ok(ForeignPlan::default())
    }

    /// Pushes the next documents into `output`. An exhausted cursor is closed automatically.
    fn read(&mut self, cursor: &ForeignCursor, output: &mut dyn Output) -> Result<Stopped>;

    fn close(&mut self, cursor: ForeignCursor);
}

/// A stub that rejects foreign queries, for single-document pipelines such as those in updates.
pub struct NoCollections;

impl ForeignCollections for NoCollections {
    fn open(&mut self, _: ForeignQuery<'_>) -> Result<ForeignCursor> {
        Err(CommandError::internal("this pipeline may not read other collections"))
    }

    fn size(&mut self, _: &ForeignCursor) -> Result<Option<ForeignSize>> {
        Ok(None)
    }

    fn read(&mut self, _: &ForeignCursor, _: &mut dyn Output) -> Result<Stopped> {
        Ok(Stopped::End)
    }

    fn close(&mut self, _: ForeignCursor) {}
}
