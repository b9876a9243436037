//! The `find` command.

mod by_id;
mod on_oplog;
mod on_view;
#[cfg(test)]
mod property;
mod request;
#[cfg(test)]
mod tests;

pub use request::FindRequest;

use super::batch::{CursorOptions, each, open_cursor};
use super::preparation::{
    PreparedQuery, hint, key_fields, needs_row_location, needs_scan_metadata,
};
use crate::crud::query_settings::store::apply;
use quire_bson::{ArrayBuilder, DocBuf, RawDoc, doc};
use quire_compat::stable_api::Api;
use quire_documents::{Collection, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_execution::{
    BY_ID, COVERED, ChosenPlan, FindOutput, Hint, PlanNode, PlanRequest, choose_with, filter_for,
    series_fields,
};
use quire_query::filter::Filter;
use quire_query::pipeline::Pipeline;
use quire_query::plan::SeriesReduction;
use quire_query::projection::{Projection, ProjectionMode};
use quire_query::sort::SortPattern;
use quire_query::{Constants, MetadataKind, NeededFields};
use quire_request::command::{
    Audit, Authorization, DataUse, OperationClass, PrivilegeAction, ReadLevels, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::views::{self, ResolvedNamespace};
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "find",
    "Returns the documents that match a filter",
    Authorization::On(Resource::Collection, &[PrivilegeAction::Find]),
    Audit::None,
    DataUse::Reads(ReadLevels::All),
    Handler::Async(start),
)
.on_collection()
.in_transactions()
.counted_as(OperationClass::Query)
.in_api(Api::V1.without(UNSTABLE));

const UNSTABLE: &[&str] = &[
    "$_requestResumeToken",
    "$_resumeAfter",
    "allowSpeculativeMajorityRead",
    "awaitData",
    "max",
    "min",
    "noCursorTimeout",
    "oplogReplay",
    "readOnce",
    "returnKey",
    "showRecordId",
    "tailable",
    "term",
];

/// Default number of documents that a `find` with `singleBatch` returns.
const SINGLE_BATCH: u64 = 101;

fn start<'a>(context: &'a Context<'a>) -> BoxedFuture<'a, Result<Reply>> {
    match by_id::answer(context) {
        Some(reply) => Box::pin(std::future::ready(reply)),
        None => Box::pin(run(context)),
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let request = FindRequest::read(context.body())?;
    if request.tailable && context.transaction.is_some() {
        return Err(CommandError::invalid_options(
            "It is illegal to open a tailable cursor in a transaction",
        ));
    }
    if request.read_once && context.transaction.is_some() {
        return Err(CommandError::new(
            Code::OperationNotSupportedInTransaction,
            "The readOnce cursor option is not supported in transactions",
        ));
    }
    apply(context, context.body(), false)?;
    let resolved = views::resolve(context, namespace.clone())?;
    let order = resolved.order(request.collation.clone())?;
    let constants = context.constants_with(request.variables, order, request.allow_disk_use)?;
    let prepared = prepare(context, &resolved, &request, &constants)?;
    let is_empty = || super::count::is_empty(context, resolved.collection.as_deref());
    // A cursor on an empty collection (other than the oplog) is not tailable, because it has no
    // position to resume from.
    let tailable = request.tailable && (resolved.log().is_some() || !is_empty()?);
    let options = CursorOptions {
        batch_size: request.batch_size,
        limit: request.limit,
        single_batch: request.single_batch,
        no_timeout: request.no_cursor_timeout,
        tailable,
        await_data: tailable && request.await_data,
    };
    open_cursor(context, namespace.to_string(), prepared.query, prepared.summary, options).await
}

pub async fn for_each_found(
    context: &Context<'_>,
    namespace: Namespace,
    body: RawDoc<'_>,
    visit: impl FnMut(RawDoc<'_>) -> Result<()> + Send,
) -> Result<()> {
    let request = FindRequest::read(body)?;
    let resolved = views::resolve(context, namespace)?;
    let constants = context.constants(None, resolved.order(None)?)?;
    let mut prepared = prepare(context, &resolved, &request, &constants)?;
    each(context, &mut prepared.query, visit).await
}

pub fn prepare(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    request: &FindRequest<'_>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    if let Some(log) = resolved.log() {
        return on_oplog::prepare(log, request, constants);
    }
    if resolved.is_view {
        return on_view::prepare(context, resolved, request, constants);
    }
    let filter = Arc::new(Filter::parse_query(request.filter, constants)?);
    // `$near` sorts by distance unless the client specifies a sort.
    let sort = match filter.is_near() && request.sort.is_empty() {
        true => SortPattern::by_distance(&constants.order),
        false => SortPattern::parse_with(request.sort, constants)?,
    };
    let projection = projection(request, constants)?;
    if sort.is_empty() && constants.metadata.has(MetadataKind::SortKey) {
        return Err(CommandError::bad_value("cannot use sortKey $meta projection without a sort"));
    }
    let hint = hint(request.hint)?;
    check_natural(&sort, hint.as_ref())?;
    let Some(collection) = resolved.collection.as_deref() else {
        return Ok(PreparedQuery::of(Vec::new(), Pipeline::default()));
    };
    if request.tailable && collection.capped().is_none() {
        return Err(not_capped(collection, request));
    }
    let filter = filter_for(collection, filter)?;
    let single_batch = || request.batch_size.unwrap_or(SINGLE_BATCH);
    let limit = request.limit.or_else(|| request.single_batch.then(single_batch));
    let shows_rows = request.return_key || request.show_record_id || needs_scan_metadata(constants);
    let add_output_node = projection.as_ref().filter(|_| !shows_rows && !request.tailable);
    let needed = add_output_node.and_then(|shown| NeededFields::of_find(shown, &filter, &sort));
    let series = series_fields(collection).filter(|_| !needs_scan_metadata(constants));
    let reduction = series.zip(request.limit).and_then(|(fields, limit)| {
        SeriesReduction::of_top(fields, sort.fields(), limit.saturating_add(request.skip))
    });
    let plan_request = PlanRequest {
        reduction: reduction.as_ref(),
        hint: hint.as_ref(),
        min: request.min,
        max: request.max,
        wanted: limit.map(|limit| limit.saturating_add(request.skip)),
        documents: Some(&resolved.documents),
        needed: needed.as_ref(),
        allowed: resolved.allowed_indexes(),
        ..PlanRequest::default()
    };
    let choice = match request.tailable {
        true => tailable_plan(collection, &filter, hint.as_ref(), constants)?,
        false => choose_with(collection, &filter, &sort, plan_request)?,
    };
    // A `$near` query can search the index in rings of increasing distance, unless it asks for
    // record ids or index keys, or specifies `min` or `max`.
    let is_nearest = filter.is_near()
        && sort.is_by_distance()
        && !choice.is_collection_scan()
        && !request.show_record_id
        && !needs_row_location(constants)
        && request.min.or(request.max).is_none();
    let is_sorted = choice.sorted || is_nearest;
    let wanted = request.limit.and_then(|limit| limit.checked_add(request.skip));
    let mut pipeline = pipeline(request, is_sorted || sort.is_by_distance(), constants)?;
    if let Some(projection) = projection.as_ref().filter(|_| !request.return_key) {
        pipeline = pipeline.sorting_for(projection);
    }
    if is_sorted || sort.is_by_distance() {
        pipeline = pipeline.over_sorted(&sort, constants);
    }
    if !is_sorted && sort.is_by_distance() {
        pipeline = Pipeline::nearest_first(wanted, constants).then(pipeline);
    }
    let return_key = request.return_key.then(|| key_fields(&choice).unwrap_or_default());
    let mut prepared = PreparedQuery::over(collection, choice, &filter, pipeline, constants);
    if is_nearest {
        prepared.query = prepared.query.nearest_first(wanted, hint.as_ref(), constants);
    }
    let record_id = request.show_record_id;
    if projection.is_some() || return_key.is_some() || record_id {
        prepared.query.show(FindOutput { filter, projection, return_key, record_id });
    }
    Ok(prepared)
}

/// Plans a collection scan, because in an index a new document can precede the cursor's position.
/// As in MongoDB, a tailable cursor ignores every hint except `$natural`.
fn tailable_plan(
    collection: &Collection,
    filter: &Filter,
    hint: Option<&Hint>,
    constants: &Arc<Constants>,
) -> Result<ChosenPlan> {
    let direction = if matches!(hint, Some(Hint::Natural { backwards: true })) { -1 } else { 1 };
    let natural = DocBuf::from(&doc! {"$natural": direction});
    let natural = SortPattern::parse_with(natural.as_raw(), constants)?;
    choose_with(collection, filter, &natural, PlanRequest::default())
}

fn projection(request: &FindRequest<'_>, constants: &Arc<Constants>) -> Result<Option<Projection>> {
    if request.projection.is_empty() {
        return Ok(None);
    }
    let filter = Some(request.filter);
    let projection =
        Projection::parse(request.projection, filter, constants, ProjectionMode::Find)?;
    Ok(Some(projection).filter(|projection| !projection.is_identity()))
}

/// Builds the pipeline for the find's sort, skip and limit.
fn pipeline(
    request: &FindRequest<'_>,
    sorted: bool,
    constants: &Arc<Constants>,
) -> Result<Pipeline> {
    let mut stages = ArrayBuilder::detached();
    if !sorted {
        stages.push_with(|stage| {
            stage.append_doc("$sort", request.sort);
        });
    }
    append_skip_and_limit(&mut stages, request);
    if stages.is_empty() {
        return Ok(Pipeline::default());
    }
    Pipeline::parse(stages.finish().as_raw(), constants)
}

fn append_skip_and_limit(stages: &mut ArrayBuilder, request: &FindRequest<'_>) {
    let number = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    if request.skip > 0 {
        stages.push_with(|stage| {
            stage.append_i64("$skip", number(request.skip));
        });
    }
    if let Some(limit) = request.limit {
        stages.push_with(|stage| {
            stage.append_i64("$limit", number(limit));
        });
    }
}

/// Adds the find's projection or `returnKey` node to an explained plan.
pub fn add_output_node(tree: PlanNode, request: &FindRequest<'_>) -> PlanNode {
    if request.return_key {
        return PlanNode::above("RETURN_KEY", tree, |_| {});
    }
    if request.projection.is_empty() { tree } else { add_projection_node(tree, request.projection) }
}

/// Adds a projection to an explained plan, merging it into an `_id` lookup or covered scan where
/// possible.
pub fn add_projection_node(mut tree: PlanNode, projection: RawDoc<'_>) -> PlanNode {
    let stage = projection_stage(projection);
    if tree.stage == BY_ID && stage == SIMPLE {
        tree.add_details(|details| {
            details.append_doc("projection", projection).append_bool("projectionCovered", false);
        });
        return tree;
    }
    let covered = if stage == SIMPLE { COVERED } else { stage };
    if tree.show_projection(covered, projection) {
        return tree;
    }
    PlanNode::above(stage, tree, |details| {
        details.append_doc("transformBy", projection);
    })
}

const SIMPLE: &str = "PROJECTION_SIMPLE";

fn projection_stage(projection: RawDoc<'_>) -> &'static str {
    let plain = |value: quire_bson::RawValue<'_>| value.is_number() || value.as_bool().is_some();
    let simple = |element: quire_bson::RawElement<'_>| {
        !element.key().contains('.') && plain(element.value())
    };
    if projection.iter().all(simple) { SIMPLE } else { "PROJECTION_DEFAULT" }
}

/// Rejects a `$natural` sort combined with an index hint or an opposite `$natural` hint.
fn check_natural(sort: &SortPattern, hint: Option<&Hint>) -> Result<()> {
    let (Some(direction), Some(hint)) = (sort.natural(), hint) else { return Ok(()) };
    match hint {
        Hint::Natural { backwards } if *backwards == (direction < 0) => Ok(()),
        Hint::Natural { .. } => Err(CommandError::bad_value(
            "$natural hint must be in the same direction as $natural sort order",
        )),
        Hint::Name(_) | Hint::KeyPattern(_) => {
            Err(CommandError::bad_value("index hint not allowed with $natural sort order"))
        }
    }
}

fn not_capped(collection: &Collection, request: &FindRequest<'_>) -> CommandError {
    CommandError::bad_value(format!(
        "error processing query: ns={}Tree: {}\nSort: {}\nProj: {}\n planner returned error :: \
         caused by :: tailable cursor requested on non capped collection",
        collection.namespace,
        quire_bson::shell_text(request.filter),
        quire_bson::shell_text(request.sort),
        quire_bson::shell_text(request.projection),
    ))
}
