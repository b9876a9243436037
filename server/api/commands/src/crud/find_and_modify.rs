//! The `findAndModify` command: updates or deletes one document and returns it.

use super::collation;
use super::write_batch::{StatementBatch, WriteReport};
use super::write_privileges::{add_bypass_privilege, update_actions};
use parking_lot::Mutex;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_compat::emulated_version::dollar_names;
use quire_compat::stable_api::{Api, check_written};
use quire_documents::{FindAndModifyChange, StatementResult};
use quire_errors::{CommandError, Result};
use quire_execution::writes::{self, FoundAndModified, Selection, UpdateStatement};
use quire_execution::{check_writable, filter_for};
use quire_query::expression::Env;
use quire_query::filter::Filter;
use quire_query::projection::{Projection, ProjectionMode};
use quire_query::update::{Update, UpdateOptions, check_upsert_filter};
use quire_query::{Constants, MetadataKind, PipelineRow, ValueOrder};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_transactions::retryable_writes::{self, RetriedFindAndModify};
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub const COMMAND: Command = Command::new(
    "findAndModify",
    "Updates or deletes one document and returns it",
    Authorization::ByRequest(
        Resource::Collection,
        &[PrivilegeAction::Find, PrivilegeAction::Update],
        required_privileges,
    ),
    Audit::DocumentWrites,
    DataUse::Writes,
    Handler::Async(|context| Box::pin(run(context))),
)
.with_aliases(&["findandmodify"])
.on_collection()
.in_transactions()
.in_api(Api::V1.with_nested_check(check_written));

fn required_privileges(
    requested: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let change = match requested.has_flag("remove") {
        true => PrivilegeAction::Remove,
        false => PrivilegeAction::Update,
    };
    privileges.add(requested.target(), &[PrivilegeAction::Find, change]);
    if requested.has_flag("upsert") {
        privileges.add(requested.target(), &[PrivilegeAction::Insert]);
    }
    add_bypass_privilege(requested, privileges);
    Ok(())
}

struct Request<'a> {
    filter: RawDoc<'a>,
    sort: Option<RawDoc<'a>>,
    hint: Option<RawValue<'a>>,
    fields: Option<RawDoc<'a>>,
    update: Option<RawValue<'a>>,
    array_filters: Option<RawDoc<'a>>,
    remove: bool,
    new: bool,
    upsert: bool,
    bypass_validation: bool,
    variables: Option<RawDoc<'a>>,
    collation: Option<ValueOrder>,
}

impl<'a> Request<'a> {
    fn read(context: &Context<'a>) -> Result<Request<'a>> {
        let mut arguments = context.arguments()?;
        let present = |value: &RawValue<'_>| !matches!(value, RawValue::Null | RawValue::Undefined);
        let update = arguments.take("update").filter(present);
        let collation = collation::take(&mut arguments)?;
        let request = Request {
            filter: arguments.optional_doc("query")?.unwrap_or(RawDoc::EMPTY),
            sort: arguments.optional_doc("sort")?,
            hint: arguments.take("hint"),
            fields: arguments.optional_doc("fields")?,
            update,
            array_filters: arguments.optional_array("arrayFilters")?,
            remove: arguments.flag("remove")?,
            new: arguments.flag("new")?,
            upsert: arguments.flag("upsert")?,
            bypass_validation: arguments.flag("bypassDocumentValidation")?,
            variables: arguments.optional_doc("let")?,
            collation,
        };
        arguments.flag("bypassEmptyTsReplacement")?;
        arguments.finish()?;
        request.check()?;
        if request.upsert {
            check_upsert_filter(request.filter)?;
        }
        Ok(request)
    }

    /// Returns the `findAndModify` options that a retry must repeat exactly, for comparison with
    /// those of the first attempt.
    fn requested(&self) -> RetriedFindAndModify {
        RetriedFindAndModify { remove: self.remove, upsert: self.upsert, new: self.new }
    }

    fn check(&self) -> Result<()> {
        let reject = |message: &str| Err(CommandError::failed_to_parse(message));
        if !self.remove {
            return match self.update {
                Some(_) => Ok(()),
                None => reject("Either an update or remove=true must be specified"),
            };
        }
        if self.update.is_some() {
            return reject("Cannot specify both an update and remove=true");
        }
        if self.array_filters.is_some() {
            return reject("Cannot specify arrayFilters and remove=true");
        }
        if self.upsert {
            return reject("Cannot specify both upsert=true and remove=true ");
        }
        if self.new {
            return reject(
                "Cannot specify both new=true and remove=true; 'remove' always returns the deleted \
                 document",
            );
        }
        Ok(())
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    check_writable(&namespace)?;
    let request = Request::read(context)?;
    // Check the `find` privilege even for a retried write, since a retry returns the document saved
    // by the first attempt.
    context.require_on(&namespace, &[PrivilegeAction::Find])?;
    let mut batch = StatementBatch::begin(context, 1, true).await?;
    let result_builder = |result: &StatementResult| {
        retryable_writes::find_and_modify_reply(result, request.requested()).cloned()
    };
    if let Some(earlier) = batch.earlier_result(0, result_builder)? {
        return Ok(reply(&earlier, &batch.finish().await?));
    }
    let own = || collation::of_collection(context, &namespace);
    let order = request.collation.clone().unwrap_or_else(own);
    let constants = context.constants(request.variables, order)?;
    // Parse the filter first, because it determines which metadata the projection may use.
    let selection = Selection::parse(request.filter, request.sort, request.hint, &constants)?;
    let projection = projection(&request, &constants)?;
    let mut filter = selection.filter().clone();
    if projection.is_some()
        && filter.searches_text()
        && let Some(collection) = context.newest_catalog().find(&namespace)
    {
        filter = filter_for(collection, filter)?;
    }
    let result_builder =
        ResultBuilder { request: &request, filter, projection, recorded: Mutex::default() };
    let show = |found: &FoundAndModified| result_builder.result(found);
    let actions = match request.update {
        Some(_) => update_actions(request.upsert),
        None => &[PrivilegeAction::Remove],
    };
    let writer = context.writer(&namespace, actions, &constants, request.bypass_validation)?;
    let writer = batch.writer_with_result(writer, &show);
    let found = match request.update {
        Some(update) => {
            dollar_names::check_update(context.server.info().emulated_version, update)?;
            let options = UpdateOptions { array_filters: request.array_filters, multi: false };
            let update = Update::parse(update, &constants, options)?;
            let upsert = request.upsert;
            let statement =
                UpdateStatement { selection, update, multi: false, upsert, validate: None };
            writes::find_and_modify(&writer, &statement).await?
        }
        None => writes::find_and_remove(&writer, &selection).await?,
    };
    record_metrics(context, &found);
    let answer = match result_builder.take_recorded(&found) {
        Some(recorded) => recorded,
        None => result_builder.answer(&found)?,
    };
    Ok(reply(&answer, &batch.finish().await?))
}

struct ResultBuilder<'a> {
    request: &'a Request<'a>,
    filter: Arc<Filter>,
    projection: Option<Projection>,
    /// The result most recently built for a retryable write, cached so that the reply can reuse it.
    recorded: Mutex<Option<DocBuf>>,
}

impl ResultBuilder<'_> {
    /// Takes the reply that was stored for retries, or `None` if the command changed nothing.
    fn take_recorded(&self, found: &FoundAndModified) -> Option<DocBuf> {
        let is_deleted = found.before.is_some() && found.after.is_none();
        let is_recorded = found.modified || is_deleted || found.upserted.is_some();
        self.recorded.lock().take().filter(|_| is_recorded)
    }

