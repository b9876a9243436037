//! From what a reading command asks to a query that runs.
//!
//! Owns planning for `find`, `aggregate`, `count`, `distinct` and their explanations, on
//! collections and views alike.

use super::aggregate::prepare_source;
use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, RawDoc, RawValue};
use quire_context::Context;
use quire_context::computed::{Computed, ComputedWalk};
use quire_context::views::Resolved;
use quire_documents::{Collection, FieldOrder, IndexKind};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{
    COLLECTION_SCAN, ChosenPlan, ComputedDocuments, DocumentSource, ExplainablePlan, Hint,
    HitDetails, NOTHING, NothingToFind, PlanNode, PlanRequest, PlanShapeHash, Query, RejectedPlan,
    Scan, ShownKeyField, choose_as_asked, filter_for,
};
use quire_oplog::change_streams::{ChangeStream, LargeEvents};
use quire_query::filter::Filter;
use quire_query::path::FieldPath;
use quire_query::pipeline::{Pipeline, Provided, StageSpec};
use quire_query::sort::SortPattern;
use quire_query::{Constants, NeededFields, RowDetail};
use std::sync::Arc;

/// A query ready to run, and what is told about it.
pub struct PreparedQuery {
    pub query: Query,
    pub summary: String,
    pub plan: Explained,
}

/// What `explain` shows of a query.
pub struct Explained {
    /// What the planner has chosen. It is spelled out for whoever asks, and most queries run unasked.
    chosen: Option<ExplainablePlan>,
    /// The stages that find the documents, and those of a find, where they are more than the chosen ones. Without
    /// either the documents were there before.
    built: Option<PlanNode>,
    pub filter: Arc<Filter>,
    /// What runs over the documents.
    pub pipeline: Pipeline,
    /// Somebody has told which indexes such queries may use.
    pub has_index_filter: bool,
    /// Somebody asks what the filter knows of the documents, as how well they fit a search.
    filter_tells: bool,
}

impl Explained {
    pub fn tree(&self) -> PlanNode {
        match (&self.built, &self.chosen) {
            (Some(tree), _) => tree.clone(),
            (None, Some(plan)) if self.filter_tells => plan.tree(&self.filter).with_scores(),
            (None, Some(plan)) => plan.tree(&self.filter),
            (None, None) => PlanNode::nothing(NothingToFind::NoCollection),
        }
    }

    /// Whether there are documents that no plan has found.
    pub fn is_given(&self) -> bool {
        self.built.is_none() && self.chosen.is_none()
    }

    /// Whether it is known that there are no documents.
    pub fn finds_nothing(&self) -> bool {
        !self.is_given() && self.tree().stage == NOTHING
    }

    /// Whether the keys that lead to the documents are their `_id`s, which are stored with them.
    pub fn is_on_rows_by_id(&self) -> bool {
        self.chosen.as_ref().is_some_and(ExplainablePlan::is_on_rows_by_id)
    }

    /// Changes the tree by what is done with the documents.
    pub fn put_above(&mut self, above: impl FnOnce(PlanNode) -> PlanNode) {
        self.built = Some(above(self.tree()));
    }

    /// The other plans that there were.
    pub fn rejected(&self) -> Vec<RejectedPlan> {
        self.chosen.as_ref().map(|plan| plan.rejected(&self.filter)).unwrap_or_default()
    }

    /// By which numbers the plan cache knows such queries: alone, and with the indexes that there are.
    pub fn hashes(&self) -> Option<[PlanShapeHash; 2]> {
        self.chosen.as_ref().map(|plan| plan.hashes(&self.filter))
    }

    /// The stages of the pipeline as they run.
    pub fn stages(&self) -> Vec<DocBuf> {
        let stages = self.pipeline.stages().iter().map(StageSpec::explained);
        stages.chain(self.pipeline.sink().map(|sink| sink.to_bson().clone())).collect()
    }
}

impl PreparedQuery {
    /// A query over documents that are already there.
    pub fn of(documents: Vec<DocBuf>, pipeline: Pipeline) -> PreparedQuery {
        let built = documents.is_empty().then(|| PlanNode::nothing(NothingToFind::NoCollection));
        let source = DocumentSource::Given(documents.into());
        PreparedQuery {
            query: Query::new(source, pipeline.start(), None),
            summary: NOTHING.to_owned(),
            plan: Explained {
                chosen: None,
                built,
                filter: Arc::new(Filter::everything()),
                pipeline,
                has_index_filter: false,
                filter_tells: false,
            },
        }
    }

    /// A query over what happens.
    pub fn of_changes(
        changes: ChangeStream,
        large: LargeEvents,
        pipeline: Pipeline,
    ) -> PreparedQuery {
        let source = DocumentSource::Made(ComputedDocuments::by(Box::new(changes)));
        let query = Query::new(source, pipeline.start_over_changes(Some(Box::new(large))), None);
        PreparedQuery { query, ..PreparedQuery::of(Vec::new(), pipeline) }
    }

