//! The Raft groups of a server, and the router through which all other crates reach them.
//!
//! A server has one replicated group. A replica set member also has a member-local group for the
//! `local` database. Only this crate knows which data is in which: callers ask [`GroupRouter`].

pub mod commit_quorums;
mod local_group;
mod raft_group;
mod router;
pub mod shared_settings;
mod topology;

pub use local_group::{LOCAL, LocalGroup};
pub use raft_group::RaftGroup;
pub use router::GroupRouter;
pub use topology::Topology;
