//! Plans the reads of other collections by `$lookup`, `$graphLookup` and `$unionWith`.
//!
//! Names resolve as for any other read: to a collection, a view, a virtual collection, or nothing.

#[cfg(test)]
mod tests;

use super::aggregate::{prepare_source, prepare_source_on};
use super::preparation::{PreparedQuery, prepare_resolved};
use quire_context::{Context, views};
use quire_documents::{Catalog, Namespace, ReadView};
use quire_errors::Result;
use quire_execution::{COLLECTION_SCAN, ForeignPlanner, Query};
use quire_query::Constants;
use quire_query::pipeline::{ForeignQuery, ForeignSource, Pipeline};
use quire_request::namespaces::namespace;
use std::sync::Arc;

/// Plans a request's sub-queries on foreign collections.
pub struct RequestForeignPlanner<'a>(pub &'a Context<'a>);

impl ForeignPlanner for RequestForeignPlanner<'_> {
    fn plan(&self, view: &ReadView, query: ForeignQuery<'_>) -> Result<(Query, bool)> {
        let ForeignQuery { source, pipeline, constants } = query;
        let (context, pipeline) = (self.0, pipeline.resolve_near_point()?);
        let prepared = match source {
            ForeignSource::Documents(documents) => PreparedQuery::of(documents, pipeline),
            ForeignSource::Pipeline => prepare_source(context, None, pipeline, constants)?,
            ForeignSource::Collection(name) => {
                let name = namespace(context.database(), name)?;
                prepare_named(context, view.catalog(), name, pipeline, constants)?
            }
        };
        Ok((prepared.query, prepared.summary == COLLECTION_SCAN))
    }
}

fn prepare_named(
    context: &Context<'_>,
    catalog: &Catalog,
    name: Namespace,
    pipeline: Pipeline,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    if pipeline.source().is_some() {
        return prepare_source_on(context, catalog, name, pipeline, constants);
    }
    let resolved = views::resolve_foreign(context, catalog, name, constants)?;
    if !resolved.is_view {
        return prepare_resolved(context, &resolved, pipeline, None, constants);
    }
    // A query on a view must use the view's collation.
    resolved.order(Some(constants.order.clone()))?;
    let (pipeline, constants) = resolved.prepend_to(pipeline, constants)?;
    prepare_resolved(context, &resolved, pipeline, None, &constants)
}