    /// A query over a collection that is computed: all of it, as far as anybody else can see.
    pub fn made(
        computed: &Computed,
        walk: &ComputedWalk<'_>,
        pipeline: &Pipeline,
    ) -> Result<PreparedQuery> {
        // The filter still runs, as others may come too; it is shown where it would be of a collection.
        let (front, rest) = pipeline.clone().split_front()?;
        let filter = front.filter().cloned().unwrap_or_else(|| Arc::new(Filter::everything()));
        let built = Some(PlanNode::everything(&filter, walk.backwards));
        let shown = front.remaining(Provided::Filter).then(rest);
        Ok(PreparedQuery {
            query: Query::new(computed.source(walk), pipeline.start(), None),
            summary: COLLECTION_SCAN.to_owned(),
            plan: Explained {
                chosen: None,
                built,
                filter,
                pipeline: shown,
                has_index_filter: false,
                filter_tells: false,
            },
        })
    }

    /// A query over what `choice` finds.
    pub fn over(
        collection: &Collection,
        choice: ChosenPlan,
        filter: &Arc<Filter>,
        pipeline: Pipeline,
        constants: &Constants,
    ) -> PreparedQuery {
        let details = HitDetails {
            record_id: constants.details.has(RowDetail::RecordId),
            index_key: constants
                .details
                .has(RowDetail::IndexKey)
                .then(|| key_fields(&choice))
                .flatten(),
            filter_knows: constants.details.has(RowDetail::FilterKnows),
        };
        let searched = match filter.text_search() {
            Some(_) => Arc::new(filter.behind_text_index()),
            None if choice.finds_only_matches(filter) => Arc::new(Filter::everything()),
            None => filter.clone(),
        };
        // The place of a document is told when it is found: who asks for it asks behind the scan.
        let (looked_at, chain) = match filter.may_ask_for_place(&constants.details) {
            true => (Arc::new(Filter::everything()), pipeline.clone().behind(&searched).start()),
            false => (searched, pipeline.start()),
        };
        let memory = &constants.workspace.memory;
        let scan = Scan::new(collection, choice.access, looked_at, memory)
            .with_variables(pipeline.variables().clone())
            .accounted(choice.account);
        let mut query = Query::new(DocumentSource::Scan(Box::new(scan)), chain, None);
        query.tell(details);
        PreparedQuery {
            query,
            summary: choice.summary,
            plan: Explained {
                chosen: Some(choice.explainable),
                built: None,
                filter: filter.clone(),
                pipeline,
                has_index_filter: choice.has_index_filter,
                filter_tells: constants.details.has(RowDetail::FilterKnows),
            },
        }
    }
}

/// The fields of the one index that finds the documents. The rows are their own index on `_id`.
pub fn key_fields(choice: &ChosenPlan) -> Option<Vec<ShownKeyField>> {
    let Some(index) = choice.only_index() else {
        return choice.is_on_rows_by_id().then(id_key);
    };
    // The keys of a text index are words, and MongoDB shows none of them.
    if matches!(index.spec.kind, IndexKind::Text(_)) {
        return None;
    }
    let fields = index.spec.fields.iter().map(|field| ShownKeyField {
        path: FieldPath::new(&field.path),
        is_hashed: field.order == FieldOrder::Hashed,
    });
    Some(fields.collect())
}

fn id_key() -> Vec<ShownKeyField> {
    vec![ShownKeyField { path: FieldPath::new("_id"), is_hashed: false }]
}

/// What a command wants to know of the documents that match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AskedAnswer<'a> {
    Documents,
    Number,
    /// The values of a field, each once.
    Values(&'a str),
}

/// Plans a pipeline over a collection or view. `stages` is the client's array.
pub fn prepare_pipeline(
    context: &Context<'_>,
    resolved: &Resolved,
    stages: RawDoc<'_>,
    hint: Option<&Hint>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    prepare_resolved(context, resolved, resolved.parse(stages, constants)?, hint, constants)
}

