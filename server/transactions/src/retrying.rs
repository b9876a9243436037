//! Retryable writes: commands that a client numbers within its session, so that it may send them
//! again without anything being carried out twice.
//!
//! Owns what happens around the statements of such a command: the session is checked out, what an
//! earlier attempt has done is read, and statements that were carried out are answered from that. What
//! they did is recorded by the entries of their writes; see `quire_execution::writes::StatementNumbering`.
//!
//! | file | what it owns |
//! |---|---|
//! | `gate` | the fail point that its commits pass |
//! | `request` | the fields of a numbered command |
//! | `results` | what a statement's record is to a retry of each command |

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

/// A numbered command on its way, whose session nobody else uses meanwhile.
pub struct Retryable<'a> {
    command: Numbered,
    session: CheckedOutSession<'a>,
    gate: Gate<'a>,
    counters: &'a Counters,
    deadline: &'a CommitDeadline,
}

/// Checks the command's session out, if the client has numbered the command; it has this many
/// statements.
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
    /// What the statement at a position is recorded under.
    pub fn numbering(&self, position: usize) -> StatementNumbering<'_> {
        StatementNumbering { command: &self.command, position, show: None, gate: &self.gate }
    }

    /// What a statement is recorded under that shows its document.
    pub fn showing<'s>(&'s self, show: &'s Show<'s>) -> StatementNumbering<'s> {
        StatementNumbering { show: Some(show), ..self.numbering(0) }
    }

    /// What the statement at a position did in an earlier attempt.
    pub fn result(&self, position: usize) -> Result<Option<&StatementResult>> {
        self.command.result(position)
    }

    /// Everything that was written has been waited for: the session is free for whoever comes next.
    /// What did not commit in time has no fate yet; a retry waits for it.
    pub fn settled(self) -> SettledCommand<'a> {
        if !self.deadline.is_over() {
            self.session.settled();
        }
        SettledCommand { command: self.command, counters: self.counters }
    }
}

/// A numbered command that is done.
pub struct SettledCommand<'a> {
    command: Numbered,
    counters: &'a Counters,
}

impl SettledCommand<'_> {
    /// Tells which statements were carried out by an earlier attempt.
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

    /// The same, for a command of one statement.
    pub fn append_retried_one(&self, reply: &mut DocBuilder) {
        self.counters.retried(1);
        reply.append_i32("retriedStmtId", self.command.ids.at(0));
    }
}

/// Refuses a statement over many documents in a command that may be sent again.
pub fn refuse_many(writer: &WriteContext<'_>, option: &str) -> Result<()> {
    if writer.numbering.is_none() {
        return Ok(());
    }
    Err(CommandError::new(
        Code::InvalidOptions,
        format!("Cannot use (or request) retryable writes with {option}"),
    ))
}
