//! Retryable writes: commands with a `txnNumber` that a client can resend without any statement
//! executing twice.
//!
//! The session is checked out, its record of earlier attempts is loaded, and statements that
//! already ran are answered from that record. Each statement's result is recorded in the same log
//! entry as its write.

mod gate;
mod request;
mod results;

pub use results::{RetriedFindAndModify, find_and_modify_reply, updated};

use crate::SessionContext;
use crate::checkouts::{self, CheckedOutSession, TxnNumberUse};
use gate::RetryableWriteGate;
use quire_bson::{DocBuilder, RawValue};
use quire_documents::StatementResult;
use quire_errors::{CommandError, Result};
use quire_execution::writes::{RecordResult, RetryableCommand, RetryableStatement, WriteContext};
use quire_execution::{CommitDeadline, local_failure};
use quire_telemetry::counters::Counters;

/// A running retryable write, which has exclusive use of its session.
pub struct RetryableWrite<'a> {
    command: RetryableCommand,
    session: CheckedOutSession<'a>,
    gate: RetryableWriteGate<'a>,
    counters: &'a Counters,
    deadline: &'a CommitDeadline,
}

/// Checks out the session for a retryable write that has `statements` statements. Returns `None` if
/// the command is not a retryable write.
pub async fn check_out<'a>(
    context: &SessionContext<'a>,
    statements: usize,
) -> Result<Option<RetryableWrite<'a>>> {
    let Some((session, txn_number)) = request::session_and_txn_number(context)? else {
        return Ok(None);
    };
    let ids = request::statement_ids(context, statements)?;
    let sequencer = &context.group().sequencer;
    let deadline = context.concerns.deadline();
    let wanted = TxnNumberUse::RetryableWrite;
    let name = (session, txn_number, wanted);
    let mut held = context.manager.checkouts.take(sequencer, name, deadline).await?;
    if held.prior_outcome().is_some() {
        return Err(results::became_transaction());
    }
    let local_status = sequencer.session_status(&session)?;
    let header = local_status.header.filter(|header| header.txn_number >= txn_number);
    let record = match header {
        Some(header) if header.txn_number > txn_number => {
            let newer = (header.txn_number, header.is_transaction());
            return Err(checkouts::too_old(&session, (txn_number, wanted), newer));
        }
        Some(header) if header.is_transaction() => return Err(results::became_transaction()),
        Some(header) => {
            let view = sequencer.documents().live();
            Some(view.session_record(&session, header).map_err(local_failure)?)
        }
        None => None,
    };
    drop(held.begin());
    let command = RetryableCommand { session, txn_number, epoch: local_status.epoch, ids, record };
    let gate = RetryableWriteGate::new(context.manager, context.operation, txn_number);
    let counters = &context.manager.counters;
    Ok(Some(RetryableWrite { command, session: held, gate, counters, deadline }))
}

impl<'a> RetryableWrite<'a> {
    /// Returns the key (session, transaction number and statement id) under which the result of the
    /// statement at `position` is stored for retries.
    pub fn statement(&self, position: usize) -> RetryableStatement<'_> {
        RetryableStatement {
            command: &self.command,
            position,
            record_result: None,
            gate: &self.gate,
        }
    }

    /// Returns the statement of a retryable `findAndModify`. `record_result` builds the reply
    /// stored for retries.
    pub fn recording_result<'s>(
        &'s self,
        record_result: &'s RecordResult<'s>,
    ) -> RetryableStatement<'s> {
        RetryableStatement { record_result: Some(record_result), ..self.statement(0) }
    }

    /// Returns the result of the statement at `position` from an earlier attempt, if it ran.
    pub fn result(&self, position: usize) -> Result<Option<&StatementResult>> {
        self.command.result(position)
    }

    /// Call after awaiting all writes. If the commit timed out, their outcome stays unknown and a
    /// retry must wait for it.
    pub fn finish(self) -> FinishedRetryableWrite<'a> {
        if !self.deadline.has_expired() {
            self.session.resolve();
        }
        FinishedRetryableWrite { command: self.command, counters: self.counters }
    }
}

pub struct FinishedRetryableWrite<'a> {
    command: RetryableCommand,
    counters: &'a Counters,
}

impl FinishedRetryableWrite<'_> {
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

    pub fn append_retried_one(&self, reply: &mut DocBuilder) {
        self.counters.retried(1);
        reply.append_i32("retriedStmtId", self.command.ids.at(0));
    }
}

/// Rejects a multi-document statement in a retryable write.
pub fn reject_multi(writer: &WriteContext<'_>, option: &str) -> Result<()> {
    if writer.retryable.is_none() {
        return Ok(());
    }
    Err(CommandError::invalid_options(format!(
        "Cannot use (or request) retryable writes with {option}"
    )))
}
