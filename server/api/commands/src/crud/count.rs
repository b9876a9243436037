//! The `count` command.

#[cfg(test)]
mod tests;

use super::batch::each;
use super::collation;
use super::preparation::{PreparedQuery, ResultKind, hint, prepare_query};
use quire_bson::{ArrayBuilder, RawDoc, RawValue};
use quire_compat::stable_api::Api;
use quire_documents::Collection;
use quire_errors::{CommandError, Result};
use quire_execution::local_failure;
use quire_query::{Constants, ValueOrder};
use quire_request::arguments::read_arguments;
use quire_request::command::{
    Audit, Authorization, DataUse, PrivilegeAction, ReadLevels, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::views::{self, ResolvedNamespace};
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "count",
    "Counts the documents that match a query",
    Authorization::On(Resource::Collection, &[PrivilegeAction::Find]),
    Audit::None,
    DataUse::Reads(ReadLevels::AllButSnapshot),
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_api(Api::V1);

pub struct CountRequest<'a> {
    pub filter: RawDoc<'a>,
    pub limit: Option<u64>,
    pub skip: u64,
    pub hint: Option<RawValue<'a>>,
    pub collation: Option<ValueOrder>,
}

impl<'a> CountRequest<'a> {
    pub fn read(body: RawDoc<'a>) -> Result<CountRequest<'a>> {
        let mut arguments = read_arguments("count", body)?;
        let limit = arguments.optional_i64("limit")?.unwrap_or(0);
        if limit == i64::MIN {
            return Err(CommandError::bad_value("Limit value for count cannot be min long"));
        }
        let request = CountRequest {
            filter: arguments.optional_doc("query")?.unwrap_or(RawDoc::EMPTY),
            // A negative limit (legacy single-batch syntax) counts as its absolute value.
            limit: Some(limit.unsigned_abs()).filter(|limit| *limit > 0),
            skip: arguments.optional_count("skip")?.unwrap_or(0),
            hint: arguments.take("hint"),
            collation: collation::take(&mut arguments)?,
        };
        arguments.ignore("fields");
        arguments.ignore("queryOptions");
        arguments.flag("mirrored")?;
        arguments.finish()?;
        Ok(request)
    }

    /// Applies `skip` and `limit` to a total count.
    fn apply_skip_and_limit(&self, all: u64) -> u64 {
        let rest = all.saturating_sub(self.skip);
        self.limit.map_or(rest, |limit| rest.min(limit))
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let request = CountRequest::read(context.body())?;
    let resolved = views::resolve(context, namespace)?;
    let order = resolved.order(request.collation.clone())?;
    let constants = context.constants(None, order)?;
    if !resolved.is_view && request.filter.is_empty() && request.hint.is_none() {
        let all = document_count(context, resolved.collection.as_deref())?;
        context.operation.stats.note_plan("RECORD_STORE_FAST_COUNT");
        return Ok(answer(request.apply_skip_and_limit(all)));
    }
    let mut prepared = prepare(context, &resolved, &request, &constants)?;
    context.operation.stats.note_plan(prepared.summary);
    let mut count = 0u64;
    each(context, &mut prepared.query, |_| {
        count = count.saturating_add(1);
        Ok(())
    })
    .await?;
    Ok(answer(count))
}

/// Plans a count as a pipeline whose output documents are counted.
pub fn prepare(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    request: &CountRequest<'_>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    let number = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let mut stages = ArrayBuilder::detached();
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
    let hint = hint(request.hint)?;
    let stages = stages.finish();
    let filter = request.filter;
    prepare_query(
        context,
        resolved,
        filter,
        stages.as_raw(),
        ResultKind::Number,
        hint.as_ref(),
        constants,
    )
}

fn answer(count: u64) -> Reply {
    Reply::with(|reply| {
        match i32::try_from(count) {
            Ok(n) => reply.append_i32("n", n),
            Err(_) => reply.append_i64("n", i64::try_from(count).unwrap_or(i64::MAX)),
        };
    })
}

/// Returns the collection's stored document count, without scanning.
fn document_count(context: &Context<'_>, collection: Option<&Collection>) -> Result<u64> {
    let Some(collection) = collection else { return Ok(0) };
    let reads_now = context.concerns.snapshot().is_none() && context.transaction.is_none();
    let view = if reads_now { context.group().documents.view() } else { context.view()? };

    // `$out` or a rename may have replaced the collection since its name was resolved.
    let Some(current) = view.catalog().find(&collection.namespace) else { return Ok(0) };
    Ok(view.counts(current.id).map_err(local_failure)?.documents)
}

pub fn is_empty(context: &Context<'_>, collection: Option<&Collection>) -> Result<bool> {
    Ok(document_count(context, collection)? == 0)
}
