//! Plans the reads of other collections by `$lookup`, `$graphLookup` and `$unionWith`.
//!
//! Names resolve as for any other read: to a collection, a view, a virtual collection, or nothing.

#[cfg(test)]
mod tests;

use super::aggregate::{prepare_source, prepare_source_on};
use super::preparation::{PreparedQuery, prepare_resolved};
use quire_bson::DocBuf;
use quire_documents::{Catalog, Namespace, ReadView};
use quire_errors::Result;
use quire_execution::{
    COLLECTION_SCAN, DocumentGenerator, DocumentSource, ForeignPlanner, GeneratedDocuments, Query,
};
use quire_query::Constants;
use quire_query::pipeline::{ForeignPlan, ForeignQuery, ForeignSource, Pipeline};
use quire_request::namespaces::namespace;
use quire_server_state::{Context, views};
use std::sync::Arc;

/// The number of documents that are copied from an array at a time.
const BATCH_DOCUMENTS: usize = 8;

/// Plans a request's sub-queries on foreign collections.
pub struct RequestForeignPlanner<'a>(pub &'a Context<'a>);

impl ForeignPlanner for RequestForeignPlanner<'_> {
    fn plan(&self, view: &ReadView, query: ForeignQuery<'_>) -> Result<(Query, bool)> {
        let prepared = self.prepare(view, query)?;
        Ok((prepared.query, prepared.summary == COLLECTION_SCAN))
    }

    fn describe(&self, view: &ReadView, query: ForeignQuery<'_>) -> Result<ForeignPlan> {
        let prepared = self.prepare(view, query)?;
        Ok(ForeignPlan { indexes: prepared.plan.index_fields(), sorts: prepared.query.sorts() })
    }
}

impl RequestForeignPlanner<'_> {
    fn prepare(&self, view: &ReadView, query: ForeignQuery<'_>) -> Result<PreparedQuery> {
        let ForeignQuery { source, pipeline, constants } = query;
        let context = self.0;
        match source {
            ForeignSource::Documents(array) => {
                let documents = Box::new(ArrayDocuments { array, bytes_left: usize::MAX });
                let source = DocumentSource::Generated(GeneratedDocuments::by(documents));
                let query = Query::new(source, pipeline.start(), None);
                Ok(PreparedQuery { query, ..PreparedQuery::of(Vec::new(), Pipeline::default()) })
            }
            ForeignSource::Pipeline => {
                prepare_source(context, None, pipeline.bind_parameters()?, constants)
            }
            ForeignSource::Collection(name) => {
                let name = namespace(context.database(), name)?;
                prepare_named(context, view.catalog(), name, pipeline.bind_parameters()?, constants)
            }
        }
    }
}

/// Reads the documents of an array that a stage holds, copying only those that the query reaches.
struct ArrayDocuments {
    array: Arc<DocBuf>,
    bytes_left: usize,
}

impl DocumentGenerator for ArrayDocuments {
    fn next_batch(&mut self, _: &ReadView) -> Result<Vec<DocBuf>> {
        let mut items = self.array.as_raw().iter().resumed_at(self.bytes_left);
        let batch = items.by_ref().take(BATCH_DOCUMENTS);
        let batch = batch.filter_map(|item| item.value().as_document()).map(DocBuf::from).collect();
        self.bytes_left = items.bytes_left();
        Ok(batch)
    }
}

fn prepare_named(
    context: &Context<'_>,
    catalog: &Catalog,
    name: Namespace,
    pipeline: Pipeline,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    if pipeline.source().is_some_and(|it| !it.is_search()) {
        return prepare_source_on(context, catalog, name, pipeline, constants);
    }
    let resolved = views::resolve_foreign(context, catalog, name, constants)?;
    if !resolved.is_view {
        return prepare_resolved(context, &resolved, pipeline, None, constants);
    }
    if let Some(source) = pipeline.search_source() {
        return Err(super::aggregate::search::not_first(source.name()));
    }
    // A query on a view must use the view's collation.
    resolved.order(Some(constants.order.clone()))?;
    let (pipeline, constants) = resolved.prepend_to(pipeline, constants)?;
    prepare_resolved(context, &resolved, pipeline, None, &constants)
}
