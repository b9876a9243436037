//! Query preparation: plans `find`, `aggregate`, `count` and `distinct` on collections and views,
//! for execution and for `explain`.

use super::aggregate::prepare_source;
use quire_bson::{ArrayBuilder, DocBuf, RawDoc, RawValue};
use quire_change_streams::{ChangeStream, LargeEvents};
use quire_documents::{Collection, FieldOrder, IndexKind};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{
    COLLECTION_SCAN, ChosenPlan, DocumentGenerator, DocumentSource, EmptyResultReason,
    ExplainablePlan, GeneratedDocuments, Hint, HitMetadata, IndexKeyOutputField, NOTHING, PlanNode,
    PlanRequest, PlanShapeHash, Query, RejectedPlan, Scan, choose_with, filter_for, local_failure,
    series_fields,
};
use quire_query::filter::Filter;
use quire_query::path::FieldPath;
use quire_query::pipeline::{Pipeline, PushedDown, StageSpec};
use quire_query::plan::DistinctScanRequest;
use quire_query::sort::SortPattern;
use quire_query::{Constants, MetadataKind, NeededFields};
use quire_server_state::Context;
use quire_server_state::views::ResolvedNamespace;
use quire_server_state::virtual_collections::{VirtualCollection, VirtualScan};
use std::sync::Arc;

pub struct PreparedQuery {
    pub query: Query,
    pub summary: String,
    pub plan: ExplainData,
}

pub struct ExplainData {
    /// The plan that the planner chose. Its explain tree is built only on demand, since most
    /// queries are never explained.
    chosen: Option<ExplainablePlan>,
    built: Option<PlanNode>,
    pub filter: Arc<Filter>,
    /// The stages that run after the scan.
    pub pipeline: Pipeline,
    /// Whether an index filter (`planCacheSetFilter`) restricted the candidate indexes.
    pub has_index_filter: bool,
    /// The query uses metadata that the filter produces, such as the text score.
    uses_filter_metadata: bool,
}

impl ExplainData {
    pub fn tree(&self) -> PlanNode {
        match (&self.built, &self.chosen) {
            (Some(tree), _) => tree.clone(),
            (None, Some(plan)) if self.uses_filter_metadata => {
                plan.tree(&self.filter).with_scores()
            }
            (None, Some(plan)) => plan.tree(&self.filter),
            (None, None) => PlanNode::nothing(EmptyResultReason::NoCollection),
        }
    }

    /// Returns whether the documents come from a source stage such as `$collStats` rather than from
    /// a query plan.
    pub fn is_from_source(&self) -> bool {
        self.built.is_none() && self.chosen.is_none()
    }

    /// Returns whether the plan is known to produce no documents (`EOF`).
    pub fn finds_nothing(&self) -> bool {
        !self.is_from_source() && self.tree().stage == NOTHING
    }

    /// Returns whether the plan scans the collection's documents directly in `_id` order, using no
    /// secondary index.
    pub fn is_on_rows_by_id(&self) -> bool {
        self.chosen.as_ref().is_some_and(ExplainablePlan::is_on_rows_by_id)
    }

    /// Returns the key fields of each index that the plan scans.
    pub fn index_fields(&self) -> Vec<Vec<String>> {
        self.chosen.as_ref().map(ExplainablePlan::index_fields).unwrap_or_default()
    }

    /// Adds a new root node above the explain tree.
    pub fn wrap_root(&mut self, above: impl FnOnce(PlanNode) -> PlanNode) {
        self.built = Some(above(self.tree()));
    }

    pub fn rejected(&self) -> Vec<RejectedPlan> {
        self.chosen.as_ref().map(|plan| plan.rejected(&self.filter)).unwrap_or_default()
    }

    /// Returns the `planCacheShapeHash` and the `planCacheKey`, which also depends on the available
    /// indexes.
    pub fn hashes(&self) -> Option<[PlanShapeHash; 2]> {
        self.chosen.as_ref().map(|plan| plan.hashes(&self.filter))
    }

    /// Returns the optimised pipeline stages in explain format.
    pub fn stages(&self) -> Vec<DocBuf> {
        let stages = self.pipeline.stages().iter().map(StageSpec::explained);
        stages.chain(self.pipeline.sink().map(|sink| sink.to_bson().clone())).collect()
    }
}

