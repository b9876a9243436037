//! Command execution: waits for the read concern, joins the transaction, runs the handler and waits
//! for the write concern.
//!
//! Every step can be ended by `maxTimeMS` or an interruption.

use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{BoxedFuture, Either, race};
use quire_execution::writes::ends_command;
use quire_query::abort::catch_abort;
use quire_request::command::DataUse;
use quire_request::compute_pool::{ComputeFuture, compute};
use quire_request::operations::Operation;
use quire_request::reply::{Reply, with_write_concern_error};
use quire_server_state::{Context, Handler};
use quire_transactions::checkouts::TransactionStatement;
use quire_transactions::concerns::{self, WriteActivity};
use quire_transactions::error_labels::TransactionRole;
use quire_transactions::transactions;
use std::future::poll_fn;
use std::pin::{Pin, pin};

/// Executes a command, including the waits for its read and write concern.
pub(super) async fn execute(run: Handler, context: &Context<'_>) -> Result<Reply> {
    if context.concerns.needs_wait(context.server.groups()) {
        return execute_with_concerns(run, context).await;
    }
    run_command(run, context).await
}

async fn run_command(run: Handler, context: &Context<'_>) -> Result<Reply> {
    let role = TransactionRole::of(context.operation.command, context.generic);
    if role == TransactionRole::InTransaction {
        return Box::pin(run_in_transaction(run, context)).await;
    }
    work(run, context).await
}

/// Executes a statement in a transaction. A failure or cancellation aborts the transaction.
async fn run_in_transaction(run: Handler, context: &Context<'_>) -> Result<Reply> {
    let statement = with_deadline(transactions::join(&context.session()), context).await?;
    let worked = run_statement(&statement, run, context).await;
    let reply = worked.map_err(transactions::abort_error)?;
    statement.end();
    Ok(reply)
}

async fn run_statement(
    statement: &TransactionStatement<'_>,
    run: Handler,
    context: &Context<'_>,
) -> Result<Reply> {
    let remaining = statement.time_left(context.server.now_millis());
    let context = context.within(statement);
    // Create the deadline timer lazily, because most transaction statements finish without waiting.
    let time_is_up = async { context.server.host().sleep(remaining).await };
    match race(work(run, &context), time_is_up).await {
        Either::First(outcome) => outcome,
        Either::Second(()) => Err(transactions::lifetime_exceeded()),
    }
}

/// Runs the command's handler, moving it to the compute pool if it runs long.
async fn work(run: Handler, context: &Context<'_>) -> Result<Reply> {
    let operation = context.operation;
    let suspensions = &context.server.operations().suspensions;
    suspensions.check_memory(operation)?;
    suspensions.check_stalls(operation)?;

    let run = match run {
        Handler::Sync(run) => return compute(operation.clone(), || run(context)),
        Handler::Async(run) => run,
    };

    if is_repeatable(operation) {
        operation.deferral.allow();
    }
    // A handler can do work before it returns its future, as for a lookup by `_id`.
    let outcome = match compute(operation.clone(), || Ok(run(context))) {
        Ok(started) => run_in_slices(sliced(started, context), context).await,
        Err(error) => Err(error),
    };
    let is_deferred = operation.deferral.take();
    if outcome.is_ok() || !is_deferred {
        return outcome;
    }

    let mut repeated = sliced(Box::pin(async move { run(context).await }), context);
    repeated.defer();
    Box::pin(run_in_slices(repeated, context)).await
}

/// Returns whether the operation has no effect unless it succeeds.
fn is_repeatable(operation: &Operation) -> bool {
    let is_query =
        matches!(operation.command.data_use, DataUse::Reads(_) | DataUse::ReadsOrWrites(..));
    is_query && !operation.is_write
}

fn sliced<'a, T>(handler: BoxedFuture<'a, T>, context: &Context<'a>) -> ComputeFuture<'a, T> {
    ComputeFuture::new(handler, context.operation.clone(), context.server.compute_pool().as_ref())
}

async fn run_in_slices(
    mut handler: ComputeFuture<'_, Result<Reply>>,
    context: &Context<'_>,
) -> Result<Reply> {
    let abortable = poll_fn(|cx| {
        context.server.operations().suspensions.check_stalls(context.operation)?;
        let step = catch_abort(|| Pin::new(&mut handler).poll(cx))?;
        if step.is_pending() {
            context.operation.deferral.forbid();
        }
        step
    });
    with_deadline(abortable, context).await
}

/// Waits for the read concern, executes the command, then waits for the write concern.
async fn execute_with_concerns(run: Handler, context: &Context<'_>) -> Result<Reply> {
    if context.concerns.needs_wait_before() {
        with_deadline(Box::pin(concerns::wait_for_read_concern(&context.session())), context)
            .await?;
    }
    let outcome = run_command(run, context).await;
    let is_over = match &outcome {
        Ok(reply) => reply.is_from_primary,
        // A member that is not primary cannot wait for a write concern.
        Err(error) => ends_command(error) || !context.server.groups().accepts_writes(),
    };
    if is_over {
        return outcome;
    }
    // The write is not undone, so a failed wait for the write concern is reported as
    // `writeConcernError` alongside the result or error.
    let activity = match &outcome {
        _ if context.operation.wrote() => WriteActivity::Writes,
        Ok(_) => WriteActivity::NoChange,
        Err(error) => WriteActivity::of_failure(error),
    };
    context.server.operations().mark_executed(context.operation);
    if context.injected.is_some_and(|injected| injected.write_concern_error().is_some()) {
        // A fail point injects a `writeConcernError` regardless of the real outcome.
        return outcome;
    }
    let waited = with_deadline(
        Box::pin(concerns::wait_for_write_concern(&context.session(), activity)),
        context,
    )
    .await;
    let Err(unmet) = waited else { return outcome };
    let version = context.server.info().emulated_version;
    match outcome {
        Ok(mut reply) => {
            reply.write_concern_error = Some(unmet);
            Ok(reply)
        }
        Err(error) => Err(with_write_concern_error(error, version, &unmet)),
    }
}

/// Runs `work` until it finishes, exceeds `maxTimeMS` or is interrupted.
async fn with_deadline<T>(
    work: impl Future<Output = Result<T>>,
    context: &Context<'_>,
) -> Result<T> {
    // Pin the future first, so that it is not copied into each future that wraps it.
    let work = pin!(work);
    let work = pin!(interruptible(work, context));
    let Some(limit) = context.operation.time_left() else { return work.await };
    let timer = context.server.host().sleep(limit);
    match race(work, timer).await {
        Either::First(outcome) => outcome,
        Either::Second(()) => {
            Err(CommandError::new(Code::MaxTimeMSExpired, "operation exceeded time limit"))
        }
    }
}

/// Runs `work` until it finishes or the operation is interrupted.
async fn interruptible<T>(
    work: impl Future<Output = Result<T>>,
    context: &Context<'_>,
) -> Result<T> {
    match race(work, context.operation.stopped()).await {
        Either::First(outcome) => outcome,
        Either::Second(()) => {
            context.operation.check()?;
            Err(CommandError::new(Code::Interrupted, "operation was interrupted"))
        }
    }
}
