//! Raft consensus: replicates and commits log entries.
//!
//! Enforces the order that makes a write safe: append and sync, commit, apply, then acknowledge.
//! Payloads are opaque bytes. [`Member`] is the algorithm without threads, clocks or sockets;
//! [`Replica`] drives a member in the server. A standalone server is a single-node replica set.

mod driver;
mod identity;
mod incarnation;
mod keepalive;
mod member;
mod membership;
mod message;
mod options;
mod proposal;
mod queue;
mod raft_core;
mod recovery;
mod replica;
mod retention;
mod timers;
mod watchdog;
mod work_meter;

pub use driver::Submitted;
pub use identity::establish_identity;
pub use incarnation::incarnation_of;
pub use member::{
    DiscardedEntryArchive, InstallProgress, Member, MemberView, PeerProgress, ReadyOutcome, Seeder,
};
pub use membership::Membership;
pub use message::{
    Consensus, ConsensusKind, ENTRY_BYTES_MAX, LeaderClaim, MESSAGE_BYTES_MAX, Message, NoPeers,
    Transport,
};
pub use options::{ConfiguredDelay, ReplicaOptions, StartMode};
pub use proposal::{Committed, LostCause, Payload, ProposalLost, Ticket};
pub use raft_core::{Candidacy, ELECTION_TICKS, Role};
pub use recovery::{RecoveryError, belongs_to_replica_set, commit_log_of_single_member};
pub use replica::{NoObserver, Observer, Replica, ReplicaContext, ReplicaStats};
pub use retention::{LogHold, Retention};
pub use watchdog::{ClientProbe, Stall};
