//! Raft proposals, and the futures (tickets) with which proposers await their commit.
//!
//! A ticket resolves in one of two ways: the entry is committed and applied locally, or its outcome
//! is unknown to this node. It never promises that the entry was not written, because an entry
//! whose sync failed may still be on disk.

use futures_channel::oneshot;
use quire_log::{Bytes, LogIndex, Term, Timestamp};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// The log position of a proposal that is committed and locally visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    pub index: LogIndex,
    pub term: Term,
    pub timestamp: Timestamp,
}

/// Why a proposal failed or has an unknown outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostCause {
    /// This node is not, or is no longer, the leader.
    NotLeader,
    /// The node is shutting down.
    ShuttingDown,
    /// The disk was full before or while the entry was written.
    NoSpace,
    /// Backpressure: no more proposals are accepted until the log catches up.
    Overloaded,
    /// The entry exceeds the maximum message size. Nothing was written.
    TooLong,
    /// The proposal depended on an earlier one that was lost. Nothing was written.
    Superseded,
    /// The entry is committed, but applying it locally failed and will be retried. Other members
    /// may apply it sooner.
    Stalled,
    /// The entry is committed on a standalone server, but cannot be applied until the disk recovers
    /// or has free space.
    Unapplied { no_space: bool },
    /// A committed entry cannot be applied because this node's data is corrupt.
    Corrupt,
    /// The local log or state machine failed.
    Failed,
}

/// The error of a proposal whose outcome is unknown to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the outcome of the write is unknown: {cause:?}")]
pub struct ProposalLost {
    pub cause: LostCause,
}

/// A future for the commit of one proposal. Dropping it does not cancel the proposal.
#[derive(Debug)]
pub struct Ticket {
    state: State,
}

#[derive(Debug)]
enum State {
    Done(Result<Committed, ProposalLost>),
    Waiting(oneshot::Receiver<Result<Committed, ProposalLost>>),
}

impl Ticket {
    pub(crate) fn done(outcome: Result<Committed, ProposalLost>) -> Ticket {
        Ticket { state: State::Done(outcome) }
    }

    pub(crate) fn resolve_if_ready(mut self) -> Ticket {
        if let State::Waiting(receiver) = &mut self.state
            && let Ok(Some(outcome)) = receiver.try_recv()
        {
            self.state = State::Done(outcome);
        }
        self
    }

    /// Returns the proposal's outcome without waiting, or `None` if it is not known yet.
    pub fn outcome(&mut self) -> Option<Result<Committed, ProposalLost>> {
        match &mut self.state {
            State::Done(outcome) => Some(*outcome),
            State::Waiting(receiver) => match receiver.try_recv() {
                Ok(outcome) => outcome,
                Err(_) => Some(Err(ProposalLost { cause: LostCause::ShuttingDown })),
            },
        }
    }
}

impl Future for Ticket {
    type Output = Result<Committed, ProposalLost>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.state {
            State::Done(outcome) => Poll::Ready(*outcome),
            State::Waiting(receiver) => Pin::new(receiver).poll(cx).map(|received| {
                received.unwrap_or(Err(ProposalLost { cause: LostCause::ShuttingDown }))
            }),
        }
    }
}

/// A log entry's payload, and the memory that is charged for it until it is applied.
#[derive(Clone, Debug)]
pub struct Payload {
    pub(crate) bytes: Bytes,
    pub(crate) weight: usize,
    /// Whether the payload is exempt from the proposal queue's size limit. If so, the proposer must
    /// bound this memory itself.
    pub(crate) is_exempt: bool,
    /// Whether the proposal may be delayed briefly to share a sync with later ones.
    pub(crate) is_delayable: bool,
}

impl Payload {
    /// Creates a payload that is charged `more` bytes beyond its length.
    pub fn with_extra_weight(bytes: Bytes, more: usize) -> Payload {
        let weight = bytes.len().saturating_add(more);
        Payload { bytes, weight, is_exempt: false, is_delayable: false }
    }

    /// Allows a commit delay. Use it only when many other proposals are known to follow.
    #[must_use]
    pub fn delayable(self) -> Payload {
        Payload { is_delayable: true, ..self }
    }

    pub(crate) fn exempt_bytes(&self) -> usize {
        if self.is_exempt { self.weight } else { 0 }
    }
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Payload {
        Payload::with_extra_weight(bytes, 0)
    }
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Payload {
        Payload::with_extra_weight(bytes.into(), 0)
    }
}

#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) timestamp: Timestamp,
    pub(crate) payload: Payload,
}

#[derive(Debug)]
pub(crate) struct QueuedProposal {
    pub(crate) proposal: Proposal,
    pub(crate) waiter: Waiter,
}

#[derive(Debug)]
pub(crate) struct Waiter(oneshot::Sender<Result<Committed, ProposalLost>>);

impl Waiter {
    pub(crate) fn pair() -> (Waiter, Ticket) {
        let (sender, receiver) = oneshot::channel();
        (Waiter(sender), Ticket { state: State::Waiting(receiver) })
    }

    pub(crate) fn answer(self, outcome: Result<Committed, ProposalLost>) {
        // Sending the outcome fails if the client has disconnected, which does not affect the
        // write.
        let _ = self.0.send(outcome);
    }
}
