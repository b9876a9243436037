//! The `getMore` command.

#[cfg(test)]
mod tests;

use super::batch::{ReplyBatch, fill, reply};
use super::idle_spill::spill_if_needed;
use quire_bson::fields::is_absent;
use quire_bson::{FieldReader, RawValue};
use quire_compat::stable_api::Api;
use quire_errors::{Code, CommandError, Result};
use quire_execution::Query;
use quire_execution::wait::{Either, race};
use quire_failpoints::FailPointRequest;
use quire_oplog::oplog_view;
use quire_request::command::{Audit, Authorization, DataUse, OperationClass};
use quire_request::reply::Reply;
use quire_security::access_control::is_still_allowed;
use quire_server_state::scripts::check;
use quire_server_state::{Command, Context, Handler};
use quire_transactions::checkouts::TransactionStatement;
use quire_transactions::cursors::Cursor;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

pub const COMMAND: Command = Command::new(
    "getMore",
    "Returns the next batch of a cursor",
    Authorization::AnyUser,
    Audit::None,
    DataUse::ContinuesCursor,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.counted_as(OperationClass::GetMore)
.in_api(Api::V1);

/// How long an `awaitData` cursor waits for a document if `maxTimeMS` is not set.
const AWAIT_DATA: Duration = Duration::from_secs(1);

struct Request {
    id: i64,
    namespace: String,
    batch_size: Option<u64>,
}

impl Request {
    fn read(context: &Context<'_>) -> Result<Request> {
        let mut arguments = context.arguments()?;
        let RawValue::Int64(id) = context.target() else {
            return Err(arguments.wrong_target(context.target(), "long"));
        };
        let collection = arguments.str("collection")?;
        if collection.is_empty() {
            return Err(CommandError::invalid_namespace(format!(
                "Invalid namespace specified '{}.'",
                context.database()
            )));
        }
        let namespace = format!("{}.{collection}", context.database());
        let batch_size = arguments.optional_count("batchSize")?.filter(|size| *size > 0);
        check_log_position(&mut arguments)?;
        arguments.flag("includeQueryStatsMetrics")?;
        arguments.finish()?;
        Ok(Request { id, namespace, batch_size })
    }
}

/// Validates the replication fields that MongoDB's oplog fetcher sends. Quire does not replicate
/// through cursors, so they are unused.
fn check_log_position(arguments: &mut FieldReader<'_>) -> Result<()> {
    check_long(arguments, "term")?;
    let Some(known) = arguments.optional_doc("lastKnownCommittedOpTime")? else { return Ok(()) };
    let mut known = FieldReader::arguments("OpTimeBase", known)?;
    match known.take("ts").filter(|time| !is_absent(*time)) {
        Some(RawValue::Timestamp { .. }) => check_long(&mut known, "t"),
        Some(other) => Err(known.wrong_type("ts", other, "timestamp")),
        None => Err(known.missing("ts")),
    }
}

fn check_long(arguments: &mut FieldReader<'_>, name: &str) -> Result<()> {
    match arguments.take(name).filter(|value| !is_absent(*value)) {
        None | Some(RawValue::Int64(_)) => Ok(()),
        Some(other) => Err(arguments.wrong_type(name, other, "long")),
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let request = Request::read(context)?;
    let server = context.server;
    context.operation.stats.cursor.store(request.id, Ordering::Relaxed);
    let lsid = context.generic.lsid.as_ref();
    let owner = (lsid, context.transaction.map(TransactionStatement::number));
    let mut held =
        server.cursors().check_out(request.id, &request.namespace, owner, context.operation)?;
    let cursor = held.get()?;
    check_allowed(context, cursor)?;
    // From here on, errors are reported with the command that opened the cursor.
    let _ = context.operation.stats.originating.set(cursor.originating.clone());
    if let Some(record) = &cursor.query_record {
        let _ = context.query_record.set(record.clone());
    }
    after_cursor_checkout(context)?;
    let began = Instant::now();
    begin(context, cursor)?;
    let batch = match next_or_awaited(context, cursor, request.batch_size).await {
        Ok(batch) => batch,
        Err(rejection) if cursor.held_back.is_some() => {
            // There is no memory for the reply. The cursor is kept, so the client can retry.
            held.put_back()?;
            return Err(rejection);
        }
        Err(error) => return Err(error),
    };
    cursor.left = cursor.left.map(|left| left.saturating_sub(batch.count()));
    cursor.usage.read(context.server.now_millis(), batch.count());
    cursor.time_left = cursor.time_left.map(|left| left.saturating_sub(began.elapsed()));
    let ended = batch.ended && cursor.query.is_over()
        || !cursor.tailable && (batch.ended || cursor.left == Some(0));
    let id = if ended { 0 } else { request.id };
    if !ended {
        spill_if_needed(context, &mut cursor.query).await?;
        held.put_back()?;
    }
    let mut reply = reply(context, batch, id, &request.namespace);
    reply.more = !ended && context.request.exhaust_allowed();
    Ok(reply)
}

/// Rechecks the privileges that opened the cursor, so that a user who has lost them cannot keep
/// reading, for example from a change stream.
fn check_allowed(context: &Context<'_>, cursor: &Cursor) -> Result<()> {
    match is_still_allowed(context.server.security(), context.client, &cursor.required_privileges)?
    {
        true => Ok(()),
        false => Err(CommandError::new(
            Code::Unauthorized,
            format!("not authorized for getMore with cursor id {}", cursor.id),
        )),
    }
}

/// Restores the cursor's state into this operation: scripts, snapshot, API parameters and remaining
/// time limit.
fn begin(context: &Context<'_>, cursor: &Cursor) -> Result<()> {
    cursor.scripts.iter().for_each(|scripts| scripts.resume(check(context.operation)));
    let operation = context.operation;
    context.concerns.set_snapshot(cursor.snapshot.clone());
    context.generic.api.check_same(&cursor.api)?;
    operation.stats.note_plan(cursor.plan_summary.clone());
    operation.stats.sorts.store(cursor.query.sorts(), Ordering::Relaxed);
    if context.generic.max_time_millis.is_some() && !cursor.await_data {
        return Err(CommandError::bad_value(
            "cannot set maxTimeMS on getMore command for a non-awaitData cursor",
        ));
    }
    if let Some(left) = cursor.time_left.filter(|_| !cursor.await_data) {
        context.server.limit(operation, left);
    }
    operation.check()
}

async fn next_batch(
    context: &Context<'_>,
    cursor: &mut Cursor,
    batch_size: Option<u64>,
) -> Result<ReplyBatch> {
    let wanted = match (batch_size, cursor.left) {
        (Some(size), Some(left)) => Some(size.min(left)),
        (size, left) => size.or(left),
    };
    if cursor.tailable {
        cursor.query.resume_tailing();
    }
    fill(context, ReplyBatch::begin("nextBatch"), &mut cursor.query, &mut cursor.held_back, wanted)
        .await
}

/// Returns whether an `awaitData` cursor should wait: its batch is empty and it has read all
/// currently available data.
fn may_wait(batch: &ReplyBatch, query: &Query) -> bool {
    let is_at_end = batch.ended || !query.is_change_stream();
    batch.count() == 0 && is_at_end && !query.is_over()
}

/// Returns the next batch. An `awaitData` cursor with no results waits until documents arrive or
/// the timeout expires.
async fn next_or_awaited(
    context: &Context<'_>,
    cursor: &mut Cursor,
    batch_size: Option<u64>,
) -> Result<ReplyBatch> {
    if !cursor.await_data {
        return next_batch(context, cursor, batch_size).await;
    }
    let ends = Instant::now() + context.generic.time_limit().unwrap_or(AWAIT_DATA);
    let own = cursor.query.wake_signal();
    // Wait on the replicated group: the oplog reflects its log, despite being in the `local`
    // database.
    let group = match cursor.namespace == oplog_view::NAMESPACE {
        true => context.server.groups().replicated(),
        false => context.group(),
    };
    let signal = own.as_ref().unwrap_or(group.sequencer.applied_signal());
    loop {
        // Read the notification count before running the query, so that a write between the query
        // and the wait is not missed.
        let generation = signal.generation();
        let left = ends.saturating_duration_since(Instant::now());
        // Poll a change stream only if it may have new events, or at the timeout, when it must
        // report its resume token.
        if own.is_none() || left.is_zero() || cursor.query.may_have_more() {
            let batch = next_batch(context, cursor, batch_size).await?;
            if left.is_zero() || !may_wait(&batch, &cursor.query) {
                return Ok(batch);
            }
        }
        let wakeup = race(signal.changed_since(generation), context.server.host().sleep(left));
        if let Either::First(()) = context.operation.stats.wait(wakeup).await {
            context.operation.check()?;
            check_allowed(context, cursor)?;
        }
    }
}

/// Evaluates the `failGetMoreAfterCursorCheckout` fail point, after `getMore` has checked out its
/// cursor.
fn after_cursor_checkout(context: &Context<'_>) -> Result<()> {
    let point = &context.server.failpoints().fail_get_more_after_cursor_checkout;
    if !point.is_on() {
        return Ok(());
    }
    let (client, operation) = (context.client, context.operation);
    let request = FailPointRequest {
        command: operation.command.name,
        aliases: &[],
        namespace: &operation.namespace,
        app_name: client.app_name(),
        thread: &client.name(),
        is_internal: client.is_internal(),
    };
    let Some(injected) = point.enter_if(|data| data.applies_to(&request)) else { return Ok(()) };
    if injected.close_connection {
        operation.hang_up();
    }
    Err(injected.error())
}
