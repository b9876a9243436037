//! Session records for retryable writes.
//!
//! A statement is recorded in the same log entry that executes it. Records are read only on the
//! writable primary, where they include every committed statement. A counter of leadership changes
//! (the epoch) detects a change of leader between reading a record and proposing the write.

use super::Sequencer;
use crate::concurrency::{BatchRejection, StatementRecord};
use quire_consensus::{LostCause, ProposalLost};
use quire_documents::{SessionHeader, SessionKey};
use quire_errors::Result;

#[derive(Clone)]
pub struct RetryableWriteRecord<'a> {
    pub record: StatementRecord,
    /// Called before the write is proposed; `None` if this batch belongs to the previous batch's
    /// commit.
    pub gate: Option<&'a dyn CommitGate>,
}

/// Hook called just before retryable writes are proposed. Must not block.
pub trait CommitGate: Send + Sync {
    /// An error from this hook prevents the writes from being proposed.
    fn pass(&self) -> Result<()>;
}

#[derive(Debug)]
pub struct SessionStatus {
    /// The leadership change counter at the time the session record was read.
    pub epoch: u64,
    pub header: Option<SessionHeader>,
}

impl Sequencer {
    /// Reads a session's record; fails unless this member is writable. The caller must ensure that
    /// the session has no concurrent or unresolved writes.
    pub fn session_status(&self, session: &SessionKey) -> Result<SessionStatus> {
        // Read the epoch before checking writability: the epoch changes whenever this member
        // becomes leader, and a writable leader has applied all earlier commits.
        let epoch = self.replica.epoch();
        if !self.replica.is_writable() {
            let rejected = ProposalLost {
                cause: self.replica.rejection_cause().unwrap_or(LostCause::NotLeader),
            };
            return Err(BatchRejection::from_lost(rejected).into_error());
        }
        let header = self.documents.session_header(session);
        Ok(SessionStatus { epoch, header: header.map_err(crate::local_failure)? })
    }
}