    /// Builds the `findAndModify` result that is stored with the write, so that a retry can return
    /// it.
    fn result(&self, found: &FoundAndModified) -> Result<StatementResult> {
        let change = match (&found.upserted, &found.after) {
            (Some(_), _) => FindAndModifyChange::Upserted,
            (None, Some(_)) => FindAndModifyChange::Updated,
            (None, None) => FindAndModifyChange::Deleted,
        };
        let (after, reply) = (self.request.new, self.answer(found)?);
        *self.recorded.lock() = Some(reply.clone());
        Ok(StatementResult::FindAndModify { change, after, reply })
    }

    /// Builds the `lastErrorObject` and `value` fields.
    fn answer(&self, found: &FoundAndModified) -> Result<DocBuf> {
        let value = self.value(found)?;
        let mut answer = DocBuilder::new();
        answer.append_with("lastErrorObject", |last| {
            let any = found.before.is_some() || found.upserted.is_some();
            last.append_i32("n", i32::from(any));
            if !self.request.remove {
                last.append_bool("updatedExisting", found.before.is_some());
            }
            if let Some(id) = &found.upserted {
                last.append_bson("upserted", id);
            }
        });
        match &value {
            Some(doc) => answer.append_doc("value", doc.as_raw()),
            None => answer.append("value", RawValue::Null),
        };
        Ok(answer.finish())
    }

    fn value(&self, found: &FoundAndModified) -> Result<Option<DocBuf>> {
        let result_builder = if self.request.new { &found.after } else { &found.before };
        let Some(doc) = result_builder else { return Ok(None) };
        let Some(projection) = &self.projection else { return Ok(Some(doc.as_raw().into())) };
        let position = match projection.needs_position() {
            true => {
                let matched = found.before.as_ref().unwrap_or(doc);
                self.filter.matched_position(matched.as_raw())?
            }
            false => None,
        };
        // `$meta` projections describe the document before the update, even if the updated document
        // is returned.
        let mut meta = DocBuilder::new();
        if let Some(matched) = &found.before {
            self.filter.append_metadata(matched.as_raw(), &mut meta)?;
        }
        let meta = meta.finish();
        let row = PipelineRow { doc: doc.as_raw(), meta: meta.as_raw() };
        let mut projected = DocBuilder::new();
        projection.apply_into(Env::of(row), position, &mut projected)?;
        Ok(Some(projected.finish()))
    }
}

fn projection(request: &Request<'_>, constants: &Arc<Constants>) -> Result<Option<Projection>> {
    let Some(fields) = request.fields.filter(|fields| !fields.is_empty()) else { return Ok(None) };
    // `findAndModify`, unlike `find`, accepts a `textScore` projection without a `$text` filter;
    // MongoDB then omits the field.
    constants.metadata.add(MetadataKind::TextScore);
    Projection::parse(fields, Some(request.filter), constants, ProjectionMode::Find).map(Some)
}

fn record_metrics(context: &Context<'_>, found: &FoundAndModified) {
    let metrics = &context.operation.stats;
    let counters = context.server.counters();
    let one = |counter: &std::sync::atomic::AtomicU64| counter.fetch_add(1, Ordering::Relaxed);
    match (&found.before, &found.after) {
        (Some(_), Some(_)) => {
            one(&metrics.matched);
            if found.modified {
                one(&metrics.modified);
                one(&counters.docs_updated);
            }
        }
        (Some(_), None) => {
            one(&metrics.deleted);
            one(&counters.docs_deleted);
        }
        (None, Some(_)) => {
            one(&metrics.upserted);
            one(&counters.docs_inserted);
        }
        (None, None) => {}
    }
}

fn reply(answer: &DocBuf, written: &WriteReport<'_>) -> Reply {
    Reply::with(|reply| {
        for element in answer.as_raw() {
            reply.append_element(element);
        }
        written.append_retried_one(reply);
    })
}

#[cfg(test)]
mod tests;
