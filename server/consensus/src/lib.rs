//! Raft consensus: replicates and commits log entries.
//!
//! Enforces the order that makes a write safe: append and sync, commit, apply, then acknowledge.
//! Payloads are opaque bytes. [`Member`] is the algorithm without threads, clocks or sockets;
//! [`Replica`] drives a member in the server. A standalone server is a single-node replica set.

mod alarms;
mod core;
mod incarnation;
mod keepalive;
mod member;
mod membership;
mod message;
mod options;
mod proposal;
mod queue;
mod recovery;
mod replica;
mod retention;
mod turns;
mod work_meter;

pub use core::{Candidacy, ELECTION_TICKS, Role};
pub use member::{InstallProgress, Keeper, Member, MemberView, PeerProgress, SettledWork};
pub use membership::Membership;
pub use message::{
    Consensus, ConsensusKind, ENTRY_BYTES_MAX, MESSAGE_BYTES_MAX, Message, NoPeers, PeerLocation,
    Transport,
};
pub use options::{ReplicaOptions, Start};
pub use proposal::{Committed, Lost, LostCause, Payload, Ticket};
pub use recovery::RecoveryError;
pub use replica::{NoObserver, Observer, Replica, ReplicaStats, Surroundings};
pub use retention::Retention;
pub use turns::Submitted;
