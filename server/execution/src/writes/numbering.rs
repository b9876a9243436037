//! Retryable writes: statement ids, results of earlier attempts, and records for new statements.

use super::FoundAndModified;
use crate::{CommitGate, Recording, StatementRecord};
use quire_bson::{Bson, DocBuf, DocBuilder};
use quire_documents::{SessionKey, SessionRecord, StatementResult};
use quire_errors::{Code, CommandError, Result};

/// The ids of a command's statements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementIds {
    /// Consecutive ids starting at this value.
    From(i32),
    Each(Vec<i32>),
}

impl StatementIds {
    /// Returns the id of the statement at a position.
    pub fn at(&self, position: usize) -> i32 {
        match self {
            StatementIds::From(first) => {
                first.wrapping_add(i32::try_from(position).unwrap_or(i32::MAX))
            }
            StatementIds::Each(ids) => ids.get(position).copied().unwrap_or(i32::MAX),
        }
    }
}

/// A retryable write command: its session, transaction number and history.
#[derive(Debug)]
pub struct Numbered {
    pub session: SessionKey,
    pub number: i64,
    /// The epoch in which the session record was read.
    pub epoch: u64,
    pub ids: StatementIds,
    /// The session's record of an earlier attempt.
    pub record: Option<SessionRecord>,
}

impl Numbered {
    /// Returns the recorded result of the statement at a position, if an earlier attempt executed
    /// it.
    pub fn result(&self, position: usize) -> Result<Option<&StatementResult>> {
        let Some(record) = &self.record else { return Ok(None) };
        match record.result(self.ids.at(position)) {
            None if !record.is_complete => Err(CommandError::new(
                Code::IncompleteTransactionHistory,
                format!("incomplete history for transaction number {} of this session", self.number),
            )),
            known => Ok(known),
        }
    }
}

/// Callback that builds the recorded result for a statement that returns its document.
pub type Show<'a> = dyn Fn(&FoundAndModified) -> Result<StatementResult> + Send + Sync + 'a;

/// One statement of a retryable write, or the first of a batch of statements.
#[derive(Clone, Copy)]
pub struct StatementNumbering<'a> {
    pub command: &'a Numbered,
    pub position: usize,
    /// Set for a statement that returns its document (`findAndModify`).
    pub show: Option<&'a Show<'a>>,
    pub gate: &'a dyn CommitGate,
}

impl<'a> StatementNumbering<'a> {
    /// Returns true if an earlier attempt executed the statement `offset` positions after this one.
    pub(super) fn was_carried_out(&self, behind: usize) -> Result<bool> {
        let result = self.command.result(self.position.saturating_add(behind))?;
        Ok(result.is_some())
    }

    /// Builds the session record for inserted documents. `continues_commit` is true if they share
    /// the previous batch's commit.
    pub(super) fn inserts(&self, positions: &[usize], goes_on: bool) -> Recording<'a> {
        let inserted = |position: &usize| {
            let position = self.position.saturating_add(*position);
            (self.command.ids.at(position), StatementResult::Inserted)
        };
        let recording = self.recording(positions.iter().map(inserted).collect());
        Recording { gate: recording.gate.filter(|_| !goes_on), ..recording }
    }

    /// Builds the session record for a statement that changes one document.
    pub(super) fn change(&self, found: &FoundAndModified) -> Result<Recording<'a>> {
        let result = match self.show {
            Some(show) => show(found)?,
            None => plain(found),
        };
        Ok(self.recording(vec![(self.command.ids.at(self.position), result)]))
    }

    fn recording(&self, statements: Vec<(i32, StatementResult)>) -> Recording<'a> {
        let Numbered { session, number, epoch, .. } = self.command;
        let (session, number, epoch) = (*session, *number, *epoch);
        let record = StatementRecord { session, number, epoch, statements };
        Recording { record, gate: Some(self.gate) }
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
