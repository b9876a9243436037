//! Startup options of a Raft member.

use crate::Membership;
use crate::retention::Retention;
use std::time::Duration;

/// Whether a node starts as a standalone server or as a replica set member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartMode {
    /// A single-node replica set that needs no configuration.
    Standalone,
    /// Start as a member of the replica set in the stored configuration, or uninitialised if there
    /// is none.
    ReplicaSetMember,
}

/// Returns a node's apply delay in seconds, from the replica set configuration in a membership.
pub type ConfiguredDelay = fn(&Membership, u64) -> u32;

#[derive(Clone, Copy, Debug)]
pub struct ReplicaOptions {
    /// This member's Raft id. Must not be zero.
    pub node: u64,
    /// Seed for randomised election timeouts.
    pub seed: u64,
    /// Maximum number of queued proposals; further ones are rejected.
    pub queue_entries_max: usize,
    /// Maximum total payload size of queued proposals; further ones are rejected.
    pub queue_bytes_max: usize,
    /// Maximum payload bytes per group commit.
    pub group_bytes_max: usize,
    /// Proposals may commit on the caller's thread only while the average commit time is below this
    /// limit.
    pub inline_sync_max: Duration,
    /// The time without progress after which the member is stalled, unless two election timeouts
    /// are longer.
    pub stall_timeout_min: Duration,
    pub retention: Retention,
    /// Consulted for each membership, so that the delay also holds while the log is replayed.
    pub configured_delay: Option<ConfiguredDelay>,
}

impl Default for ReplicaOptions {
    fn default() -> ReplicaOptions {
        ReplicaOptions {
            node: 1,
            seed: 1,
            queue_entries_max: 100_000,
            queue_bytes_max: 256 << 20,
            group_bytes_max: 16 << 20,
            inline_sync_max: Duration::from_millis(2),
            stall_timeout_min: Duration::from_secs(10),
            retention: Retention::default(),
            configured_delay: None,
        }
    }
}
