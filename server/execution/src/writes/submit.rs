//! Submits a batch of changes to the sequencer and classifies its failures.

use super::WriteContext;
use crate::{BatchOptions, BatchRefusal, ChangeVerdict, Recording, RowChange, Sequenced};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use std::pin::pin;

/// The result of submitting a batch.
pub(super) enum Put {
    Done(Vec<ChangeVerdict>),
    /// Nothing was written because the collection changed or pending writes were lost. The caller
    /// must look it up again and replan.
    Replan,
}

/// Sequences changes and waits for the commit, unless the wait can be deferred to the writer's
/// backlog. A commit that misses the deadline still counts as done; the reply then reports a write
/// concern error.
pub(super) async fn put(
    writer: &WriteContext<'_>,
    collection: &Collection,
    changes: Vec<RowChange>,
    ordered: bool,
    recording: Option<Recording<'_>>,
) -> Result<Put> {
    if let Some(transaction) = writer.transaction {
        let written = Box::pin(transaction.write(writer.deadline, collection, changes));
        return written.await.map(Put::Done);
    }
    let backlog = writer.backlog.filter(|_| writer.more_follows);
    let options = BatchOptions { ordered, more_follows: backlog.is_some() };
    let sequenced = writer.sequencer.sequence_with(collection, changes, options, recording);
    match sequenced {
        Ok(sequenced) => {
            if sequenced.verdicts.iter().any(|verdict| matches!(verdict, ChangeVerdict::Accepted)) {
                writer.watch.wrote();
            }
            match backlog {
                None => committed(writer, sequenced).await,
                Some(backlog) => {
                    let verdicts = backlog.add(writer.sequencer, writer.deadline, sequenced);
                    Ok(Put::Done(verdicts.await?))
                }
            }
        }
        Err(BatchRefusal::CatalogChanged) => Ok(Put::Replan),
        Err(BatchRefusal::CatalogBusy { generation }) => {
            let changed = writer.sequencer.applied_signal().changed_since(generation);
            writer.deadline.wait_first(changed).await?;
            Ok(Put::Replan)
        }
        Err(BatchRefusal::Claimed { by, .. }) => {
            writer.sequencer.transaction_over(by).await;
            Ok(Put::Replan)
        }
        Err(BatchRefusal::Error(error)) => Err(error),
    }
}

async fn committed(writer: &WriteContext<'_>, mut sequenced: Sequenced) -> Result<Put> {
    let certain = writer.deadline.wait(pin!(sequenced.is_certain(writer.sequencer))).await;
    Ok(match (certain.transpose()?, writer.backlog) {
        (Some(false), _) => Put::Replan,
        // Keep the batch in the backlog, because a later statement may need to wait for it.
        (None, Some(backlog)) => Put::Done(backlog.keep(sequenced)),
        (Some(true), _) | (None, None) => Put::Done(sequenced.verdicts),
    })
}

/// Returns true for errors that fail the whole command rather than a single statement.
pub fn ends_command(error: &CommandError) -> bool {
    matches!(
        error.code(),
        Code::InternalError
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
