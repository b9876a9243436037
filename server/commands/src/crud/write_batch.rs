//! The statements of one write command on their way.
//!
//! Owns what is the same around them, whatever they do: the session is held under the command's number,
//! what an earlier attempt has done is not done again, waiting for commits is put off to the end, and a
//! failure ends what is ordered.

use super::write_reply::append_write_errors;
use quire_bson::DocBuilder;
use quire_context::Context;
use quire_documents::StatementResult;
use quire_errors::{CommandError, ErrorDetailBudget, Result};
use quire_execution::writes::{CommitBacklog, Show, WriteContext, ends_command};
use quire_transactions::labels::ends_transaction;
use quire_transactions::retrying::{self, Retryable, SettledCommand};

/// See the module.
pub struct StatementBatch<'a, 'c> {
    context: &'a Context<'c>,
    retryable: Option<Retryable<'a>>,
    backlog: CommitBacklog,
    ordered: bool,
    errors: Vec<(usize, CommandError)>,
    details: ErrorDetailBudget,
    /// The positions of statements that an earlier attempt has carried out.
    retried: Vec<usize>,
}

/// Whether a failure ends a command whose client has said this of the order. In a transaction it does anyway:
/// whatever came behind it would be undone.
pub fn is_ordered(context: &Context<'_>, asked: Option<bool>) -> bool {
    asked.unwrap_or(true) || context.transaction.is_some()
}

impl<'a, 'c> StatementBatch<'a, 'c> {
    /// Begins a command of so many statements, once nobody else uses its session.
    pub async fn begin(
        context: &'a Context<'c>,
        statements: usize,
        ordered: bool,
    ) -> Result<StatementBatch<'a, 'c>> {
        let retryable = retrying::check_out(&context.session(), statements).await?;
        let (backlog, errors, retried) = (CommitBacklog::default(), Vec::new(), Vec::new());
        let details = ErrorDetailBudget::default();
        Ok(StatementBatch { context, retryable, backlog, ordered, errors, details, retried })
    }

    /// Comes to the statement at a position. Gives what an earlier attempt of the command did there, as
    /// `read` understands its record: then it is not carried out again.
    pub fn come_to<T>(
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

    /// What the statement at a position may reach. `more_follows` says that the one behind it need not
    /// see the applied state.
    pub fn writer<'w>(
        &'w self,
        writer: WriteContext<'w>,
        position: usize,
        more_follows: bool,
    ) -> WriteContext<'w> {
        let numbering = self.retryable.as_ref().map(|retryable| retryable.numbering(position));
        WriteContext { backlog: Some(&self.backlog), more_follows, numbering, ..writer }
    }

    /// The same for the only statement of a command that shows its document, as its record does.
    pub fn showing<'w>(&'w self, writer: WriteContext<'w>, show: &'w Show<'w>) -> WriteContext<'w> {
        let numbering = self.retryable.as_ref().map(|retryable| retryable.showing(show));
        WriteContext { numbering, ..writer }
    }

    /// Notes that a statement failed; fails itself when that is no statement's fault.
    pub fn failed(&mut self, position: usize, error: CommandError) -> Result<()> {
        let error = self.own_failure(error)?;
        self.errors.push((position, self.details.limit(error)));
        Ok(())
    }

    /// Gives an error back that is a statement's own, and fails with any other. A transaction is over in both
    /// cases; whoever may begin it again has to find that at the head of the answer.
    pub fn own_failure(&self, error: CommandError) -> Result<CommandError> {
        let Some(transaction) = self.context.transaction else {
            return if ends_command(&error) { Err(error) } else { Ok(error) };
        };
        if ends_command(&error) || ends_transaction(error.code()) {
            return Err(error);
        }
        transaction.fail();
        Ok(error)
    }

    /// Notes statements that another one's carrying out has found done.
    pub fn found_done(&mut self, positions: impl IntoIterator<Item = usize>) {
        self.retried.extend(positions);
    }

    /// Whether the statements that are left are not carried out.
    pub fn is_over(&self) -> bool {
        self.ordered && !self.errors.is_empty()
    }

    /// Waits until all that was written is committed, and lets go of the session.
    pub async fn finish(self) -> Result<WriteReport<'a>> {
        let deadline = self.context.concerns.deadline();
        self.backlog.settle_within(&self.context.group().sequencer, deadline).await?;
        let settled = self.retryable.map(Retryable::settled);
        Ok(WriteReport { errors: self.errors, retried: self.retried, settled })
    }
}

/// What is told of the statements of a command, beside what they did.
pub struct WriteReport<'a> {
    errors: Vec<(usize, CommandError)>,
    retried: Vec<usize>,
    settled: Option<SettledCommand<'a>>,
}

impl WriteReport<'_> {
    /// How many an earlier attempt has carried out.
    pub fn retried(&self) -> u64 {
        self.retried.len() as u64
    }

    /// Appends `writeErrors`, unless there are none.
    pub fn append_errors(&mut self, reply: &mut DocBuilder) {
        append_write_errors(reply, std::mem::take(&mut self.errors));
    }

    /// Appends the number of the only statement, when an earlier attempt has carried it out.
    pub fn append_retried_one(&self, reply: &mut DocBuilder) {
        if let Some(settled) = self.settled.as_ref().filter(|_| !self.retried.is_empty()) {
            settled.append_retried_one(reply);
        }
    }

    /// Appends the numbers of what was carried out earlier, unless there are none.
    pub fn append_retried(&self, reply: &mut DocBuilder) {
        if let Some(settled) = &self.settled {
            settled.append_retried(reply, &self.retried);
        }
    }
}
