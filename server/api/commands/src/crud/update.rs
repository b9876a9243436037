//! The `update` command, including upserts.

use super::write_batch::{StatementBatch, WriteReport, is_ordered};
use super::write_privileges::{add_bypass_privilege, add_update_privileges, update_actions};
use super::{collation, statements, write_reply};
use quire_bson::{Bson, DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_compat::emulated_version::dollar_names;
use quire_compat::stable_api::{Api, check_written};
use quire_errors::{Code, CommandError, Result};
use quire_execution::check_writable;
use quire_execution::writes::{self, Selection, UpdateStatement, Updated, WriteContext};
use quire_query::pipeline::check_stage_names;
use quire_query::update::{Update, UpdateOptions, check_upsert_filter};
use quire_query::{Constants, ValueOrder};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, OperationClass, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::profiler::StatementTimer;
use quire_server_state::{Command, Context, Handler};
use quire_telemetry::operation_report::FinishedStatement;
use quire_transactions::retryable_writes;
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub const COMMAND: Command = Command::new(
    "update",
    "Updates or upserts documents",
    Authorization::ByRequest(Resource::Collection, &[PrivilegeAction::Update], required_privileges),
    Audit::DocumentWrites,
    DataUse::Writes,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.counted_as(OperationClass::Update)
.in_api(Api::V1.with_nested_check(check_written));

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    add_update_privileges(&request.target(), &request.documents("updates"), privileges);
    add_bypass_privilege(request, privileges);
    Ok(())
}

pub(super) struct UpdateArguments<'a> {
    pub(super) source: RawDoc<'a>,
    pub(super) filter: RawDoc<'a>,
    pub(super) update: RawValue<'a>,
    pub(super) variables: Option<RawDoc<'a>>,
    pub(super) collation: Option<ValueOrder>,
    pub(super) sort: Option<RawDoc<'a>>,
    pub(super) hint: Option<RawValue<'a>>,
    pub(super) array_filters: Option<RawDoc<'a>>,
    pub(super) multi: bool,
    pub(super) upsert: bool,
}

impl<'a> UpdateArguments<'a> {
    pub(super) fn read(doc: RawDoc<'a>) -> Result<UpdateArguments<'a>> {
        let mut arguments = FieldReader::arguments("update.updates", doc)?;
        let filter = arguments.doc("q")?;
        let update = take_modification(&mut arguments, "u")?;
        // As in MongoDB, reject unknown pipeline stages before running any statement.
        if let RawValue::Array(stages) = update {
            check_stage_names(stages)?;
        }
        let statement = UpdateArguments {
            source: doc,
            filter,
            update,
            variables: arguments.optional_doc("c")?,
            collation: collation::take(&mut arguments)?,
            sort: arguments.optional_doc("sort")?,
            hint: statements::hint(&mut arguments)?,
            array_filters: statements::array_filters(&mut arguments)?,
            multi: arguments.optional_bool("multi")?.unwrap_or(false),
            upsert: arguments.optional_bool("upsert")?.unwrap_or(false),
        };
        arguments.finish()?;
        Ok(statement)
    }

    pub(super) fn parse(&self, constants: &Arc<Constants>) -> Result<UpdateStatement> {
        if self.multi && self.sort.is_some_and(|sort| !sort.is_empty()) {
            return Err(CommandError::failed_to_parse("Cannot specify sort with multi=true"));
        }
        if self.upsert {
            check_upsert_filter(self.filter)?;
        }
        let constants = collation::of_statement(constants, self.collation.as_ref());
        let constants = self.with_variables(&constants)?;
        let options = UpdateOptions { array_filters: self.array_filters, multi: self.multi };
        Ok(UpdateStatement {
            update: Update::parse(self.update, &constants, options)?,
            selection: Selection::parse(self.filter, self.sort, self.hint, &constants)?,
            multi: self.multi,
            upsert: self.upsert,
            validate: None,
        })
    }

    fn to_log_document(&self) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_doc("q", self.filter).append("u", self.update);
        b.append_bool("multi", self.multi).append_bool("upsert", self.upsert);
        statements::append_options(&mut b, self.source);
        b.finish()
    }

    /// Adds the variables of the statement's `c` field to the constants, as literals.
    fn with_variables(&self, constants: &Arc<Constants>) -> Result<Arc<Constants>> {
        let Some(variables) = self.variables else { return Ok(constants.clone()) };
        if !matches!(self.update, RawValue::Array(_)) {
            return Err(CommandError::new(
                Code::Location(51198),
                "Constant values may only be specified for pipeline updates",
            ));
        }
        let mut own = Constants::clone(constants);
        for variable in variables {
            own.variables.bind(variable.key(), Some(variable.value().to_bson()));
        }
        Ok(Arc::new(own))
    }
}

