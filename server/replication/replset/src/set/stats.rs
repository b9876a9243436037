//! Replica set statistics for metrics.

use super::ReplicaSet;
use crate::{HostPort, MemberState, OpTime};
use quire_consensus::Role;

/// The state and replication progress of one member, as seen from this node.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberStats {
    pub host: HostPort,
    pub is_self: bool,
    pub is_up: bool,
    /// The member's last reported state, or [`MemberState::Down`] if it is unreachable.
    pub state: MemberState,
    /// The last applied optime, or null if unknown.
    pub op_time: OpTime,
    /// The last synced log index. For other members, known only on the leader.
    pub durable: Option<u64>,
    pub applied: Option<u64>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ReplicaSetStats {
    pub name: String,
    pub state: MemberState,
    pub is_writable: bool,
    pub term: i64,
    pub last: u64,
    pub committed: u64,
    pub members: Vec<MemberStats>,
}

impl ReplicaSetStats {
    /// Returns a member's replication lag in seconds relative to the most advanced member, or
    /// `None` if it is unreachable or has no data.
    pub fn lag_seconds(&self, member: &MemberStats) -> Option<u32> {
        let newest = self.members.iter().map(|member| member.op_time.ts.time).max()?;
        let is_known = member.is_up && !member.op_time.is_null();
        is_known.then(|| newest.saturating_sub(member.op_time.ts.time))
    }
}

impl ReplicaSet {
    pub fn stats(&self) -> ReplicaSetStats {
        let (last, committed) = self.log_position();
        let applied = self.parts.get().map(|parts| parts.replica.applied()).unwrap_or_default();
        let inner = self.inner.lock();
        let local_status = inner.local_status(self.node());
        let members = local_status.bound_config.iter().flat_map(|detail| {
            detail.config.members.iter().map(|member| (member, detail.node_of(member.id)))
        });
        let members = members.map(|(member, node)| {
            let host = member.host.clone();
            if node == Some(self.node()) {
                return MemberStats {
                    host,
                    is_self: true,
                    is_up: true,
                    state: local_status.state,
                    op_time: super::cluster_time::op_time(applied),
                    durable: Some(last.0),
                    applied: Some(applied.index.0),
                };
            }
            let is_up = inner.is_up(member.id);
            let heard = node.and_then(|node| inner.peer_gossip.get(&node));
            let heard = heard.filter(|_| is_up).map(|heard| &heard.gossip);
            let leads = inner.view.role == Role::Leader;
            let progress = inner.view.peers.iter().find(|peer| leads && Some(peer.node) == node);
            MemberStats {
                host,
                is_self: false,
                is_up,
                state: heard.map_or(MemberState::Down, |gossip| gossip.state),
                op_time: heard.map_or(OpTime::NULL, |gossip| gossip.applied),
                durable: progress.map(|peer| peer.durable.0),
                applied: progress.map(|peer| peer.applied.0),
            }
        });
        ReplicaSetStats {
            name: self.name().to_owned(),
            state: local_status.state,
            is_writable: local_status.is_writable,
            term: local_status.term,
            last: last.0,
            committed: committed.0,
            members: members.collect(),
        }
    }
}
