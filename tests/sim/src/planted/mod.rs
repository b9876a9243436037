//! Deliberately planted bugs, which verify that the simulator's invariant checks detect them.
//!
//! The server has no switches for these bugs. Each is emulated by a wrapper around a Raft member, the
//! concurrency control code or the liveness protocol of tiered storage.

mod files;
mod log;
mod messages;
mod state;

pub use files::UnsyncedFiles;
pub use messages::MessageRewriter;

use log::BadLog;
use quire_log::{LogStore, StateMachine};
use state::BadState;
use std::sync::Arc;

/// A deliberate bug that the simulator must detect. It is planted in all members, or in only one if
/// that makes it easier to detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// A member votes more than once in a term.
    VoteTwice,
    /// A member votes for a candidate whose log is less up to date than its own.
    VoteForLess,
    /// The log acknowledges a write before syncing it.
    UnsyncedIsEnough,
    /// A member acknowledges one more entry than it has.
    OverstateAcknowledgement,
    /// A restart loses the vote.
    ForgetVote,
    /// A restart loses the term.
    ForgetTerm,
    /// A member that has lost state keeps its id, and recovers from a quorum of its peers.
    RecoverFromPeers,
    /// The leader commits entries of earlier terms by counting replicas.
    CountOldTerms,
    /// Two entries of one batch are applied in the wrong order.
    ApplyOutOfOrder,
    SkipEntry,
    /// A redelivered entry is applied again.
    ApplyTwice,
    /// Applied data depends on the node's clock.
    OwnClock,
    /// Field order differs between nodes.
    OwnOrder,
    /// A snapshot is missing a chunk.
    CopyLosesPiece,
    /// A snapshot omits the session records.
    CopyForgetsSessions,
    /// An append does not truncate conflicting entries.
    KeepTail,
    /// A session record expires while its client may still retry.
    ForgetTooEarly,
    /// A retried statement is executed again.
    RepeatStatements,
    /// A statement is evaluated without seeing writes that are proposed but not yet applied.
    PlanWithoutPending,
    /// A statement still sees writes that were proposed to Raft but will never commit.
    KeepLost,
    /// An update is logged without checking whether another write changed the document after it was
    /// read.
    WriteOverOthers,
    /// An atomic write to two collections is split into two log entries.
    SplitBatch,
    /// A transaction is split into two independent entries.
    SplitTransaction,
    /// Only the first log entry of a multi-entry transaction takes effect.
    PublishFirst,
    /// A transaction does not check for writes committed after its snapshot.
    ForgetSnapshot,
    /// A transaction sees writes committed while it is open.
    SeeNewest,
    /// A write is acknowledged before a majority has it.
    AnswerEarly,
    /// Any member serves reads, without a read barrier.
    ReadAtOnce,
    /// A seeding member reads the leader's report before it registers as a holder.
    AdoptBeforeRegistering,
    /// Any voter collects garbage with its own view of the membership, without a read barrier.
    CollectWithoutBarrier,
    /// A holder publishes a report while an upload is in flight.
    ReportDuringUpload,
    /// The garbage collector lists the holders before the tables and reports.
    ListHoldersFirst,
    NeverExpireHolders,
    /// A holder that is no longer current does not register again.
    KeepSupersededHolder,
}

impl Planted {
    pub fn log(self, inner: Arc<dyn LogStore>) -> Arc<dyn LogStore> {
        match self {
            Planted::KeepTail | Planted::ForgetVote | Planted::ForgetTerm => {
                Arc::new(BadLog { inner, rule: self, is_written: false.into() })
            }
            _ => inner,
        }
    }

    pub fn state(self, inner: Arc<dyn StateMachine>, slot: usize) -> Arc<dyn StateMachine> {
        let everywhere = matches!(
            self,
            Planted::CopyLosesPiece | Planted::CopyForgetsSessions | Planted::PublishFirst
        );
        let at_one_node = matches!(
            self,
            Planted::ApplyOutOfOrder
                | Planted::SkipEntry
                | Planted::ApplyTwice
                | Planted::OwnClock
                | Planted::OwnOrder
        );
        match everywhere || at_one_node && slot == 0 {
            true => Arc::new(BadState::over(inner, self)),
            false => inner,
        }
    }
}
