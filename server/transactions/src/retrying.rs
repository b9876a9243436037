//! Retryable writes: commands with a `txnNumber` that a client can resend without any statement
//! executing twice.
//!
//! The session is checked out, its record of earlier attempts is loaded, and statements that
//! already ran are answered from that record. Each statement's result is recorded in the same log
//! entry as its write.

mod gate;
mod request;
mod results;

pub use results::{RetriedFindAndModify, shown, updated};

use crate::SessionContext;
use crate::checkouts::{self, CheckedOutSession, NumberedUse};
use gate::Gate;
use quire_bson::{DocBuilder, RawValue};
use quire_documents::StatementResult;
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::{Numbered, Show, StatementNumbering, WriteContext};
use quire_execution::{CommitDeadline, local_failure};
use quire_telemetry::counters::Counters;

/// A running retryable write, which has exclusive use of its session.
pub struct Retryable<'a> {
    command: Numbered,
    session: CheckedOutSession<'a>,
    gate: Gate<'a>,
    counters: &'a Counters,
    deadline: &'a CommitDeadline,
}

/// Checks out the session for a retryable write with this many statements. Returns `None` for other
/// commands.
pub async fn check_out<'a>(
    context: &SessionContext<'a>,
    statements: usize,
) -> Result<Option<Retryable<'a>>> {
    let Some((session, number)) = request::numbered(context)? else { return Ok(None) };
    let ids = request::statement_ids(context, statements)?;
    let sequencer = &context.group().sequencer;
    let deadline = context.concerns.deadline();
    let wanted = NumberedUse::RetryableWrite;
    let name = (session, number, wanted);
    let mut held = context.manager.checkouts.take(sequencer, name, deadline).await?;
    if held.fate().is_some() {
        return Err(results::became_transaction());
    }
    let local_status = sequencer.session_status(&session)?;
    let header = local_status.header.filter(|header| header.number >= number);
    let record = match header {
        Some(header) if header.number > number => {
            let newer = (header.number, header.is_of_transaction());
            return Err(checkouts::too_old(&session, (number, wanted), newer));
        }
        Some(header) if header.is_of_transaction() => return Err(results::became_transaction()),
        Some(header) => {
            let view = sequencer.documents().live();
            Some(view.session_record(&session, header).map_err(local_failure)?)
        }
        None => None,
    };
    drop(held.begin());
    let command = Numbered { session, number, epoch: local_status.epoch, ids, record };
    let gate = Gate::new(context.manager, context.operation, number);
    let counters = &context.manager.counters;
    Ok(Some(Retryable { command, session: held, gate, counters, deadline }))
}

impl<'a> Retryable<'a> {
    /// Returns the identity under which the statement at `position` is recorded.
    pub fn numbering(&self, position: usize) -> StatementNumbering<'_> {
        StatementNumbering { command: &self.command, position, show: None, gate: &self.gate }
    }

    /// Returns the identity for a `findAndModify` statement, whose reply is recorded too.
    pub fn showing<'s>(&'s self, show: &'s Show<'s>) -> StatementNumbering<'s> {
        StatementNumbering { show: Some(show), ..self.numbering(0) }
    }

    /// Returns the result of the statement at `position` from an earlier attempt, if it ran.
    pub fn result(&self, position: usize) -> Result<Option<&StatementResult>> {
        self.command.result(position)
    }

    /// Releases the session once all writes have been awaited. If the commit timed out, the outcome
    /// stays unknown and a retry waits for it.
    pub fn settled(self) -> SettledCommand<'a> {
        if !self.deadline.is_over() {
            self.session.settled();
        }
        SettledCommand { command: self.command, counters: self.counters }
    }
}

/// A finished retryable write.
pub struct SettledCommand<'a> {
    command: Numbered,
    counters: &'a Counters,
}

impl SettledCommand<'_> {
    /// Appends `retriedStmtIds`: the statements that an earlier attempt executed.
    pub fn append_retried(&self, reply: &mut DocBuilder, positions: &[usize]) {
        if positions.is_empty() {
            return;
        }
        self.counters.retried(positions.len());
        reply.append_array("retriedStmtIds", |list| {
            for position in positions {
                list.push(RawValue::Int32(self.command.ids.at(*position)));
            }
        });
    }

    /// Appends `retriedStmtId`, for a command with a single statement.
    pub fn append_retried_one(&self, reply: &mut DocBuilder) {
        self.counters.retried(1);
        reply.append_i32("retriedStmtId", self.command.ids.at(0));
    }
}

/// Rejects a multi-document statement in a retryable write.
pub fn refuse_many(writer: &WriteContext<'_>, option: &str) -> Result<()> {
    if writer.numbering.is_none() {
        return Ok(());
    }
    Err(CommandError::new(
        Code::InvalidOptions,
        format!("Cannot use (or request) retryable writes with {option}"),
    ))
}
