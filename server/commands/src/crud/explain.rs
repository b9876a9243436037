//! The `explain` command: reports a command's query plan and, optionally, its execution statistics.

mod shape;
#[cfg(test)]
mod tests;
mod trials;
mod window;
mod writes;

use super::aggregate::{self, AggregateRequest, Planned};
use super::batch::each;
use super::count::{self, CountRequest};
use super::distinct::{self, DistinctRequest};
use super::find::{self, FindRequest};
use super::map_reduce;
use super::reading::PreparedQuery;
use crate::crud::query_settings::kept::heed;
use quire_bson::{RawDoc, RawValue};
use quire_compat::stable_api::Api;
use quire_context::views::{self, Resolved};
use quire_context::{Command, Context, Handler};
use quire_errors::{Code, CommandError, Result};
use quire_execution::PlanNode;
use quire_protocol::Request;
use quire_query::Vocabulary;
use quire_query::pipeline::Pipeline;
use quire_request::command::{
    AccessRequest, Authorization, CommandProperties, DataUse, Demands, PrivilegeAction,
};
use quire_request::reply::Reply;
use shape::Ran;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use trials::Trials;
use writes::TriedUpdate;

pub const COMMAND: Command = Command::new(
    "explain",
    "Returns the query plan and execution statistics of a command",
    Authorization::OfParts(takes),
    DataUse::Explains,
    Handler::Later(|context| Box::pin(run(context))),
)
.in_api(Api::V1.looking_within(stable_command));

/// Explaining a command requires the same privileges as running it.
fn takes(asked: &AccessRequest<'_>, demands: &mut Demands) -> Result<()> {
    let Some(command) = asked.named().as_document() else { return Ok(()) };
    let Some(known) = explained(command) else { return Ok(()) };
    let part = Request::part(asked.database(), command);
    known.authorization.demand(&asked.at_part(&part), demands)
}

/// Returns the properties of the explained command.
fn explained(command: RawDoc<'_>) -> Option<&'static CommandProperties> {
    let name = command.nth(0).map_or("", |element| element.key());
    let mut family = super::COMMANDS.iter().map(|known| &known.properties);
    family.find(|known| known.is_called(name))
}

/// Rejects parts of the explained command that `apiStrict` does not allow.
fn stable_command(vocabulary: Vocabulary, body: RawDoc<'_>) -> Result<()> {
    let Some(command) = body.nth(0).and_then(|element| element.value().as_document()) else {
        return Ok(());
    };
    let check = |known: &CommandProperties| known.api.check_fields(vocabulary, known.name, command);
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

/// A planned query, with the namespace and command that it is explained for.
struct Question<'a> {
    namespace: String,
    prepared: PreparedQuery,
    command: RawDoc<'a>,
    /// The plan is reported as a list of pipeline stages.
    is_pipeline: bool,
    /// The pipeline ends in `$out` or `$merge`.
    writes: bool,
    /// The update that would be applied to matching documents.
    update: Option<TriedUpdate>,
    /// The target of an explained write, whose documents the user may not be allowed to read.
    written: Option<Resolved>,
    given: Given,
    /// Time spent planning.
    planning: Duration,
}

/// What the explained command returns to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Given {
    Documents,
    /// The matching documents, or the upserted one if none matches.
    OrInserted,
    /// No documents, because the command is a write.
    Nothing,
    /// The number of matching documents after `skip`.
    Number {
        skip: u64,
    },
}

impl Given {
    /// Returns the number of documents that the client would receive.
    fn count(self, found: u64, upserts: bool) -> u64 {
        match self {
            Given::Documents => found,
            Given::OrInserted => found.max(u64::from(upserts)),
            Given::Nothing | Given::Number { .. } => 0,
        }
    }
}

