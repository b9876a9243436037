//! The `explain` command: reports a command's query plan and, optionally, its execution statistics.

mod pushdown;
mod reply;
#[cfg(test)]
mod tests;
mod trials;
mod writes;

use super::aggregate::{self, AggregateRequest, PlannedAggregate};
use super::batch::each;
use super::count::{self, CountRequest};
use super::distinct::{self, DistinctRequest};
use super::find::{self, FindRequest};
use super::map_reduce;
use super::preparation::PreparedQuery;
use crate::crud::query_settings::store::apply;
use quire_bson::{RawDoc, RawValue};
use quire_compat::stable_api::Api;
use quire_errors::{Code, CommandError, Result};
use quire_execution::PlanNode;
use quire_protocol::Request;
use quire_query::pipeline::Pipeline;
use quire_request::command::{
    AccessRequest, Audit, Authorization, CommandProperties, DataUse, PrivilegeAction,
    RequiredPrivileges,
};
use quire_request::reply::Reply;
use quire_server_state::views::{self, ResolvedNamespace};
use quire_server_state::{Command, Context, Handler};
use reply::ExplainRunStats;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use trials::Trials;
use writes::TriedUpdate;

pub const COMMAND: Command = Command::new(
    "explain",
    "Returns the query plan and execution statistics of a command",
    Authorization::OfNested(required_privileges),
    Audit::None,
    DataUse::Explains,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_api(Api::V1.with_nested_check(stable_command));

/// Explaining a command requires the same privileges as running it.
fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let Some(mut command) = request.named().as_document() else { return Ok(()) };
    // Skip nested `explain` commands, because each level would copy the rest.
    while let Some(first) = command.nth(0).filter(|first| first.key() == "explain")
        && let Some(inner) = first.value().as_document()
    {
        command = inner;
    }

    let Some(known) = explained(command) else { return Ok(()) };
    let part = Request::embedded(request.database(), command);
    known.authorization.add_required(&request.for_nested(&part), privileges)
}

fn explained(command: RawDoc<'_>) -> Option<&'static CommandProperties> {
    let name = command.nth(0).map_or("", |element| element.key());
    let mut family = super::COMMANDS.iter().map(|known| &known.properties);
    family.find(|known| known.has_name(name))
}

/// Rejects parts of the explained command that `apiStrict` does not allow.
fn stable_command(body: RawDoc<'_>) -> Result<()> {
    let Some(command) = body.nth(0).and_then(|element| element.value().as_document()) else {
        return Ok(());
    };
    let check = |known: &CommandProperties| known.api.check_fields(known.name, command);
    explained(command).map_or(Ok(()), check)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verbosity {
    QueryPlanner,
    ExecutionStats,
    AllPlansExecution,
}

impl Verbosity {
    fn read(name: Option<&str>) -> Result<Verbosity> {
        match name {
            Some("queryPlanner") => Ok(Verbosity::QueryPlanner),
            Some("executionStats") => Ok(Verbosity::ExecutionStats),
            None | Some("allPlansExecution") => Ok(Verbosity::AllPlansExecution),
            Some(other) => Err(CommandError::bad_value(format!(
                "Enumeration value '{other}' for field 'explain.verbosity' is not a valid value."
            ))),
        }
    }
}

struct ExplainedQuery<'a> {
    namespace: String,
    prepared: PreparedQuery,
    command: RawDoc<'a>,
    /// True if `explain` reports the plan as a list of pipeline stages instead of a single plan
    /// tree.
    is_pipeline: bool,
    /// The pipeline ends in `$out` or `$merge`.
    writes: bool,
    /// The update that would be applied to matching documents.
    update: Option<TriedUpdate>,
    /// The target of an explained write. The user may lack read access to it.
    written: Option<ResolvedNamespace>,
    result: ClientResult,
    planning: Duration,
}

/// What the explained command returns to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientResult {
    Documents,
    /// The command returns the matching documents, or the upserted document if none matches.
    DocumentsOrUpsert,
    /// The command is a write and returns no documents.
    Nothing,
    /// The command returns the number of matching documents, minus `skip`.
    Number {
        skip: u64,
    },
}

impl ClientResult {
    fn count(self, found: u64, upserts: bool) -> u64 {
        match self {
            ClientResult::Documents => found,
            ClientResult::DocumentsOrUpsert => found.max(u64::from(upserts)),
            ClientResult::Nothing | ClientResult::Number { .. } => 0,
        }
    }
}

