//! Plans a pipeline that starts with `$search`, `$searchMeta`, `$vectorSearch` or a hybrid search.

use crate::crud::preparation::PreparedQuery;
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_documents::{CollectionId, Namespace, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_execution::{DocumentGenerator, find_again};
use quire_query::pipeline::{Endpoint, Pipeline, SEARCH_STAGES};
use quire_query::{Constants, SearchState};
use quire_search::{
    CollectionRows, Demand, OpenResults, SearchOutcome, SearchQuery, SearchService,
};
use quire_server_state::Context;
use quire_server_state::views::ResolvedNamespace;
use std::sync::Arc;
use std::time::Instant;

pub fn prepare(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    source: &Endpoint,
    pipeline: Pipeline,
    constants: &Constants,
) -> Result<PreparedQuery> {
    context.server.search().check_enabled()?;
    let name = source.name();
    // An index has only its latest state.
    if context.transaction.is_some() {
        let message =
            format!("Aggregation stage {name} cannot run within a multi-document transaction");
        return Err(CommandError::new(Code::OperationNotSupportedInTransaction, message));
    }
    if context.concerns.snapshot().is_some() {
        return Err(CommandError::invalid_options(format!(
            "Aggregation stage {name} cannot run with readConcern 'snapshot'"
        )));
    }
    let (pipeline, state) = (pipeline.optimised()?, constants.metadata.search_state());
    if !SEARCH_STAGES.contains(&name) {
        // A hybrid search opens each of its inputs as a sub-query.
        let _ = state.collection.set(resolved.namespace.collection().to_owned());
        return Ok(PreparedQuery::of_search(None, pipeline));
    }
    let Some(collection) =
        resolved.collection.as_ref().filter(|_| resolved.namespace.database() != "local")
    else {
        SearchQuery::check_without_collection(name, source.options())?;
        return Ok(PreparedQuery::of_search(None, pipeline));
    };
    if collection.time_series().is_some() {
        return Err(not_first(name));
    }
    let query = SearchQuery::parse(name, source.options())?;
    if crate::crud::explain::only_plans(context) {
        return Ok(PreparedQuery::of_search(None, pipeline));
    }
    let demand = Demand {
        limit: pipeline.input_limit(),
        metadata: state.is_metadata_used(),
        tokens: state.are_tokens_used(),
    };
    let mut hits = Hits {
        service: context.server.search().clone(),
        collection: collection.id,
        namespace: collection.namespace.clone(),
        uuid: collection.uuid,
        query,
        demand,
        state: state.clone(),
        requested: Instant::now(),
        blocker: None,
        results: None,
    };

    // Report errors now if possible, even if the first batch is empty.
    hits.try_search()?;
    Ok(PreparedQuery::of_search(Some(Box::new(hits)), pipeline))
}

pub fn not_first(stage: &str) -> CommandError {
    CommandError::location(
        40602,
        format!(
            "{stage} is only valid as the first stage in a pipeline, so it cannot run on a view or time series"
        ),
    )
}

/// The source of a search stage's documents. It is blocked until the index is up to date.
struct Hits {
    service: Arc<SearchService>,
    collection: CollectionId,
    namespace: Namespace,
    uuid: [u8; 16],
    query: SearchQuery,
    demand: Demand,
    state: Arc<SearchState>,
    /// The search must see the writes that were applied before this time.
    requested: Instant,
    blocker: Option<BoxedFuture<'static, ()>>,
    results: Option<Arc<OpenResults>>,
}

impl Hits {
    fn try_search(&mut self) -> Result<()> {
        match self.service.search(self.collection, &self.query, self.demand, self.requested)? {
            SearchOutcome::Blocked(blocker) => self.blocker = Some(blocker),
            SearchOutcome::Results(results) => {
                if self.demand.metadata {
                    let _ =
                        self.state.metadata.set(results.metadata().as_raw().to_document().into());
                }
                self.blocker = None;
                self.results = Some(results);
            }
        }
        Ok(())
    }
}

impl DocumentGenerator for Hits {
    /// Yields each hit as the pair of its document and its metadata.
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        find_again(view.catalog(), self.collection, &self.namespace, self.uuid)?;
        let rows = CollectionRows { view, collection: self.collection };

        if self.results.is_none() {
            self.try_search()?;
        }
        let Some(results) = &self.results else { return Ok(Vec::new()) };

        let pair = |(doc, meta): (DocBuf, DocBuf)| {
            let mut pair = DocBuilder::new();
            pair.append_doc("doc", doc.as_raw()).append_doc("meta", meta.as_raw());
            pair.finish()
        };
        Ok(results.next(&rows)?.map(pair).into_iter().collect())
    }

    fn as_row(&self) -> fn(RawDoc<'_>) -> quire_query::PipelineRow<'_> {
        |pair| {
            let part =
                |n| pair.nth(n).and_then(|it| it.value().as_document()).unwrap_or(RawDoc::EMPTY);
            quire_query::PipelineRow { doc: part(0), meta: part(1) }
        }
    }

    fn has_backlog(&self) -> bool {
        self.results.is_none()
    }

    fn take_blocker(&mut self) -> Option<BoxedFuture<'static, ()>> {
        self.blocker.take()
    }
}
