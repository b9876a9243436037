//! Running a command, and waiting for what it needs.
//!
//! Owns the order of it all: what its concerns ask for first, its transaction, its work, and what its concerns
//! ask for in the end. Any of it ends when the command's time is over, or when it is told to stop.

use quire_context::{Context, Handler};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, race};
use quire_execution::writes::ends_command;
use quire_request::computing::{Computing, compute};
use quire_request::reply::{Reply, with_write_concern_error};
use quire_transactions::checkouts::TransactionStatement;
use quire_transactions::concerns::{self, Left};
use quire_transactions::labels::TransactionRole;
use quire_transactions::transactions;
use std::pin::pin;

/// Runs a command, with everything that it waits for.
pub(super) async fn execute(run: Handler, context: &Context<'_>) -> Result<Reply> {
    if context.concerns.need_waiting(context.server.groups()) {
        return execute_with_concerns(run, context).await;
    }
    carry_out(run, context).await
}

async fn carry_out(run: Handler, context: &Context<'_>) -> Result<Reply> {
    let role = TransactionRole::of(context.operation.command, context.generic);
    if role == TransactionRole::InTransaction {
        // Every other command would have room for it.
        return Box::pin(carry_out_in_transaction(run, context)).await;
    }
    work(run, context).await
}

/// Carries a statement of a transaction out. If it fails, or is given up, the transaction is over.
async fn carry_out_in_transaction(run: Handler, context: &Context<'_>) -> Result<Reply> {
    let statement = limited(transactions::join(&context.session()), context).await?;
    let worked = work_within(&statement, run, context).await;
    let reply = worked.map_err(transactions::ended_by)?;
    statement.end();
    Ok(reply)
}

async fn work_within(
    statement: &TransactionStatement<'_>,
    run: Handler,
    context: &Context<'_>,
) -> Result<Reply> {
    let left = statement.time_left(context.server.now_millis());
    let context = context.within(statement);
    // Most statements never wait, and need no timer.
    let time_is_up = async { context.server.host().sleep(left).await };
    match race(work(run, &context), time_is_up).await {
        Either::First(outcome) => outcome,
        Either::Second(()) => Err(transactions::lived_too_long()),
    }
}

/// The command itself, on whatever threads it needs.
async fn work(run: Handler, context: &Context<'_>) -> Result<Reply> {
    let supervisor = context.operation.clone();
    match run {
        Handler::Now(run) => compute(supervisor, || run(context)),
        Handler::Later(run) => {
            let pool = context.server.compute_pool().as_ref();
            limited(Computing::new(run(context), supervisor, pool), context).await
        }
    }
}

/// Waits before and after the command as its concerns ask.
async fn execute_with_concerns(run: Handler, context: &Context<'_>) -> Result<Reply> {
    if context.concerns.need_waiting_first() {
        limited(Box::pin(concerns::before(&context.session())), context).await?;
    }
    let outcome = carry_out(run, context).await;
    let is_over = match &outcome {
        Ok(reply) => reply.is_from_primary,
        // Whoever is not primary has nothing to wait for.
        Err(error) => ends_command(error) || !context.server.groups().takes_writes(),
    };
    if is_over {
        return outcome;
    }
    // What is written is done: whatever ends the waiting is told beside the results, or beside what
    // has failed.
    let left = match outcome.is_err() && !context.operation.wrote() {
        true => Left::Nothing,
        false => Left::Writes,
    };
    context.server.operations().note_carried_out(context.operation);
    if context.injected.is_some_and(|injected| injected.write_concern_error().is_some()) {
        // The reply will say so whatever is true.
        return outcome;
    }
    let waited = limited(Box::pin(concerns::after(&context.session(), left)), context).await;
    let Err(unmet) = waited else { return outcome };
    let persona = context.server.facts().persona;
    match outcome {
        Ok(mut reply) => {
            reply.write_concern_error = Some(unmet);
            Ok(reply)
        }
        Err(error) => Err(with_write_concern_error(error, persona, &unmet)),
    }
}

/// Ends work when its time is over, or when it is told to stop.
async fn limited<T>(work: impl Future<Output = Result<T>>, context: &Context<'_>) -> Result<T> {
    // What is handed on is copied whole, unless it is pinned.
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

/// Ends a waiting command when it is told to stop.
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