impl PreparedQuery {
    /// Prepares a query over in-memory documents.
    pub fn of(documents: Vec<DocBuf>, pipeline: Pipeline) -> PreparedQuery {
        let built =
            documents.is_empty().then(|| PlanNode::nothing(EmptyResultReason::NoCollection));
        let source = DocumentSource::Precomputed(documents.into());
        PreparedQuery {
            query: Query::new(source, pipeline.start(), None),
            summary: NOTHING.to_owned(),
            plan: ExplainData {
                chosen: None,
                built,
                filter: Arc::new(Filter::everything()),
                pipeline,
                has_index_filter: false,
                uses_filter_metadata: false,
            },
        }
    }

    pub fn of_search(
        hits: Option<Box<dyn DocumentGenerator>>,
        pipeline: Pipeline,
    ) -> PreparedQuery {
        let mut prepared = PreparedQuery::of(Vec::new(), pipeline);
        if let Some(hits) = hits {
            let source = DocumentSource::Generated(GeneratedDocuments::by(hits));
            prepared.query = Query::new(source, prepared.plan.pipeline.start(), None);
        }
        (prepared.summary, prepared.plan.built) = ("SEARCH".to_owned(), None);
        prepared
    }

    pub fn of_changes(
        changes: ChangeStream,
        large: LargeEvents,
        pipeline: Pipeline,
    ) -> PreparedQuery {
        let source = DocumentSource::Generated(GeneratedDocuments::by(Box::new(changes)));
        let query =
            Query::new(source, pipeline.start_for_change_stream(Some(Box::new(large))), None);
        PreparedQuery { query, ..PreparedQuery::of(Vec::new(), pipeline) }
    }

    /// Prepares a query over a virtual collection (generated on demand, like the oplog). `explain`
    /// reports it as a collection scan.
    pub fn of_virtual(
        computed: &VirtualCollection,
        walk: &VirtualScan<'_>,
        pipeline: &Pipeline,
    ) -> Result<PreparedQuery> {
        // The `$match` stage still runs, since a virtual collection may return non-matching
        // documents. `explain` shows the filter as part of the scan, as for a stored collection.
        let (front, rest) = pipeline.clone().split_pushdown_prefix()?;
        let filter = front.filter().cloned().unwrap_or_else(|| Arc::new(Filter::everything()));
        let built = Some(PlanNode::everything(&filter, walk.backwards));
        let shown = front.remaining(PushedDown::Filter).then(rest);
        Ok(PreparedQuery {
            query: Query::new(computed.source(walk), pipeline.start(), None),
            summary: COLLECTION_SCAN.to_owned(),
            plan: ExplainData {
                chosen: None,
                built,
                filter,
                pipeline: shown,
                has_index_filter: false,
                uses_filter_metadata: false,
            },
        })
    }

    /// Prepares a query that executes the chosen plan.
    pub fn over(
        collection: &Collection,
        choice: ChosenPlan,
        filter: &Arc<Filter>,
        pipeline: Pipeline,
        constants: &Constants,
    ) -> PreparedQuery {
        let details = HitMetadata {
            record_id: constants.metadata.has(MetadataKind::RecordId),
            index_key: constants
                .metadata
                .has(MetadataKind::IndexKey)
                .then(|| key_fields(&choice))
                .flatten(),
            filter_metadata: constants.metadata.has(MetadataKind::FilterMetadata),
        };
        let searched = match filter.text_search() {
            Some(_) => Arc::new(filter.after_text_index()),
            None if choice.finds_only_matches(filter) => Arc::new(Filter::everything()),
            None => filter.clone(),
        };
        // The record id is attached only after a row matches, so a filter that uses it must run
        // after the scan.
        let (scan_filter, chain) = match filter.may_read_scan_metadata(&constants.metadata) {
            true => (
                Arc::new(Filter::everything()),
                pipeline.clone().with_leading_filter(&searched).start(),
            ),
            false => (searched, pipeline.start()),
        };
        let skip = if needs_scan_metadata(constants) { 0 } else { pipeline.leading_skip() };
        let skipped = choice.skipped_prefix(filter, skip);
        let memory = &constants.workspace.memory;
        let top_k = pipeline.leading_top_k().filter(|_| !needs_scan_metadata(constants));
        let cutoff = top_k.and_then(|top_k| choice.key_cutoff(filter, top_k));
        let mut scan = Scan::new(collection, choice.access, scan_filter, memory)
            .with_variables(pipeline.variables().clone())
            .skipping(skipped)
            .with_cutoff(cutoff)
            .accounted(choice.account);
        // A query that stops early scores its few documents faster than it could read the index.
        if details.filter_metadata && chain.input_needed(u64::MAX) == u64::MAX {
            scan = scan.with_text_scores(pipeline.score_limit());
        }
        let mut query = Query::new(DocumentSource::Scan(Box::new(scan)), chain, None);
        query.set_metadata(details);
        if constants.is_pure() {
            query.allow_parallel_scan();
        }
        PreparedQuery {
            query,
            summary: choice.summary,
            plan: ExplainData {
                chosen: Some(choice.explainable),
                built: None,
                filter: filter.clone(),
                pipeline,
                has_index_filter: choice.has_index_filter,
                uses_filter_metadata: constants.metadata.has(MetadataKind::FilterMetadata),
            },
        }
    }
}