impl<'a> Question<'a> {
    /// Wraps the plan of a read-only command.
    fn of_read(resolved: &Resolved, prepared: PreparedQuery, command: RawDoc<'a>) -> Question<'a> {
        Question {
            namespace: resolved.namespace.to_string(),
            prepared,
            command,
            is_pipeline: resolved.is_view,
            writes: false,
            update: None,
            written: None,
            given: Given::Documents,
            planning: Duration::ZERO,
        }
    }

    fn of_pipeline(planned: Planned, command: RawDoc<'a>) -> Question<'a> {
        let writes = planned.writes();
        let Planned { namespace, prepared, .. } = planned;
        Question {
            namespace,
            prepared,
            command,
            is_pipeline: true,
            writes,
            update: None,
            written: None,
            given: Given::Documents,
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
    let mut question = ask(context, command)?;
    question.planning = began.elapsed();
    if question.writes && verbosity != Verbosity::QueryPlanner {
        return Err(CommandError::location(
            51029,
            "A pipeline with $out or $merge can only be explained with verbosity 'queryPlanner'",
        ));
    }
    answer(context, question, verbosity).await
}

/// Handles `aggregate` with `explain: true`.
pub async fn aggregate_by_option(
    context: &Context<'_>,
    request: &AggregateRequest<'_>,
) -> Result<Reply> {
    heed(context, context.body(), true)?;
    let began = Instant::now();
    let mut question = of_aggregate(context, context.body(), request)?;
    question.planning = began.elapsed();
    answer(context, question, Verbosity::QueryPlanner).await
}

/// Plans the explained command.
fn ask<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<Question<'a>> {
    heed(context, command, true)?;
    let name = command.nth(0).map_or("", |element| element.key());
    match context.server.commands().find(name).map(|known| known.properties.name) {
        Some("find") => of_find(context, command),
        Some("aggregate") => {
            of_aggregate(context, command, &AggregateRequest::read(command, true)?)
        }
        Some("mapReduce") => of_map_reduce(context, command),
        Some("count") => of_count(context, command),
        Some("distinct") => of_distinct(context, command),
        Some(name @ ("update" | "delete" | "findAndModify")) => writes::ask(context, command, name),
        Some(other) => {
            Err(CommandError::new(Code::IllegalOperation, format!("Cannot explain cmd: {other}")))
        }
        None => Err(CommandError::new(
            Code::CommandNotFound,
            format!("Explain failed due to unknown command: {name}"),
        )),
    }
}

/// Resolves the collection that the explained command names.
fn target(context: &Context<'_>, command: RawDoc<'_>, action: PrivilegeAction) -> Result<Resolved> {
    let value = command.nth(0).map_or(RawValue::Null, |element| element.value());
    let RawValue::String(collection) = value else {
        return Err(CommandError::new(
            Code::InvalidNamespace,
            format!("collection name has invalid type {}", value.type_name()),
        ));
    };
    let namespace = quire_request::namespaces::namespace(context.database(), collection)?;
    views::resolve_for(context, namespace, action)
}

fn of_find<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<Question<'a>> {
    let request = FindRequest::read(command)?;
    let resolved = target(context, command, PrivilegeAction::Find)?;
    let order = resolved.order(request.collation.clone())?;
    let constants = context.constants(request.variables, order)?;
    let mut prepared = find::prepare(context, &resolved, &request, &constants)?;
    // Explain a find on a log, such as the oplog, as a find, not as a view's pipeline.
    if !resolved.is_view || resolved.log().is_some() {
        window::take_in_find(&mut prepared.plan, &request);
    }
    Ok(Question::of_read(&resolved, prepared, command))
}

fn of_aggregate<'a>(
    context: &Context<'_>,
    command: RawDoc<'a>,
    request: &AggregateRequest<'_>,
) -> Result<Question<'a>> {
    let target = command.nth(0).map_or(RawValue::Null, |element| element.value());
    Ok(Question::of_pipeline(aggregate::prepare(context, target, request)?, command))
}

fn of_map_reduce<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<Question<'a>> {
    let part = Request::part(context.database(), command);
    Ok(Question::of_pipeline(map_reduce::plan(&context.at_part(&part))?, command))
}

fn of_count<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<Question<'a>> {
    let request = CountRequest::read(command)?;
    let resolved = target(context, command, PrivilegeAction::Find)?;
    let constants = context.constants(None, resolved.order(request.collation.clone())?)?;
    let mut prepared = count::prepare(context, &resolved, &request, &constants)?;
    if !resolved.is_view {
        prepared.plan.put_above(|tree| match tree.stage {
            "RECORD_STORE_FAST_COUNT" => tree,
            _ => PlanNode::above("COUNT", tree, |_| {}),
        });
        prepared.plan.pipeline = Pipeline::default();
    }
    let mut question = Question::of_read(&resolved, prepared, command);
    if !resolved.is_view {
        question.given = Given::Number { skip: request.skip };
    }
    Ok(question)
}

fn of_distinct<'a>(context: &Context<'_>, command: RawDoc<'a>) -> Result<Question<'a>> {
    let request = DistinctRequest::read(command)?;
    let resolved = target(context, command, PrivilegeAction::Find)?;
    let constants = context.constants(None, resolved.order(request.collation.clone())?)?;
    let prepared = distinct::prepare(context, &resolved, &request, &constants)?;
    Ok(Question::of_read(&resolved, prepared, command))
}

async fn answer(
    context: &Context<'_>,
    mut question: Question<'_>,
    verbosity: Verbosity,
) -> Result<Reply> {
    let written = question.written.as_ref().map(|resolved| resolved.namespace.clone());
    let redacted = |error| match &written {
        Some(namespace) => context.redact_error(namespace, error),
        None => error,
    };
    let ran = match verbosity {
        Verbosity::QueryPlanner => None,
        _ => Some(execute(context, &mut question).await.map_err(redacted)?),
    };
    if question.is_pipeline {
        window::take_in(&mut question.prepared.plan);
    }
    let others = match verbosity {
        Verbosity::AllPlansExecution => {
            let trials = Trials::of(context, &question)?;
            Some(trials.run(context).await.map_err(redacted)?)
        }
        _ => None,
    };
    Ok(Reply::with(|reply| {
        shape::append(reply, context, &question, ran.as_ref(), others.as_deref());
    }))
}

/// Runs the query to collect execution statistics, discarding its results.
async fn execute(context: &Context<'_>, question: &mut Question<'_>) -> Result<Ran> {
    let (prepared, update) = (&mut question.prepared, question.update.as_ref());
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
    let figures = &context.operation.figures;
    let docs = figures.docs_examined.load(Ordering::Relaxed);
    let keys = match prepared.plan.is_on_rows_by_id() {
        true => docs,
        false => figures.keys_examined.load(Ordering::Relaxed),
    };
    Ok(Ran {
        returned,
        modified,
        upserts: returned == 0 && update.is_some_and(|update| update.upserts),
        found: prepared.query.found(),
        used_disk: figures.used_disk.load(Ordering::Relaxed),
        keys,
        docs,
        millis: i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX),
    })
}
