//! Client errors for writes that the log rejected or lost.

use crate::concurrency::BatchRejection;
use quire_consensus::{ENTRY_BYTES_MAX, LostCause, ProposalLost};
use quire_errors::{Code, CommandError};
use quire_log::FatalKind;

/// Returns the error for a write that was rejected or whose outcome is unknown.
pub fn lost(lost: ProposalLost) -> CommandError {
    match lost.cause {
        LostCause::NotLeader => {
            CommandError::new(Code::PrimarySteppedDown, "Primary stepped down while waiting")
        }
        LostCause::ShuttingDown => {
            CommandError::new(Code::InterruptedAtShutdown, "interrupted at shutdown")
        }
        LostCause::NoSpace => disk_full(),
        LostCause::Overloaded => CommandError::overloaded(
            "too many writes are waiting to be appended to the replication log; try again later",
        ),
        LostCause::TooLong => CommandError::new(
            Code::BSONObjectTooLarge,
            format!("the write exceeds the maximum log entry size of {ENTRY_BYTES_MAX} bytes"),
        ),
        LostCause::Superseded => superseded(),
        LostCause::Stalled => CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "the write is in the replication log but could not be applied yet; its outcome is \
             unknown",
        ),
        LostCause::Unapplied { no_space: true } => CommandError::new(
            Code::OutOfDiskSpace,
            "the disk is full: the write is in the log and will be applied once space is freed",
        ),
        LostCause::Unapplied { no_space: false } => CommandError::new(
            Code::InternalError,
            "disk I/O error: the write is in the log and will be applied once the disk recovers; \
             see the server's log",
        ),
        LostCause::Corrupt => CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "this server stopped applying writes because its data is corrupt; the outcome of the write \
             is unknown, see the server's log",
        ),
        LostCause::Failed => CommandError::new(
            Code::InternalError,
            "writing the replication log failed, so the outcome of the write is unknown; see the \
             server's log",
        ),
    }
}

pub(super) fn disk_full() -> CommandError {
    CommandError::new(
        Code::OutOfDiskSpace,
        "the disk is full: only reads, deletes and drops are allowed until space is freed",
    )
}

/// Returns the error for a write that was not proposed, because earlier entries fail to apply.
pub(super) fn log_blocked(cause: FatalKind) -> CommandError {
    match cause {
        FatalKind::NoSpace => disk_full(),
        FatalKind::Retryable | FatalKind::Corruption => CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "the operation was interrupted because earlier writes could not be applied yet; see \
             the server's log",
        ),
    }
}

/// Returns the error for a result that depended on a write lost in a leader change.
pub(crate) fn superseded() -> CommandError {
    CommandError::new(
        Code::InterruptedDueToReplStateChange,
        "the result depended on a write that was lost when the primary changed; retry the \
         operation",
    )
}

impl BatchRejection {
    pub(super) fn from_lost(rejected: ProposalLost) -> BatchRejection {
        match rejected.cause {
            LostCause::Superseded => BatchRejection::CatalogChanged,
            // Raft rejected the proposal before appending it, so nothing was written.
            LostCause::NotLeader => {
                BatchRejection::Error(CommandError::new(Code::NotWritablePrimary, "not primary"))
            }
            _ => BatchRejection::Error(lost(rejected)),
        }
    }

    pub(crate) fn into_error(self) -> CommandError {
        match self {
            BatchRejection::Error(error) => error,
            BatchRejection::CatalogChanged
            | BatchRejection::CatalogBusy { .. }
            | BatchRejection::Locked { .. } => CommandError::new(
                Code::WriteConflict,
                "the collection was modified concurrently; retry the operation",
            ),
        }
    }
}