/// Returns the key fields of the plan's index, if it uses exactly one. A scan by `_id` counts as
/// using the `_id` index.
pub fn key_fields(choice: &ChosenPlan) -> Option<Vec<IndexKeyOutputField>> {
    let Some(index) = choice.only_index() else {
        return choice.is_on_rows_by_id().then(id_key);
    };
    // A text index has no key fields to report: MongoDB does not expose the indexed words.
    if matches!(index.spec.kind, IndexKind::Text(_)) {
        return None;
    }
    let fields = index.spec.fields.iter().map(|field| IndexKeyOutputField {
        path: FieldPath::new(&field.path),
        is_hashed: field.order == FieldOrder::Hashed,
    });
    Some(fields.collect())
}

fn id_key() -> Vec<IndexKeyOutputField> {
    vec![IndexKeyOutputField { path: FieldPath::new("_id"), is_hashed: false }]
}

/// The kind of result that a command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultKind<'a> {
    Documents,
    Number,
    /// The distinct values of a field.
    Values(&'a str),
}

pub fn prepare_pipeline(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    stages: RawDoc<'_>,
    hint: Option<&Hint>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    prepare_resolved(context, resolved, resolved.parse(stages, constants)?, hint, constants)
}

/// Plans a filter followed by `stages`, for commands to which result order does not matter. On a
/// view, the filter becomes a `$match` stage.
pub fn prepare_query(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    filter: RawDoc<'_>,
    stages: RawDoc<'_>,
    result_kind: ResultKind<'_>,
    hint: Option<&Hint>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    if !resolved.is_view {
        let pipeline = Pipeline::parse_after_query(filter, stages, constants)?;
        let documents = Some(&*resolved.documents);
        let allowed = resolved.allowed_indexes();
        let plan_request =
            PlanRequest { hint, documents, any_order: true, allowed, ..PlanRequest::default() };
        let collection = resolved.collection.as_deref();
        return prepare_parsed(collection, pipeline, result_kind, plan_request, constants);
    }
    let mut all = ArrayBuilder::detached();
    all.push_with(|stage| {
        stage.append_doc("$match", filter);
    });
    for stage in stages {
        all.push(stage.value());
    }
    prepare_pipeline(context, resolved, all.finish().as_raw(), hint, constants)
}

/// Plans a complete pipeline, including any view stages, on a resolved namespace.
pub fn prepare_resolved(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    pipeline: Pipeline,
    hint: Option<&Hint>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    if let Some(source) = pipeline.search_source().cloned() {
        return super::aggregate::search::prepare(context, resolved, &source, pipeline, constants);
    }
    if pipeline.source().is_some() {
        // The view's definition starts with a source such as `$collStats`, so it does not read the
        // collection's documents.
        return prepare_source(context, Some(&resolved.described()), pipeline, constants);
    }
    match &resolved.virtual_collection {
        Some(computed) => {
            let pipeline = pipeline.optimised()?;
            let filter = first_match(&pipeline).map(DocBuf::from).unwrap_or_default();
            let walk = VirtualScan { filter: filter.as_raw(), backwards: false };
            PreparedQuery::of_virtual(computed, &walk, &pipeline)
        }
        None => {
            let plan_request = PlanRequest {
                hint,
                documents: Some(&resolved.documents),
                any_order: !pipeline.is_order_sensitive(),
                allowed: resolved.allowed_indexes(),
                ..PlanRequest::default()
            };
            let collection = resolved.collection.as_deref();
            prepare_parsed(collection, pipeline, ResultKind::Documents, plan_request, constants)
        }
    }
}

fn first_match(pipeline: &Pipeline) -> Option<RawDoc<'_>> {
    let first = pipeline.stages().first().filter(|stage| stage.name() == "$match")?;
    first.to_bson().as_raw().get("$match").and_then(RawValue::as_document)
}

