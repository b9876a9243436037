//! Common handling for the statements of a write command.
//!
//! Checks out the session for a retryable write, skips statements that an earlier attempt executed,
//! defers waiting for commits to the end, and stops an ordered batch at the first error.

use super::write_reply::append_write_errors;
use quire_bson::DocBuilder;
use quire_documents::StatementResult;
use quire_errors::{CommandError, ErrorDetailBudget, Result};
use quire_execution::writes::{CommitBacklog, RecordResult, WriteContext, ends_command};
use quire_server_state::Context;
use quire_transactions::error_labels::ends_transaction;
use quire_transactions::retryable_writes::{self, FinishedRetryableWrite, RetryableWrite};

/// The execution state of one write command's statements.
pub struct StatementBatch<'a, 'c> {
    context: &'a Context<'c>,
    retryable: Option<RetryableWrite<'a>>,
    backlog: CommitBacklog,
    ordered: bool,
    errors: Vec<(usize, CommandError)>,
    details: ErrorDetailBudget,
    /// The positions of the statements that an earlier attempt of this retryable write executed.
    retried: Vec<usize>,
}

/// Returns whether the batch stops at the first error, given the client's `ordered` option. In a
/// transaction it always does, since later writes would be aborted anyway.
pub fn is_ordered(context: &Context<'_>, ordered: Option<bool>) -> bool {
    ordered.unwrap_or(true) || context.transaction.is_some()
}

impl<'a, 'c> StatementBatch<'a, 'c> {
    /// Starts a batch. A retryable write first waits for exclusive use of the session.
    pub async fn begin(
        context: &'a Context<'c>,
        statements: usize,
        ordered: bool,
    ) -> Result<StatementBatch<'a, 'c>> {
        let retryable = retryable_writes::check_out(&context.session(), statements).await?;
        let (backlog, errors, retried) = (CommitBacklog::default(), Vec::new(), Vec::new());
        let details = ErrorDetailBudget::default();
        Ok(StatementBatch { context, retryable, backlog, ordered, errors, details, retried })
    }

    /// Returns the result stored by an earlier attempt of this statement, which then must not run
    /// again. Fails if the operation was interrupted.
    pub fn earlier_result<T>(
        &mut self,
        position: usize,
        read: impl FnOnce(&StatementResult) -> Result<T>,
    ) -> Result<Option<T>> {
        self.context.operation.check()?;
        let Some(retryable) = &self.retryable else { return Ok(None) };
        let Some(result) = retryable.result(position)? else { return Ok(None) };
        let earlier = read(result)?;
        self.retried.push(position);
        Ok(Some(earlier))
    }

    /// Returns the write context for the statement at `position`. `more_follows` means that it is
    /// not the last statement, so it does not wait for its commit.
    pub fn writer<'w>(
        &'w self,
        writer: WriteContext<'w>,
        position: usize,
        more_follows: bool,
    ) -> WriteContext<'w> {
        let numbering = self.retryable.as_ref().map(|retryable| retryable.statement(position));
        WriteContext { backlog: Some(&self.backlog), more_follows, retryable: numbering, ..writer }
    }

    /// Returns the write context for `findAndModify`. The callback builds the result that is
    /// recorded for retries.
    pub fn writer_with_result<'w>(
        &'w self,
        writer: WriteContext<'w>,
        show: &'w RecordResult<'w>,
    ) -> WriteContext<'w> {
        let numbering = self.retryable.as_ref().map(|retryable| retryable.recording_result(show));
        WriteContext { retryable: numbering, ..writer }
    }

    /// Records a statement's write error, or returns the error if it must fail the whole command.
    pub fn failed(&mut self, position: usize, error: CommandError) -> Result<()> {
        let error = self.as_statement_error(error)?;
        self.errors.push((position, self.details.limit(error)));
        Ok(())
    }

    /// Classifies an error: `Ok` if it belongs in `writeErrors`, `Err` if it fails the whole
    /// command. Both abort an open transaction. Errors that let the client retry the transaction
    /// always fail the command.
    pub fn as_statement_error(&self, error: CommandError) -> Result<CommandError> {
        let Some(transaction) = self.context.transaction else {
            return if ends_command(&error) { Err(error) } else { Ok(error) };
        };
        if ends_command(&error) || ends_transaction(error.code()) {
            return Err(error);
        }
        transaction.fail();
        Ok(error)
    }

    /// Records the positions of statements that were skipped because an earlier attempt of the
    /// retryable write had completed them.
    pub fn record_retried(&mut self, positions: impl IntoIterator<Item = usize>) {
        self.retried.extend(positions);
    }

    /// Returns whether an error has stopped the ordered batch.
    pub fn is_over(&self) -> bool {
        self.ordered && !self.errors.is_empty()
    }

    /// Waits for all writes to commit, and releases the session.
    pub async fn finish(self) -> Result<WriteReport<'a>> {
        let deadline = self.context.concerns.deadline();
        self.backlog.drain_within(&self.context.group().sequencer, deadline).await?;
        let settled = self.retryable.map(RetryableWrite::finish);
        Ok(WriteReport { errors: self.errors, retried: self.retried, settled })
    }
}

/// The write errors and retried statements of a finished batch, for the reply.
pub struct WriteReport<'a> {
    errors: Vec<(usize, CommandError)>,
    retried: Vec<usize>,
    settled: Option<FinishedRetryableWrite<'a>>,
}

impl WriteReport<'_> {
    /// Returns the number of statements that an earlier attempt of this retryable write executed.
    pub fn retried(&self) -> u64 {
        self.retried.len() as u64
    }

    pub fn append_errors(&mut self, reply: &mut DocBuilder) {
        append_write_errors(reply, std::mem::take(&mut self.errors));
    }

    /// Appends `retriedStmtId` if an earlier attempt of this retryable write executed the command's
    /// only statement.
    pub fn append_retried_one(&self, reply: &mut DocBuilder) {
        if let Some(settled) = self.settled.as_ref().filter(|_| !self.retried.is_empty()) {
            settled.append_retried_one(reply);
        }
    }

    /// Appends `retriedStmtIds` if an earlier attempt of this retryable write executed any
    /// statement.
    pub fn append_retried(&self, reply: &mut DocBuilder) {
        if let Some(settled) = &self.settled {
            settled.append_retried(reply, &self.retried);
        }
    }
}
