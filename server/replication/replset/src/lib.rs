//! MongoDB-compatible replica sets: configuration, member states and topology reporting.
//!
//! Defines which configurations and reconfigurations are valid, which members may vote or be
//! elected, when a write concern is satisfied, and the replies to `hello` and `replSetGetStatus`.
//! These rules are pure functions; [`set`] applies them to a running member. Consensus itself is in
//! `server/replication/consensus`.

pub mod config;
pub mod election_policy;
pub mod hello;
mod host_port;
pub mod membership;
mod optime;
pub mod read_preference;
pub mod set;
mod state;
pub mod status;
pub mod write_concern;

pub use config::{MemberConfig, MemberId, ReplicaSetConfig, ReplicaSetSettings};
pub use host_port::{DEFAULT_PORT, HostPort};
pub use membership::{BoundConfig, RaftId, RaftSets};
pub use optime::OpTime;
pub use set::ReplicaSet;
pub use state::MemberState;
