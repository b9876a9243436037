//! Builds the `replSetGetStatus` reply and related status for operators.

use super::info_message::MemberCondition;
use super::{Inner, PeerGossip, ReplicaSet};
use crate::election_policy::ElectionReason;
use crate::status::{
    self, CandidateMetrics, InitialSync, MemberPositions, MemberStatus, SelfStatus, Status,
    TimedPosition,
};
use crate::{HostPort, MemberConfig, MemberId, MemberState, OpTime};
use quire_bson::{Document, Timestamp};
use quire_errors::Result;

impl ReplicaSet {
    pub fn status(&self) -> Result<Document> {
        let parts = self.parts()?;
        let applied = super::cluster_time::op_time(parts.replica.applied());
        let log_end = self.log_end();
        let inner = self.inner.lock();
        let local_status = inner.local_status(self.startup.node);
        let Some(detail) = local_status.bound_config.clone() else {
            return Err(status::not_initialized());
        };
        let Some(own) = local_status.own_member() else { return Err(status::not_a_member()) };
        let point = point(applied);
        let leader = inner.view.leader.and_then(|node| detail.member_of(node));
        let condition = MemberCondition {
            view: &inner.view,
            is_awaiting_admission: inner.is_awaiting_admission(self.startup.node),
            is_led_by_arbiter: leader.is_some_and(|leader| leader.arbiter_only),
            log_end,
        };
        let members = detail.config.members.iter().map(|member| {
            if member.id == own.id {
                return MemberStatus::SelfStatus(SelfStatus {
                    member,
                    uptime_secs: seconds(self.started.elapsed()),
                    elected: inner.elected_at(local_status.state),
                    info: condition.info_message(),
                });
            }
            let node = detail.node_of(member.id);
            let latest_gossip = node.and_then(|node| inner.peer_gossip.get(&node));
            let mut peer_status = inner.last_known_status(member, latest_gossip);
            let connection_error = node.and_then(|node| self.host_env.connection_error(node));
            peer_status.message = connection_error.unwrap_or_default();
            MemberStatus::Other(peer_status)
        });
        let voters = &inner.view.membership.voters;
        let counts =
            |member: &MemberId| detail.node_of(*member).is_some_and(|n| voters.contains(&n));
        let voters = detail.config.members.iter().map(|member| member.id).filter(counts);
        let primary = local_status.primary.and_then(|position| detail.config.members.get(position));
        let source = primary.filter(|primary| primary.id != own.id);
        let status = Status {
            config: &detail.config,
            state: local_status.state,
            now_millis: self.host_env.now_millis(),
            term: local_status.term,
            source,
            points: MemberPositions {
                committed: point,
                applied: point,
                durable: point,
                recovered_from: applied.ts,
            },
            initial_sync: inner.initial_sync(applied),
            candidate: candidate(&inner, local_status.state, own),
            participant: None,
            voters: voters.collect(),
            members: members.collect(),
        };
        Ok(status.to_document())
    }

    /// Returns the host from which this member replicates, which is always the primary.
    pub fn sync_source(&self) -> Option<HostPort> {
        let local_status = self.local_status();
        if local_status.primary == local_status.own {
            return None;
        }
        local_status.primary_host().cloned()
    }

    /// Returns whether a cluster-wide default write concern is set.
    pub(super) fn has_default_write_concern(&self) -> bool {
        self.has_default_concern.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Records whether a cluster-wide default write concern is set.
    pub fn note_default_write_concern(&self, is_set: bool) {
        self.has_default_concern.store(is_set, std::sync::atomic::Ordering::Relaxed);
    }
}

impl Inner {
    fn elected_at(&self, state: MemberState) -> Option<Timestamp> {
        let elected = self.elected.filter(|_| state == MemberState::Primary)?;
        let time = u32::try_from(elected.at_millis / 1000).unwrap_or(u32::MAX);
        Some(Timestamp { time, increment: 1 })
    }

    fn last_known_status<'a>(
        &self,
        member: &'a MemberConfig,
        latest_gossip: Option<&PeerGossip>,
    ) -> status::LastKnownStatus<'a> {
        let mut peer_status = status::LastKnownStatus::unreachable_peer(member);
        let Some(latest_gossip) = latest_gossip else { return peer_status };
        let gossip = &latest_gossip.gossip;
        peer_status.is_up = self.is_up(member.id);
        peer_status.state = gossip.state;
        peer_status.uptime_secs = seconds(latest_gossip.since.elapsed());
        peer_status.applied = point(gossip.applied);
        peer_status.durable = point(gossip.applied);
        peer_status.last_heartbeat_millis = Some(latest_gossip.at_millis);
        peer_status.last_heartbeat_recv_millis = Some(latest_gossip.at_millis);
        peer_status.config_version = gossip.config_version;
        peer_status.config_term = gossip.config_term;
        if gossip.state == MemberState::Primary {
            let time = u32::try_from(gossip.elected_millis / 1000).unwrap_or(0);
            peer_status.elected = Some(Timestamp { time, increment: 1 });
        }
        peer_status
    }

    fn initial_sync(&self, applied: OpTime) -> Option<InitialSync> {
        let (began, start_millis) = self.initial_sync_start?;
        let progress = self.view.installing;
        Some(InitialSync {
            start_millis,
            elapsed_millis: i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX),
            bytes_total: None,
            bytes_copied: progress.map_or(0, |progress| progress.bytes),
            begins_at: applied,
            applied_entries: 0,
            failed_attempts: Vec::new(),
        })
    }
}

/// Returns `electionCandidateMetrics` if this member is primary.
fn candidate(inner: &Inner, state: MemberState, own: &MemberConfig) -> Option<CandidateMetrics> {
    let elected = inner.elected.filter(|_| state == MemberState::Primary)?;
    let votes_needed = inner.bound_config.as_ref()?.config.majority_vote_count();
    Some(CandidateMetrics {
        reason: ElectionReason::ElectionTimeout,
        date_millis: elected.at_millis,
        term: elected.term,
        committed: elected.newest,
        last_seen: elected.newest,
        votes_needed,
        priority: own.effective_priority(),
        prior_primary: None::<MemberId>,
        term_start_millis: Some(elected.at_millis),
        majority_available_millis: Some(elected.at_millis),
    })
}

fn point(op_time: OpTime) -> TimedPosition {
    TimedPosition { op_time, wall_millis: op_time.millis() }
}

fn seconds(duration: std::time::Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}