pub(super) fn take_modification<'a>(
    arguments: &mut FieldReader<'a>,
    name: &str,
) -> Result<RawValue<'a>> {
    let update = arguments.take(name).ok_or_else(|| arguments.missing(name))?;
    if !matches!(update, RawValue::Document(_) | RawValue::Array(_)) {
        return Err(CommandError::failed_to_parse(
            "Update argument must be either an object or an array",
        ));
    }
    Ok(update)
}

#[derive(Default)]
struct Totals {
    matched: u64,
    modified: u64,
    upserted: Vec<(usize, Bson)>,
}

impl Totals {
    fn add(&mut self, index: usize, updated: Updated) {
        self.matched = self.matched.saturating_add(updated.matched);
        self.modified = self.modified.saturating_add(updated.modified);
        self.upserted.extend(updated.upserted.map(|id| (index, id)));
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    check_writable(&namespace)?;
    let mut arguments = context.arguments()?;
    let documents = statements::read(context, &mut arguments, "updates")?;
    let ordered = is_ordered(context, arguments.optional_bool("ordered")?);
    let bypass_validation = arguments.flag("bypassDocumentValidation")?;
    arguments.flag("bypassEmptyTsReplacement")?;
    let variables = arguments.optional_doc("let")?;
    arguments.finish()?;
    let statements = documents.into_iter().map(UpdateArguments::read);
    let statements: Vec<_> = statements.collect::<Result<_>>()?;
    let mut batch = StatementBatch::begin(context, statements.len(), ordered).await?;
    let order = collation::of_collection(context, &namespace);
    let constants = context.constants(variables, order)?;
    let actions = update_actions(statements.iter().any(|statement| statement.upsert));
    let writer = context.writer(&namespace, actions, &constants, bypass_validation)?;
    let mut totals = Totals::default();
    for (index, statement) in statements.iter().enumerate() {
        let outcome = match batch.earlier_result(index, retryable_writes::updated)? {
            Some(updated) => Ok(updated),
            None => {
                let more_follows = index.saturating_add(1) < statements.len();
                let writer = batch.writer(writer, index, more_follows);
                execute(context, &writer, statement).await
            }
        };
        match outcome {
            Ok(updated) => totals.add(index, updated),
            Err(error) => batch.failed(index, error)?,
        }
        if batch.is_over() {
            break;
        }
    }
    Ok(reply(context, &totals, batch.finish().await?))
}

/// Executes one statement and records it for the log and the profiler.
pub(super) async fn execute(
    context: &Context<'_>,
    writer: &WriteContext<'_>,
    statement: &UpdateArguments<'_>,
) -> Result<Updated> {
    let timer = StatementTimer::begin(context);
    let outcome = update(context, writer, statement).await;
    let describe = || {
        let (document, error) = (statement.to_log_document(), outcome.as_ref().err());
        FinishedStatement::new(OperationClass::Update, writer.namespace, document, error)
    };
    timer.end(context, writer.namespace.database(), describe).await;
    outcome
}

async fn update(
    context: &Context<'_>,
    writer: &WriteContext<'_>,
    statement: &UpdateArguments<'_>,
) -> Result<Updated> {
    context.server.counters().update.fetch_add(1, Ordering::Relaxed);
    if statement.multi {
        retryable_writes::reject_multi(writer, "multi=true")?;
    }
    dollar_names::check_update(context.server.info().emulated_version, statement.update)?;
    let updated = writes::update(writer, &statement.parse(writer.constants)?).await;
    let updated = updated.map_err(|error| context.redact_error(writer.namespace, error))?;
    count(context, &updated);
    Ok(updated)
}

fn count(context: &Context<'_>, updated: &Updated) {
    let metrics = &context.operation.stats;
    let counters = context.server.counters();
    metrics.matched.fetch_add(updated.matched, Ordering::Relaxed);
    metrics.modified.fetch_add(updated.modified, Ordering::Relaxed);
    counters.docs_updated.fetch_add(updated.modified, Ordering::Relaxed);
    if updated.upserted.is_some() {
        metrics.upserted.fetch_add(1, Ordering::Relaxed);
        counters.docs_inserted.fetch_add(1, Ordering::Relaxed);
    }
}

fn reply(context: &Context<'_>, totals: &Totals, mut written: WriteReport<'_>) -> Reply {
    let count = |n: u64| i32::try_from(n).unwrap_or(i32::MAX);
    let n = totals.matched.saturating_add(totals.upserted.len() as u64);
    write_reply::answer(context, |reply| {
        reply.append_i32("n", count(n));
        if !totals.upserted.is_empty() {
            reply.append_array("upserted", |list| {
                for (index, id) in &totals.upserted {
                    list.push_with(|entry| {
                        entry.append_i32("index", count(*index as u64));
                        entry.append_bson("_id", id);
                    });
                }
            });
        }
        written.append_errors(reply);
        reply.append_i32("nModified", count(totals.modified));
        written.append_retried(reply);
    })
}

#[cfg(test)]
mod tests;