impl<'a> ExplainedQuery<'a> {
    fn of_read(
        resolved: &ResolvedNamespace,
        prepared: PreparedQuery,
        command: RawDoc<'a>,
    ) -> ExplainedQuery<'a> {
        ExplainedQuery {
            namespace: resolved.namespace.to_string(),
            prepared,
            command,
            is_pipeline: resolved.is_view,
            writes: false,
            update: None,
            written: None,
            result: ClientResult::Documents,
            planning: Duration::ZERO,
        }
    }

    fn of_pipeline(planned: PlannedAggregate, command: RawDoc<'a>) -> ExplainedQuery<'a> {
        let writes = planned.writes();
        let PlannedAggregate { namespace, prepared, .. } = planned;
        ExplainedQuery {
            namespace,
            prepared,
            command,
            is_pipeline: true,
            writes,
            update: None,
            written: None,
            result: ClientResult::Documents,
            planning: Duration::ZERO,
        }
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let RawValue::Document(command) = context.target() else {
        return Err(arguments.wrong_target(context.target(), "object"));
    };
    let verbosity = Verbosity::read(arguments.optional_str("verbosity")?)?;
    arguments.finish()?;
    let began = Instant::now();
    let mut query = plan_command(context, command)?;
    query.planning = began.elapsed();
    if query.writes && verbosity != Verbosity::QueryPlanner {
        return Err(CommandError::location(
            51029,
            "A pipeline with $out or $merge can only be explained with verbosity 'queryPlanner'",
        ));
    }
    answer(context, query, verbosity).await
}

/// Returns whether the request explains a query without executing it.
pub(super) fn only_plans(context: &Context<'_>) -> bool {
    let body = context.body();
    match body.get("explain") {
        Some(RawValue::Document(_)) => {
            body.get("verbosity").and_then(RawValue::as_str) == Some("queryPlanner")
        }
        option => option.and_then(RawValue::as_bool) == Some(true),
    }
}

/// Handles `aggregate` with `explain: true`.
pub async fn aggregate_by_option(
    context: &Context<'_>,
    request: &AggregateRequest<'_>,
) -> Result<Reply> {
    apply(context, context.body(), true)?;
    let began = Instant::now();
    let mut query = of_aggregate(context, context.body(), request)?;
    query.planning = began.elapsed();
    answer(context, query, Verbosity::QueryPlanner).await
}

fn plan_command<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<ExplainedQuery<'a>> {
    apply(context, command, true)?;
    let name = command.nth(0).map_or("", |element| element.key());
    match context.server.commands().find(name).map(|known| known.properties.name) {
        Some("find") => of_find(context, command),
        Some("aggregate") => {
            of_aggregate(context, command, &AggregateRequest::read(command, true)?)
        }
        Some("mapReduce") => of_map_reduce(context, command),
        Some("count") => of_count(context, command),
        Some("distinct") => of_distinct(context, command),
        Some(name @ ("update" | "delete" | "findAndModify")) => {
            writes::plan_write(context, command, name)
        }
        Some(other) => Err(CommandError::illegal_operation(format!("Cannot explain cmd: {other}"))),
        None => Err(CommandError::new(
            Code::CommandNotFound,
            format!("Explain failed due to unknown command: {name}"),
        )),
    }
}

/// Resolves the collection that the explained command names.
fn target(
    context: &Context<'_>,
    command: RawDoc<'_>,
    action: PrivilegeAction,
) -> Result<ResolvedNamespace> {
    let value = command.nth(0).map_or(RawValue::Null, |element| element.value());
    let RawValue::String(collection) = value else {
        return Err(CommandError::invalid_namespace(format!(
            "collection name has invalid type {}",
            value.type_name()
        )));
    };
    let namespace = quire_request::namespaces::namespace(context.database(), collection)?;
    views::resolve_for(context, namespace, action)
}

fn of_find<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<ExplainedQuery<'a>> {
    let request = FindRequest::read(command)?;
    let resolved = target(context, command, PrivilegeAction::Find)?;
    let order = resolved.order(request.collation.clone())?;
    let constants = context.constants(request.variables, order)?;
    let mut prepared = find::prepare(context, &resolved, &request, &constants)?;
    // A `find` on the oplog is implemented as a view, but is explained as a plain `find` instead of
    // as a pipeline.
    if !resolved.is_view || resolved.log().is_some() {
        pushdown::push_down_find(&mut prepared.plan, &request);
    }
    Ok(ExplainedQuery::of_read(&resolved, prepared, command))
}

