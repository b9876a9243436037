//! Periodic replica set maintenance.
//!
//! Sends status gossip, promotes caught-up members to voters, updates the Raft id of members whose
//! disk was replaced, and performs priority takeover.

use super::ReplicaSet;
use super::quorum_check::PROBE_TIMEOUT;
use crate::{BoundConfig, HostPort, MemberId, MemberState, RaftId, election};
use quire_consensus::Role;
use quire_errors::Result;
use std::time::{Duration, Instant};

/// The interval at which the periodic maintenance task must be run.
pub const PERIODIC_TASK_INTERVAL: Duration = Duration::from_millis(50);

/// Interval between attempts to ask unreachable members for their Raft node id.
const PROBE_INTERVAL: Duration = Duration::from_millis(1_000);

/// Maximum lag, in entries, at which a member counts as caught up.
const LAG_MAX: u64 = 1_000;

impl ReplicaSet {
    pub async fn run_periodic_tasks(&self) {
        self.broadcast_gossip();
        self.count_elections();
        self.refresh_candidacy();
        let Some(detail) = self.bound_config() else { return };
        let Some(parts) = self.parts.get() else { return };
        let view = parts.replica.view();
        if view.role != Role::Leader || !view.writable || view.halted {
            return;
        }
        let outcome = self.run_leader_tasks(&detail).await;
        if let Err(error) = outcome {
            tracing::debug!(target: "REPL", id = 7_200_041, error = %error, "A periodic replica set maintenance task failed on the primary");
        }
    }

    async fn run_leader_tasks(&self, detail: &BoundConfig) -> Result<()> {
        let local_status = self.local_status();
        if local_status.state != MemberState::Primary {
            // This leader is not in the `PRIMARY` state, so hand over leadership.
            if let Some(node) = self.successor() {
                self.parts()?.replica.transfer(node);
            }
            return Ok(());
        }
        if self.inner.lock().stepping_down {
            return Ok(());
        }
        self.maintain_membership(detail).await?;
        self.take_over_by_priority(detail).await;
        Ok(())
    }

    /// Estimates the number of failed elections from the time spent without a leader. After enough
    /// failures, voters with priority 0 may also stand for election.
    fn count_elections(&self) {
        let mut inner = self.inner.lock();
        let Some(detail) = inner.bound_config.clone() else { return };
        let timeout = detail.config.settings.election_timeout_millis.max(1);
        let timeout = Duration::from_millis(u64::try_from(timeout).unwrap_or(1_000));
        let waited = inner.leaderless_since.map_or(Duration::ZERO, |since| since.elapsed());
        // Estimate the number of failed elections from the time without a leader. One round takes
        // one to two election timeouts.
        let rounds = waited.as_millis() / (timeout.as_millis().max(1) * 2);
        inner.failed_elections = u32::try_from(rounds).unwrap_or(u32::MAX);
    }

    async fn maintain_membership(&self, detail: &BoundConfig) -> Result<()> {
        if self.inner.lock().configuring {
            return Ok(());
        }
        let membership = self.parts()?.replica.view().membership;
        if membership.is_joint() {
            let ticket = self.parts()?.sequencer.propose_membership(&membership.leave_joint())?;
            ticket.await.map_err(quire_execution::lost)?;
            return Ok(());
        }
        let applied = self.parts()?.replica.applied().index;
        let peers = self.inner.lock().view.peers.clone();
        let has_caught_up = |node: RaftId| {
            let peer = peers.iter().find(|peer| peer.node == node);
            peer.is_some_and(|peer| {
                // Require the peer to have stored at least one entry from this leader, because
                // until then its log may belong to a different history.
                peer.active
                    && !peer.needs_snapshot
                    && peer.durable.0 > 0
                    && peer.applied.0.saturating_add(LAG_MAX) >= applied.0
            })
        };
        if let Some((next, sets)) = detail.promotion(&membership.voters, has_caught_up) {
            tracing::info!(
                target: "REPL",
                id = 7_200_042,
                voters = sets.voters.len(),
                "Promoting caught-up members to voters"
            );
            return self.configure(&next, sets).await;
        }
        self.bind_replaced_nodes(detail).await
    }

    async fn configure(&self, next: &BoundConfig, sets: crate::RaftSets) -> Result<()> {
        let _guard = self.begin_configuring(false)?;
        self.install(next, sets).await
    }

    /// Contacts unreachable members, and records the Raft node id of any that responds for the
    /// first time or with a new id.
    async fn bind_replaced_nodes(&self, detail: &BoundConfig) -> Result<()> {
        let away = {
            let mut inner = self.inner.lock();
            if inner.last_probe.is_some_and(|at| at.elapsed() < PROBE_INTERVAL) {
                return Ok(());
            }
            inner.last_probe = Some(Instant::now());
            let is_away = |id: &MemberId| {
                let node = detail.node_of(*id);
                node.is_none_or(|node| {
                    node != self.startup.node
                        && !inner.view.peers.iter().any(|peer| peer.node == node && peer.active)
                })
            };
            let members = detail.config.members.iter();
            let away = members.filter(|member| is_away(&member.id));
            away.map(|member| (member.id, member.host.clone())).collect::<Vec<_>>()
        };
        if away.is_empty() {
            return Ok(());
        }
        let hosts: Vec<HostPort> = away.iter().map(|(_, host)| host.clone()).collect();
        let found = self.probe_hosts(hosts, PROBE_TIMEOUT).await;
        for (member, host) in away {
            let Some(identity) = found.at(&host) else { continue };
            let is_ours = identity.set_name == self.startup.name
                && identity.process != self.startup.process
                && (identity.configuration.is_none() || identity.is_empty);
            if !is_ours || detail.node_of(member) == Some(identity.node) {
                continue;
            }
            if let Ok(Some((next, sets))) = detail.bound(member, identity.node, &self.voters()) {
                tracing::warn!(
                    target: "REPL",
                    id = 7_200_043,
                    host = host.to_string(),
                    "A server with a new node id responded at a member's address; adding it as a \
                     Raft learner until it catches up"
                );
                return self.configure(&next, sets).await;
            }
        }
        Ok(())
    }

    /// Priority takeover: steps down once a higher-priority member has been ready to take over for
    /// the whole takeover delay.
    async fn take_over_by_priority(&self, detail: &BoundConfig) {
        let Some(own) = detail.member_of(self.startup.node) else { return };
        let Some(parts) = self.parts.get() else { return };
        let last = parts.replica.applied().index;
        let better = self.followers().into_iter().filter_map(|follower| {
            let member = detail.config.member(follower.member)?;
            let delay = election::takeover_delay_millis(&detail.config, member, own)?;
            let is_fit = follower.is_ready
                && follower.votes
                && follower.matched.saturating_add(LAG_MAX) >= last.0;
            is_fit.then_some((delay, follower.member))
        });
        let Some((delay, member)) = better.min() else {
            self.inner.lock().takeover_since = None;
            return;
        };
        let since = *self.inner.lock().takeover_since.get_or_insert_with(Instant::now);
        if since.elapsed() < Duration::from_millis(delay) {
            return;
        }
        self.inner.lock().takeover_since = None;
        tracing::info!(
            target: "REPL",
            id = 7_200_044,
            member,
            "Stepping down in favour of a member with higher priority"
        );
        let order = super::StepDownOptions { seconds: 1, catch_up_seconds: 2, force: false };
        let _ = self.step_down(order).await;
    }
}