/// Plans a question of those who do not see the order of the answers, and the stages behind it, over a
/// collection or view. Over a view the question is a stage like any other.
pub fn prepare_query(
    context: &Context<'_>,
    resolved: &Resolved,
    filter: RawDoc<'_>,
    stages: RawDoc<'_>,
    asked: AskedAnswer<'_>,
    hint: Option<&Hint>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    if !resolved.is_view {
        let pipeline = Pipeline::behind_query(filter, stages, constants)?;
        let documents = Some(&*resolved.documents);
        let allowed = resolved.allowed_indexes();
        let plan_request =
            PlanRequest { hint, documents, any_order: true, allowed, ..PlanRequest::default() };
        let collection = resolved.collection.as_deref();
        return prepare_parsed(collection, pipeline, asked, plan_request, constants);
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

/// Plans the whole of a pipeline, that of the views included, over what a name stands for.
pub fn prepare_resolved(
    context: &Context<'_>,
    resolved: &Resolved,
    pipeline: Pipeline,
    hint: Option<&Hint>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    if pipeline.source().is_some() {
        // A view's definition starts with a stage such as `$collStats`, and gives no access to the documents.
        return prepare_source(context, Some(&resolved.described()), pipeline, constants);
    }
    match &resolved.computed {
        Some(computed) => {
            let pipeline = pipeline.optimised()?;
            let filter = first_match(&pipeline).map(DocBuf::from).unwrap_or_default();
            let walk = ComputedWalk { filter: filter.as_raw(), backwards: false };
            PreparedQuery::made(computed, &walk, &pipeline)
        }
        None => {
            let plan_request = PlanRequest {
                hint,
                documents: Some(&resolved.documents),
                any_order: !pipeline.shows_order(),
                allowed: resolved.allowed_indexes(),
                ..PlanRequest::default()
            };
            let collection = resolved.collection.as_deref();
            prepare_parsed(collection, pipeline, AskedAnswer::Documents, plan_request, constants)
        }
    }
}

/// The filter with which a pipeline begins.
fn first_match(pipeline: &Pipeline) -> Option<RawDoc<'_>> {
    let first = pipeline.stages().first().filter(|stage| stage.name() == "$match")?;
    first.to_bson().as_raw().get("$match").and_then(RawValue::as_document)
}

/// Plans a pipeline that is parsed already and has no source of its own.
fn prepare_parsed(
    collection: Option<&Collection>,
    pipeline: Pipeline,
    asked: AskedAnswer<'_>,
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
    let (front, mut rest) = pipeline.split_front()?;
    let filter = front.filter().cloned().unwrap_or_else(|| Arc::new(Filter::everything()));
    let filter = filter_for(collection, filter)?;
    let unsorted = SortPattern::default();
    let sort = front.sort().unwrap_or(&unsorted);
    let wanted = front.limit().map(|limit| limit.saturating_add(front.skip()));
    let needed = match asked {
        _ if tells_of_rows(constants) => None,
        AskedAnswer::Documents => front.needed_fields(&filter, &rest),
        AskedAnswer::Number => NeededFields::of_filter(&filter),
        AskedAnswer::Values(path) => NeededFields::of_path(path, &filter),
    };
    let plan_request = PlanRequest { wanted, needed: needed.as_ref(), ..plan_request };
    let mut choice = choose_as_asked(collection, &filter, sort, plan_request)?;
    if front.only_filters()
        && let Some((order, sorted)) = rest.for_sorted()
    {
        // The same way may lead to them in that order. Nothing is counted anew: which way is taken is known.
        let same = choice.only_index().filter(|index| index.spec.kind == IndexKind::Plain);
        let same = same.map(|index| Hint::Name(index.spec.name.clone()));
        let hint = same.as_ref().or(plan_request.hint);
        let again = PlanRequest { hint, documents: None, ..plan_request };
        let in_order = choose_as_asked(collection, &filter, &order, again)?;
        if in_order.sorted && in_order.goes_the_way_of(&choice) {
            (choice, rest) = (in_order, sorted);
        }
    }
    // Without an index each ring would be a walk through all documents.
    let is_nearest = filter.is_near()
        && sort.is_by_distance()
        && !choice.walks_all_rows()
        && !tells_places(constants);
    let is_sorted = choice.sorted || is_nearest;
    let provided = if is_sorted { Provided::Sort } else { Provided::Filter };
    let pipeline = front.remaining(provided).then(rest);
    if let AskedAnswer::Values(path) = asked
        && !choice.has_index_filter
        && let Some(distinct) = distinct_plan(collection, &filter, path, plan_request, constants)
    {
        choice = distinct;
    }
    let is_counted = asked == AskedAnswer::Number || pipeline.only_counts();
    if is_counted && !tells_of_rows(constants) {
        choice = choice.counting(&filter);
    }
    let mut prepared = PreparedQuery::over(collection, choice, &filter, pipeline, constants);
    if is_nearest {
        prepared.query = prepared.query.nearest_first(wanted, plan_request.hint, constants);
    }
    Ok(prepared)
}

/// Whether somebody asks for the places of documents.
pub fn tells_places(constants: &Constants) -> bool {
    constants.details.has(RowDetail::RecordId) || constants.details.has(RowDetail::IndexKey)
}

/// Whether somebody asks for what is known of documents only when their rows are found.
pub fn tells_of_rows(constants: &Constants) -> bool {
    tells_places(constants) || constants.details.has(RowDetail::FilterKnows)
}

/// A plan that reads one document for each value of a field, if there is one.
fn distinct_plan(
    collection: &Collection,
    filter: &Filter,
    path: &str,
    plan_request: PlanRequest<'_>,
    constants: &Constants,
) -> Option<ChosenPlan> {
    let mut pattern = DocBuilder::new();
    pattern.append_i32(path, 1);
    // What is no path for a sort may still be one for the command.
    let sort = SortPattern::parse_with(pattern.finish().as_raw(), constants).ok()?;
    let choice = choose_as_asked(collection, filter, &sort, plan_request).ok()?;
    choice.distinct(filter, path)
}

/// The `hint` of a command.
pub fn hint(value: Option<RawValue<'_>>) -> Result<Option<Hint>> {
    Ok(value.map(Hint::parse).transpose()?.flatten())
}
