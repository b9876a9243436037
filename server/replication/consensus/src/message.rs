//! Messages exchanged between replica set members, and the [`Transport`] that delivers them.

mod encoding;

pub use encoding::{ENTRY_BYTES_MAX, MESSAGE_BYTES_MAX};

use quire_log::{Entry, LogIndex, Term};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    Consensus(Consensus),
    /// Reports the sender's applied index.
    Progress {
        applied: LogIndex,
    },
    /// Requests a chunk of the recipient's snapshot. A token of zero starts a new transfer.
    SnapshotFetch {
        token: u64,
        sequence: u64,
    },
    SnapshotChunk {
        token: u64,
        sequence: u64,
        last: bool,
        chunk: Vec<u8>,
    },
    /// Rejects a snapshot chunk request: the transfer is unknown, or the sender cannot provide a
    /// snapshot now.
    SnapshotRejected {
        token: u64,
    },
    /// Reports that the sender has installed the snapshot and that its log now starts after the
    /// snapshot's position.
    SnapshotDone {
        token: u64,
    },
    /// The sender's data is corrupt, so it cannot apply the entries up to `through`. It asks the
    /// leader for permission to replace its data with a snapshot.
    ResyncRequest {
        through: LogIndex,
    },
    /// The leader permits a corrupt member to resync, and can send a snapshot that includes the
    /// requested log index.
    ResyncGrant {
        through: LogIndex,
    },
    /// Asks a leader whether it made a claim that the sender will not act on without confirmation.
    Challenge {
        nonce: u64,
        claim: LeaderClaim,
    },
    /// Answers a challenge whose claim is true.
    Confirmation {
        nonce: u64,
        claim: LeaderClaim,
    },
    /// An opaque payload that is passed to the [`crate::Observer`].
    Gossip(Vec<u8>),
}

/// The statement that a member leads a term, and optionally that its log has a certain entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderClaim {
    pub term: Term,
    /// Whether the entry contradicts the challenger's log, so that a confirmation makes the
    /// challenger delete its data. Otherwise the claim concerns only the term.
    pub is_conflict: bool,
    /// The index of the entry. Zero, with term zero, is the start of every log.
    pub index: LogIndex,
    /// The term of the entry.
    pub log_term: Term,
}

impl LeaderClaim {
    pub fn of_term(term: Term) -> LeaderClaim {
        LeaderClaim { term, is_conflict: false, index: LogIndex::ZERO, log_term: Term(0) }
    }
}

/// Estimated memory overhead per message and per entry.
const BARE_WEIGHT: usize = 128;

impl Message {
    /// Estimates the message's memory usage.
    pub fn weight(&self) -> usize {
        let carried = match self {
            Message::Consensus(consensus) => {
                let entries = consensus.entries.iter();
                let bytes = entries.map(|entry| entry.payload.len().saturating_add(BARE_WEIGHT));
                bytes.fold(consensus.context.len(), usize::saturating_add)
            }
            Message::SnapshotChunk { chunk, .. } => chunk.len(),
            Message::Gossip(bytes) => bytes.len(),
            _ => 0,
        };
        carried.saturating_add(BARE_WEIGHT)
    }

    /// Returns whether this is a heartbeat or vote message, whose delay could cause or prolong an
    /// election.
    pub fn is_time_critical(&self) -> bool {
        use ConsensusKind::{PreVote, PreVoteResponse, Vote, VoteResponse};
        let is_vote = |kind| matches!(kind, PreVote | PreVoteResponse | Vote | VoteResponse);
        match self {
            Message::Consensus(message) => is_vote(message.kind) || self.is_heartbeat(),
            _ => false,
        }
    }

    pub(crate) fn is_heartbeat(&self) -> bool {
        use ConsensusKind::{Heartbeat, HeartbeatResponse};
        matches!(self, Message::Consensus(Consensus { kind: Heartbeat | HeartbeatResponse, .. }))
    }

    /// Returns whether the processing cost is proportional to the message size. Even a small
    /// snapshot message can cause much I/O.
    pub(crate) fn is_cheap_to_process(&self) -> bool {
        match self {
            Message::Consensus(consensus) => consensus.kind != ConsensusKind::SnapshotOffer,
            Message::Progress { .. } => true,
            _ => false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsensusKind {
    Append,
    AppendResponse,
    Vote,
    VoteResponse,
    PreVote,
    PreVoteResponse,
    Heartbeat,
    HeartbeatResponse,
    /// Tells the recipient to install a snapshot, because the entries it needs have been purged.
    SnapshotOffer,
    /// Tells the receiver to start an election immediately, skipping the pre-vote.
    TimeoutNow,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consensus {
    pub kind: ConsensusKind,
    pub from: u64,
    pub to: u64,
    pub term: Term,
    pub index: LogIndex,
    pub log_term: Term,
    pub commit: LogIndex,
    pub commit_term: Term,
    pub reject: bool,
    pub reject_hint: LogIndex,
    pub context: Vec<u8>,
    pub entries: Vec<Entry>,
}

impl Consensus {
    pub fn bare(kind: ConsensusKind, (from, to): (u64, u64), term: Term) -> Consensus {
        Consensus {
            kind,
            from,
            to,
            term,
            index: LogIndex::ZERO,
            log_term: Term(0),
            commit: LogIndex::ZERO,
            commit_term: Term(0),
            reject: false,
            reject_hint: LogIndex::ZERO,
            context: Vec::new(),
            entries: Vec::new(),
        }
    }

    pub(crate) fn payload_bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry.payload.len()).fold(0, usize::saturating_add)
    }
}

/// Best-effort, non-blocking delivery of messages to peers.
pub trait Transport: Send + Sync {
    fn send(&self, to: u64, message: Message);
}

/// The transport of a single-node replica set, which discards all messages.
#[derive(Debug)]
pub struct NoPeers;

impl Transport for NoPeers {
    fn send(&self, _: u64, _: Message) {}
}
