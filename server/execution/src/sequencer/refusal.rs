//! What clients are told of writes that were refused or lost.

use crate::concurrency::BatchRefusal;
use quire_consensus::{ENTRY_BYTES_MAX, Lost, LostCause};
use quire_errors::{Code, CommandError};

/// The error for a write whose outcome is not known, or which was refused.
pub fn lost(lost: Lost) -> CommandError {
    match lost.cause {
        LostCause::NotLeader => {
            CommandError::new(Code::PrimarySteppedDown, "Primary stepped down while waiting")
        }
        LostCause::ShuttingDown => {
            CommandError::new(Code::InterruptedAtShutdown, "interrupted at shutdown")
        }
        LostCause::NoSpace => disk_full(),
        LostCause::Overloaded => CommandError::new(
            Code::IngressRequestRateLimitExceeded,
            "too many writes are waiting for the log; try again later",
        )
        .with_label("SystemOverloadedError")
        .with_label("RetryableError"),
        LostCause::TooLong => CommandError::new(
            Code::BSONObjectTooLarge,
            format!(
                "the write is larger than the {ENTRY_BYTES_MAX} bytes that the log takes at once"
            ),
        ),
        LostCause::Superseded => superseded(),
        LostCause::Stalled => CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "the write is in the log and could not be applied yet; its outcome is not known here",
        ),
        LostCause::Unapplied { no_space: true } => CommandError::new(
            Code::OutOfDiskSpace,
            "the disk is full: the write is in the log and takes effect when space returns",
        ),
        LostCause::Unapplied { no_space: false } => CommandError::new(
            Code::InternalError,
            "the disk failed: the write is in the log and takes effect when it can be applied; see \
             the server's log",
        ),
        LostCause::Corrupt => CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "this server stopped applying writes because its data is corrupt; the outcome of the write \
             is unknown, see the server's log",
        ),
        LostCause::Failed => CommandError::new(
            Code::InternalError,
            "the log failed, the outcome of the write is unknown; see the server's log",
        ),
    }
}

pub(super) fn disk_full() -> CommandError {
    CommandError::new(
        Code::OutOfDiskSpace,
        "the disk is full: until space returns only reads, deletions and drops are served",
    )
}

/// The error for an answer that rested on a write which was lost with its term.
pub(crate) fn superseded() -> CommandError {
    CommandError::new(
        Code::InterruptedDueToReplStateChange,
        "a write that the answer rested on was lost when the primary changed; try again",
    )
}

impl BatchRefusal {
    /// Of a proposal that was refused.
    pub(super) fn from_lost(refused: Lost) -> BatchRefusal {
        match refused.cause {
            LostCause::Superseded => BatchRefusal::CatalogChanged,
            // Refused and not lost: nothing was written.
            LostCause::NotLeader => {
                BatchRefusal::Error(CommandError::new(Code::NotWritablePrimary, "not primary"))
            }
            _ => BatchRefusal::Error(lost(refused)),
        }
    }

    pub(crate) fn into_error(self) -> CommandError {
        match self {
            BatchRefusal::Error(error) => error,
            BatchRefusal::CatalogChanged
            | BatchRefusal::CatalogBusy { .. }
            | BatchRefusal::Claimed { .. } => {
                CommandError::new(Code::WriteConflict, "the collection was changed meanwhile")
            }
        }
    }
}
