//! The `aggregate` command.

mod change_stream;
mod forwarding;
mod list_sessions;
mod query_stats;
pub(super) mod search;
mod sinks;
mod sources;
mod stage_privileges;
#[cfg(test)]
mod tests;

use super::batch::{CursorOptions, ReplyBatch, open_cursor, reply};
use super::preparation::{PreparedQuery, hint, prepare_resolved};
use super::{collation, explain};
use crate::crud::query_settings::store::apply;
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_change_streams::is_change_stream;
use quire_compat::stable_api::{Api, check_pipeline};
use quire_errors::{Code, CommandError, Result};
use quire_query::pipeline::{Pipeline, ends_in_sink};
use quire_query::{Constants, ValueOrder};
use quire_request::arguments::read_arguments;
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, ReadConcernLevel, ReadLevels,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, views};
pub(crate) use sinks::PipelineDocuments;
use sinks::{Sink, SinkContext};
pub use sources::{check_in_view, prepare as prepare_source, prepare_on as prepare_source_on};
pub use stage_privileges::add_pipeline_privileges as demand_stages;
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "aggregate",
    "Runs an aggregation pipeline",
    Authorization::ByRequest(Resource::Collection, &[PrivilegeAction::Find], required_privileges),
    Audit::DocumentWrites,
    DataUse::ReadsOrWrites(ReadLevels::All, writes),
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.checking_read_level(check_read_level)
.in_api(Api::V1.without(UNSTABLE).with_nested_check(stable_stages));

fn required_privileges(
    access: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let stages = access.body().get("pipeline").and_then(RawValue::as_array);
    stage_privileges::add_pipeline_privileges(
        access,
        &access.target(),
        stages.unwrap_or(RawDoc::EMPTY),
        privileges,
    )
}

const UNSTABLE: &[&str] = &[
    "$_requestReshardingResumeToken",
    "collectionUUID",
    "exchange",
    "explain",
    "fromMongos",
    "fromRouter",
    "isMapReduceCommand",
    "needsMerge",
    "runtimeConstants",
];

/// Rejects stages that `apiStrict` does not allow.
fn stable_stages(body: RawDoc<'_>) -> Result<()> {
    let stages = body.get("pipeline").and_then(RawValue::as_array);
    stages.map_or(Ok(()), check_pipeline)
}

/// Returns whether the request writes its output with `$out` or `$merge`.
fn writes(body: RawDoc<'_>) -> bool {
    let stages = body.get("pipeline").and_then(RawValue::as_array);
    stages.is_some_and(ends_in_sink) && !body.get("explain").is_some_and(is_set)
}

fn check_read_level(body: RawDoc<'_>, level: ReadConcernLevel) -> Result<()> {
    let stages = body.get("pipeline").and_then(RawValue::as_array);
    stages.map_or(Ok(()), |stages| sources::check_read_level(stages, level))
}

fn is_set(flag: RawValue<'_>) -> bool {
    flag.as_bool()
        .unwrap_or_else(|| quire_request::arguments::number(flag).is_some_and(|n| n != 0.0))
}

/// The collection name in the cursor namespace of a database-level pipeline.
const DATABASE_TARGET: &str = "$cmd.aggregate";

pub struct AggregateRequest<'a> {
    pub pipeline: RawDoc<'a>,
    pub batch_size: Option<u64>,
    pub explain: bool,
    pub hint: Option<RawValue<'a>>,
    pub variables: Option<RawDoc<'a>>,
    pub collation: Option<ValueOrder>,
    pub bypass_validation: bool,
    pub allow_disk_use: Option<bool>,
}

pub struct PlannedAggregate {
    pub namespace: String,
    pub prepared: PreparedQuery,
    sink: Option<Box<dyn Sink>>,
    constants: Arc<Constants>,
}

impl PlannedAggregate {
    /// Returns whether the pipeline ends in `$out` or `$merge`.
    pub fn writes(&self) -> bool {
        self.sink.is_some()
    }
}