fn of_aggregate<'a>(
    context: &Context<'_>,
    command: RawDoc<'a>,
    request: &AggregateRequest<'_>,
) -> Result<ExplainedQuery<'a>> {
    let target = command.nth(0).map_or(RawValue::Null, |element| element.value());
    Ok(ExplainedQuery::of_pipeline(aggregate::prepare(context, target, request)?, command))
}

fn of_map_reduce<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<ExplainedQuery<'a>> {
    let part = Request::embedded(context.database(), command);
    Ok(ExplainedQuery::of_pipeline(map_reduce::plan(&context.for_nested(&part))?, command))
}

fn of_count<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<ExplainedQuery<'a>> {
    let request = CountRequest::read(command)?;
    let resolved = target(context, command, PrivilegeAction::Find)?;
    let constants = context.constants(None, resolved.order(request.collation.clone())?)?;
    let mut prepared = count::prepare(context, &resolved, &request, &constants)?;
    if !resolved.is_view {
        prepared.plan.wrap_root(|tree| match tree.stage {
            "RECORD_STORE_FAST_COUNT" => tree,
            _ => PlanNode::above("COUNT", tree, |_| {}),
        });
        prepared.plan.pipeline = Pipeline::default();
    }
    let mut query = ExplainedQuery::of_read(&resolved, prepared, command);
    if !resolved.is_view {
        query.result = ClientResult::Number { skip: request.skip };
    }
    Ok(query)
}

fn of_distinct<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<ExplainedQuery<'a>> {
    let request = DistinctRequest::read(command)?;
    let resolved = target(context, command, PrivilegeAction::Find)?;
    let constants = context.constants(None, resolved.order(request.collation.clone())?)?;
    let prepared = distinct::prepare(context, &resolved, &request, &constants)?;
    Ok(ExplainedQuery::of_read(&resolved, prepared, command))
}

async fn answer(
    context: &Context<'_>,
    mut query: ExplainedQuery<'_>,
    verbosity: Verbosity,
) -> Result<Reply> {
    let written = query.written.as_ref().map(|resolved| resolved.namespace.clone());
    let redacted = |error| match &written {
        Some(namespace) => context.redact_error(namespace, error),
        None => error,
    };
    let run_stats = match verbosity {
        Verbosity::QueryPlanner => None,
        _ => Some(execute(context, &mut query).await.map_err(redacted)?),
    };
    if query.is_pipeline {
        pushdown::push_down_pipeline(&mut query.prepared.plan);
    }
    let others = match verbosity {
        Verbosity::AllPlansExecution => {
            let trials = Trials::of(context, &query)?;
            Some(trials.run(context).await.map_err(redacted)?)
        }
        _ => None,
    };
    Ok(Reply::with(|reply| {
        reply::append(reply, context, &query, run_stats.as_ref(), others.as_deref());
    }))
}

/// Runs the query to collect execution statistics, discarding its results.
async fn execute(context: &Context<'_>, query: &mut ExplainedQuery<'_>) -> Result<ExplainRunStats> {
    let (prepared, update) = (&mut query.prepared, query.update.as_ref());
    let began = Instant::now();
    let (mut returned, mut modified) = (0u64, 0u64);
    each(context, &mut prepared.query, |doc| {
        returned = returned.saturating_add(1);
        if let Some(update) = update {
            modified = modified.saturating_add(u64::from(update.changes(doc)?));
        }
        Ok(())
    })
    .await?;
    let metrics = &context.operation.stats;
    let docs = metrics.docs_examined.load(Ordering::Relaxed);
    let keys = match prepared.plan.is_on_rows_by_id() {
        true => docs,
        false => metrics.keys_examined.load(Ordering::Relaxed),
    };
    Ok(ExplainRunStats {
        returned,
        modified,
        upserts: returned == 0 && update.is_some_and(|update| update.upserts),
        found: prepared.query.found(),
        used_disk: metrics.used_disk.load(Ordering::Relaxed),
        keys,
        docs,
        millis: i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX),
    })
}
