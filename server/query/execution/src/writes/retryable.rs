//! Retryable writes: statement ids, results of earlier attempts, and records for new statements.

use super::FoundAndModified;
use crate::{CommitGate, RetryableWriteRecord, StatementRecord};
use quire_bson::{Bson, DocBuf, DocBuilder};
use quire_documents::{SessionKey, SessionRecord, StatementResult};
use quire_errors::{Code, CommandError, Result};

/// The statement ids (`stmtIds`) of a retryable write command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementIds {
    /// Statement ids are consecutive, starting at this value.
    From(i32),
    Each(Vec<i32>),
}

impl StatementIds {
    pub fn at(&self, position: usize) -> i32 {
        match self {
            StatementIds::From(first) => {
                first.wrapping_add(i32::try_from(position).unwrap_or(i32::MAX))
            }
            StatementIds::Each(ids) => ids.get(position).copied().unwrap_or(i32::MAX),
        }
    }
}

#[derive(Debug)]
pub struct RetryableCommand {
    pub session: SessionKey,
    pub txn_number: i64,
    /// The Raft replica's epoch when the session record was read. The epoch is a counter that
    /// increases whenever proposed log entries are lost, as in a leader change.
    pub epoch: u64,
    pub ids: StatementIds,
    /// The session's record of an earlier attempt.
    pub record: Option<SessionRecord>,
}

impl RetryableCommand {
    /// Returns the recorded result of the command's statement at `position`, if an earlier attempt
    /// executed that statement.
    pub fn result(&self, position: usize) -> Result<Option<&StatementResult>> {
        let Some(record) = &self.record else { return Ok(None) };
        match record.result(self.ids.at(position)) {
            None if !record.is_complete => Err(CommandError::new(
                Code::IncompleteTransactionHistory,
                format!(
                    "cannot retry the write: incomplete history for transaction number {} of this \
                     session",
                    self.txn_number
                ),
            )),
            known => Ok(known),
        }
    }
}

/// Builds the result stored for retries of a `findAndModify`.
pub type RecordResult<'a> = dyn Fn(&FoundAndModified) -> Result<StatementResult> + Send + Sync + 'a;

/// One statement of a retryable write, or the first of a batch of statements.
#[derive(Clone, Copy)]
pub struct RetryableStatement<'a> {
    pub command: &'a RetryableCommand,
    pub position: usize,
    pub record_result: Option<&'a RecordResult<'a>>,
    pub gate: &'a dyn CommitGate,
}

impl<'a> RetryableStatement<'a> {
    /// Returns whether an earlier attempt executed the statement at `offset` in this batch.
    pub(super) fn was_executed(&self, offset: usize) -> Result<bool> {
        let result = self.command.result(self.position.saturating_add(offset))?;
        Ok(result.is_some())
    }

    /// Builds the retryable write record for inserts. If `continues_commit` is true, fail points
    /// count them as part of the previous commit.
    pub(super) fn inserts(
        &self,
        positions: &[usize],
        continues_commit: bool,
    ) -> RetryableWriteRecord<'a> {
        let inserted = |position: &usize| {
            let position = self.position.saturating_add(*position);
            (self.command.ids.at(position), StatementResult::Inserted)
        };
        let recording = self.recording(positions.iter().map(inserted).collect());
        RetryableWriteRecord { gate: recording.gate.filter(|_| !continues_commit), ..recording }
    }

    /// Builds the session record for a statement that changes one document.
    pub(super) fn change(&self, found: &FoundAndModified) -> Result<RetryableWriteRecord<'a>> {
        let result = match self.record_result {
            Some(record_result) => record_result(found)?,
            None => plain(found),
        };
        Ok(self.recording(vec![(self.command.ids.at(self.position), result)]))
    }

    fn recording(&self, statements: Vec<(i32, StatementResult)>) -> RetryableWriteRecord<'a> {
        let RetryableCommand { session, txn_number, epoch, .. } = self.command;
        let (session, txn_number, epoch) = (*session, *txn_number, *epoch);
        let record = StatementRecord { session, txn_number, epoch, statements };
        RetryableWriteRecord { record, gate: Some(self.gate) }
    }
}

fn plain(found: &FoundAndModified) -> StatementResult {
    match (&found.upserted, &found.after) {
        (Some(id), _) => StatementResult::Upserted(id_alone(id)),
        (None, Some(_)) => StatementResult::Updated,
        (None, None) => StatementResult::Deleted,
    }
}

fn id_alone(id: &Bson) -> DocBuf {
    let mut alone = DocBuilder::new();
    alone.append_bson("_id", id);
    alone.finish()
}