impl<'a> AggregateRequest<'a> {
    /// Parses an `aggregate` command. `explained` is true if the command is wrapped in `explain`.
    pub fn read(body: RawDoc<'a>, explained: bool) -> Result<AggregateRequest<'a>> {
        let mut arguments = read_arguments("aggregate", body)?;
        let pipeline = match arguments.take("pipeline") {
            Some(RawValue::Array(stages)) => stages,
            Some(_) => {
                return Err(CommandError::type_mismatch(
                    "'pipeline' option must be specified as an array",
                ));
            }
            None => return Err(arguments.missing("pipeline")),
        };
        let explain = flag(&mut arguments, "explain")?.unwrap_or(false);
        let cursor = arguments.take("cursor");
        let request = AggregateRequest {
            pipeline,
            batch_size: batch_size(cursor, explain || explained)?,
            explain,
            hint: arguments.take("hint"),
            variables: arguments.optional_doc("let")?,
            collation: collation::take(&mut arguments)?,
            bypass_validation: arguments.flag("bypassDocumentValidation")?,
            allow_disk_use: flag(&mut arguments, "allowDiskUse")?,
        };
        for ignored in
            ["fromMongos", "needsMerge", "isMapReduceCommand", "querySettings", "fromRouter"]
        {
            arguments.ignore(ignored);
        }
        arguments.finish()?;
        Ok(request)
    }
}

/// Parses an optional boolean argument, rejecting null.
fn flag(arguments: &mut FieldReader<'_>, name: &'static str) -> Result<Option<bool>> {
    match arguments.take(name) {
        None => Ok(None),
        Some(RawValue::Boolean(flag)) => Ok(Some(flag)),
        Some(wrong) => Err(arguments.wrong_type(name, wrong, "bool")),
    }
}

fn batch_size(cursor: Option<RawValue<'_>>, explained: bool) -> Result<Option<u64>> {
    match cursor {
        Some(RawValue::Document(cursor)) => {
            let mut arguments = FieldReader::arguments("cursor", cursor)?;
            let size = arguments.optional_count("batchSize")?;
            arguments.finish()?;
            Ok(size)
        }
        Some(_) => Err(CommandError::type_mismatch("cursor field must be missing or an object")),
        None if explained => Ok(None),
        None => Err(CommandError::failed_to_parse(
            "The 'cursor' option is required, except for aggregate with the explain argument",
        )),
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let request = AggregateRequest::read(context.body(), false)?;
    if context.transaction.is_some() {
        sources::check_in_transaction(request.pipeline, request.explain)?;
    }
    if request.explain {
        if context.generic.write_concern.is_some() {
            return Err(CommandError::failed_to_parse(
                "Aggregation explain does not support the 'writeConcern' option",
            ));
        }
        return explain::aggregate_by_option(context, &request).await;
    }
    if context.operation.is_write && !context.server.groups().accepts_writes() {
        if context.server.groups().is_unreplicated(context.database()) {
            let message = "Cannot write pipeline output to 'local' on a member that is not primary: the \
                 database is not replicated, so the write cannot be forwarded";
            return Err(CommandError::new(Code::CommandNotSupported, message));
        }
        return forwarding::forward_to_primary(context).await;
    }
    apply(context, context.body(), false)?;
    let planned = prepare(context, context.target(), &request)?;
    if planned.writes() {
        return write(context, planned, &request).await;
    }
    let PlannedAggregate { namespace, prepared, .. } = planned;
    // Change streams use tailable, await-data cursors.
    let waits = is_change_stream(request.pipeline);
    let options = CursorOptions {
        batch_size: request.batch_size,
        tailable: waits,
        await_data: waits,
        ..CursorOptions::default()
    };
    open_cursor(context, namespace, prepared.query, prepared.summary, options).await
}

/// Writes the pipeline's output to its `$out` or `$merge` target and replies with an exhausted
/// cursor.
pub async fn write(
    context: &Context<'_>,
    planned: PlannedAggregate,
    request: &AggregateRequest<'_>,
) -> Result<Reply> {
    let PlannedAggregate { namespace, prepared, sink, constants } = planned;
    if let Some(sink) = sink {
        let bypass_validation = request.bypass_validation;
        let access = SinkContext { context, constants: &constants, bypass_validation };
        sinks::fill(&access, sink.as_ref(), prepared).await?;
    }
    Ok(reply(context, ReplyBatch::begin("firstBatch"), 0, &namespace))
}

/// Plans a pipeline on the collection or database that `target` names.
pub fn prepare(
    context: &Context<'_>,
    target: RawValue<'_>,
    request: &AggregateRequest<'_>,
) -> Result<PlannedAggregate> {
    let hint = hint(request.hint)?;
    if is_change_stream(request.pipeline) {
        return change_stream::prepare(context, target, request);
    }
    let access = request.collation.clone();
    let RawValue::String(name) = target else {
        check_database_target(target)?;
        let order = access.unwrap_or_default();
        let constants = context.constants_with(request.variables, order, request.allow_disk_use)?;
        let pipeline = Pipeline::parse(request.pipeline, &constants)?;
        let sink = sink(context, &pipeline, &constants)?;
        let prepared = sources::prepare(context, None, pipeline, &constants)?;
        let namespace = format!("{}.{DATABASE_TARGET}", context.database());
        return Ok(PlannedAggregate { namespace, prepared, sink, constants });
    };
    let namespace = quire_request::namespaces::namespace(context.database(), name)?;
    let shown = namespace.to_string();
    let of_sessions = list_sessions::open(context, &namespace, request.pipeline)?;
    if sources::starts_with_source(request.pipeline) {
        let order = access.unwrap_or_else(|| collation::of_collection(context, &namespace));
        let constants = context.constants_with(request.variables, order, request.allow_disk_use)?;
        let pipeline = Pipeline::parse(request.pipeline, &constants)?;
        let sink = sink(context, &pipeline, &constants)?;
        let catalog = context.catalog()?;
        let prepared = sources::prepare_on(context, &catalog, namespace, pipeline, &constants)?;
        return Ok(PlannedAggregate { namespace: shown, prepared, sink, constants });
    }
    let (resolved, rewritten) = match of_sessions {
        Some((resolved, stages)) => (resolved, Some(stages)),
        None => (views::resolve(context, namespace)?, None),
    };
    let stages = rewritten.as_ref().map_or(request.pipeline, |stages| stages.as_raw());
    let order = resolved.order(access)?;
    let constants = context.constants_with(request.variables, order, request.allow_disk_use)?;
    let pipeline = resolved.parse(stages, &constants)?;
    let sink = sink(context, &pipeline, &constants)?;
    let prepared = prepare_resolved(context, &resolved, pipeline, hint.as_ref(), &constants)?;
    Ok(PlannedAggregate { namespace: shown, prepared, sink, constants })
}

fn sink(
    context: &Context<'_>,
    pipeline: &Pipeline,
    constants: &Arc<Constants>,
) -> Result<Option<Box<dyn Sink>>> {
    // `bypass_validation` is unused during parsing.
    let access = SinkContext { context, constants, bypass_validation: false };
    pipeline.sink().map(|endpoint| sinks::parse(&access, endpoint)).transpose()
}

/// Checks that a database-level pipeline is requested as `aggregate: 1`.
fn check_database_target(target: RawValue<'_>) -> Result<()> {
    if target.is_number() && quire_bson::compare(target, RawValue::Int32(1)).is_eq() {
        return Ok(());
    }
    if target.is_number() {
        return Err(CommandError::failed_to_parse(
            "Invalid command format: the 'aggregate' field must specify a collection name or 1",
        ));
    }
    Err(CommandError::invalid_namespace(format!(
        "collection name has invalid type {}",
        target.type_name()
    )))
}
