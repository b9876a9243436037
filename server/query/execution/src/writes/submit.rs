//! Submits a batch of row changes for validation and logging, and classifies its failures.

use super::{CommitBacklog, WriteContext};
use crate::{
    BatchOptions, BatchRejection, ChangeVerdict, LogShare, RetryableWriteRecord, RowChange,
    Sequenced,
};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use std::pin::pin;

pub(super) enum SubmitOutcome {
    Done(Vec<ChangeVerdict>),
    /// Nothing was written: the collection changed or pending writes were lost. Look up the
    /// collection again and replan.
    Replan,
}

/// The number of changes that are expected to fit into a statement's next log entry. Changes that do
/// not fit are evaluated twice.
pub(super) struct EntryCapacity(pub(super) usize);

impl EntryCapacity {
    pub(super) const UNKNOWN: EntryCapacity = EntryCapacity(usize::MAX);

    pub(super) fn update(&mut self, verdicts: &[ChangeVerdict]) {
        let fitted = verdicts.iter().position(|verdict| matches!(verdict, ChangeVerdict::Deferred));
        let known = fitted.unwrap_or(self.0);
        self.0 = known.saturating_add(known / 8 + 1);
    }
}

/// Submits changes to the log and waits for the commit, unless the command defers waiting. A missed
/// deadline is reported as a write concern error, not as a failed write.
pub(super) async fn put(
    writer: &WriteContext<'_>,
    collection: &Collection,
    changes: Vec<RowChange>,
    ordered: bool,
    recording: Option<RetryableWriteRecord<'_>>,
) -> Result<SubmitOutcome> {
    if let Some(transaction) = writer.transaction {
        let written = Box::pin(transaction.write(writer.deadline, collection, changes));
        return written.await.map(SubmitOutcome::Done);
    }
    let backlog = writer.backlog.filter(|_| writer.more_follows);
    let is_delayable = backlog.is_some_and(CommitBacklog::is_long);
    let own_share = LogShare::default();
    let share = writer.backlog.map_or(&own_share, |backlog| &backlog.share);
    let options = BatchOptions {
        share,
        deadline: writer.deadline,
        ordered,
        more_follows: backlog.is_some(),
        is_delayable,
    };
    let sequenced = writer.sequencer.sequence_with(collection, changes, options, recording).await;
    match sequenced {
        Ok(sequenced) => {
            if sequenced.verdicts.iter().any(|verdict| matches!(verdict, ChangeVerdict::Accepted)) {
                writer.watch.wrote();
            }
            match backlog {
                None => committed(writer, sequenced).await,
                Some(backlog) => {
                    let verdicts = backlog.add(writer.sequencer, writer.deadline, sequenced);
                    Ok(SubmitOutcome::Done(verdicts.await?))
                }
            }
        }
        Err(BatchRejection::CatalogChanged) => Ok(SubmitOutcome::Replan),
        Err(BatchRejection::CatalogBusy { generation }) => {
            let changed = writer.sequencer.applied_signal().changed_since(generation);
            writer.deadline.wait_prerequisite(changed).await?;
            Ok(SubmitOutcome::Replan)
        }
        Err(BatchRejection::Locked { by, .. }) => {
            writer.sequencer.wait_for_transaction(by).await;
            Ok(SubmitOutcome::Replan)
        }
        Err(BatchRejection::Error(error)) => Err(error),
    }
}

async fn committed(writer: &WriteContext<'_>, mut sequenced: Sequenced) -> Result<SubmitOutcome> {
    let outcome = writer.deadline.wait(pin!(sequenced.wait_committed(writer.sequencer))).await;
    Ok(match (outcome.transpose()?, writer.backlog) {
        (Some(false), _) => SubmitOutcome::Replan,
        // The commit missed its deadline. Keep it in the command's list of pending commits, because
        // a later statement may need to wait for it.
        (None, Some(backlog)) => SubmitOutcome::Done(backlog.keep(sequenced)),
        (Some(true), _) | (None, None) => SubmitOutcome::Done(sequenced.verdicts),
    })
}

/// Returns true for errors that fail the whole command rather than a single statement.
pub fn ends_command(error: &CommandError) -> bool {
    matches!(
        error.code(),
        Code::InternalError
            | Code::HostUnreachable
            | Code::MaxTimeMSExpired
            | Code::ShutdownInProgress
            | Code::PrimarySteppedDown
            | Code::CursorKilled
            | Code::ExceededTimeLimit
            | Code::ClientDisconnect
            | Code::DataCorruptionDetected
            | Code::IngressRequestRateLimitExceeded
            | Code::NotWritablePrimary
            | Code::InterruptedAtShutdown
            | Code::Interrupted
            | Code::InterruptedDueToReplStateChange
            | Code::NotPrimaryNoSecondaryOk
            | Code::NotPrimaryOrSecondary
            | Code::OutOfDiskSpace
            | Code::ClientMarkedKilled
    )
}