/// Plans a parsed pipeline that has no source stage.
fn prepare_parsed(
    collection: Option<&Collection>,
    pipeline: Pipeline,
    result_kind: ResultKind<'_>,
    plan_request: PlanRequest<'_>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    let Some(collection) = collection else {
        return match pipeline.needs_index() {
            true => Err(CommandError::new(
                Code::NamespaceNotFound,
                "$geoNear requires a geo index to run, but the collection does not exist",
            )),
            false => Ok(PreparedQuery::of(Vec::new(), pipeline)),
        };
    };
    let (front, mut rest) = pipeline.split_pushdown_prefix()?;
    let filter = front.filter().cloned().unwrap_or_else(|| Arc::new(Filter::everything()));
    let filter = filter_for(collection, filter)?;
    let unsorted = SortPattern::default();
    let sort = front.sort().unwrap_or(&unsorted);
    let wanted = front.limit().map(|limit| limit.saturating_add(front.skip()));
    let needed = match result_kind {
        _ if needs_scan_metadata(constants) => None,
        ResultKind::Documents => front.needed_fields(&filter, &rest),
        ResultKind::Number => NeededFields::of_filter(&filter),
        ResultKind::Values(path) => NeededFields::of_path(path, &filter),
    };
    let series = series_fields(collection).filter(|_| !needs_scan_metadata(constants));
    let reduction = series.and_then(|fields| front.series_reduction(&rest, fields));
    let (needed, reduction) = (needed.as_ref(), reduction.as_ref());
    let plan_request = PlanRequest { wanted, needed, reduction, ..plan_request };
    let mut choice = choose_with(collection, &filter, sort, plan_request)?;
    // The rows of a time series collection are compressed in blocks, which makes seeks expensive.
    if filter.is_everything()
        && front.only_filters()
        && collection.time_series().is_none()
        && let Some(((size, random), documents)) = rest.leading_sample().zip(plan_request.documents)
        && let counts = documents.live().counts(collection.id).map_err(local_failure)?
        && choice.use_random_seeks(size, random, counts.documents)
    {
        return Ok(PreparedQuery::over(collection, choice, &filter, rest, constants));
    }
    let distinct = match result_kind {
        _ if needs_scan_metadata(constants) => None,
        ResultKind::Values(path) => {
            Some((DistinctScanRequest::of_values(path, &constants.order), rest.clone()))
        }
        ResultKind::Documents | ResultKind::Number => front.for_distinct_scan(&rest),
    };
    if let Some((request, pipeline)) = distinct
        && choice.use_distinct_scan(&filter, &request, needed)
    {
        return Ok(PreparedQuery::over(collection, choice, &filter, pipeline, constants));
    }
    if front.only_filters()
        && let Some((order, sorted)) = rest.for_sorted_input()
    {
        // The chosen index may also provide the sort order that the next stage wants. Plan again
        // with that index as a hint, which skips cost estimation.
        let same = choice.only_index().filter(|index| index.spec.kind == IndexKind::Plain);
        let same = same.map(|index| Hint::Name(index.spec.name.clone()));
        let hint = same.as_ref().or(plan_request.hint);
        let again = PlanRequest { hint, documents: None, ..plan_request };
        let in_order = choose_with(collection, &filter, &order, again)?;
        if in_order.sorted && in_order.reads_same_as(&choice) {
            (choice, rest) = (in_order, sorted);
        }
    }
    // A `$near` search finds documents in distance order by searching successively wider rings. It
    // needs a geospatial index; otherwise each ring would be a full collection scan.
    let is_nearest = filter.is_near()
        && sort.is_by_distance()
        && !choice.is_collection_scan()
        && !needs_row_location(constants);
    let is_sorted = choice.sorted || is_nearest;
    let provided = if is_sorted { PushedDown::Sort } else { PushedDown::Filter };
    let pipeline = front.remaining(provided).then(rest);
    let is_counted = result_kind == ResultKind::Number || pipeline.only_counts();
    if is_counted && !needs_scan_metadata(constants) {
        choice = choice.for_count(&filter);
    }
    let mut prepared = PreparedQuery::over(collection, choice, &filter, pipeline, constants);
    if is_nearest {
        prepared.query = prepared.query.nearest_first(wanted, plan_request.hint, constants);
    }
    Ok(prepared)
}

/// Returns whether the query uses `recordId` or `indexKey` metadata.
pub fn needs_row_location(constants: &Constants) -> bool {
    constants.metadata.has(MetadataKind::RecordId) || constants.metadata.has(MetadataKind::IndexKey)
}

/// Returns whether the query uses any metadata that is available only from the scan.
pub fn needs_scan_metadata(constants: &Constants) -> bool {
    needs_row_location(constants) || constants.metadata.has(MetadataKind::FilterMetadata)
}

pub fn hint(value: Option<RawValue<'_>>) -> Result<Option<Hint>> {
    Ok(value.map(Hint::parse).transpose()?.flatten())
}
