//! Periodic replica set maintenance.
//!
//! Sends status gossip, promotes caught-up members to voters, updates the Raft id of members whose
//! disk was replaced, and performs priority takeover.

use super::ReplicaSet;
use super::quorum_check::PROBE_TIMEOUT;
use crate::{BoundConfig, MemberState, RaftId, RaftSets, election_policy};
use quire_consensus::Role;
use quire_errors::Result;
use std::time::{Duration, Instant};

/// The interval at which the periodic maintenance task must be run.
pub const PERIODIC_TASK_INTERVAL: Duration = Duration::from_millis(50);

impl ReplicaSet {
    pub async fn run_periodic_tasks(&self) {
        let Some(parts) = self.parts.get() else { return };
        let view = parts.replica.view();

        // The sequencer's lock must not be acquired under `inner`.
        let is_fsync_locked = view.role != Role::Leader && parts.sequencer.fsync_lock_count() > 0;
        self.inner.lock().is_fsync_locked = is_fsync_locked;

        self.broadcast_gossip();
        self.count_elections();
        self.refresh_candidacy();

        let Some(detail) = self.bound_config() else { return };
        if view.leader.is_none()
            && detail.member_of(self.startup.node).is_none()
            && let Err(error) = self.await_admission(&detail).await
        {
            tracing::warn!(
                target: "REPL",
                id = 7_200_046,
                error = %error,
                "Failed to restart the replica set from copied data directories; will retry"
            );
        }
        if view.role != Role::Leader || !view.writable || view.halted {
            return;
        }
        let outcome = self.run_leader_tasks(&detail).await;
        if let Err(error) = outcome {
            tracing::debug!(target: "REPL", id = 7_200_041, error = %error, "A periodic replica set maintenance task failed on the primary");
        }
    }

    async fn run_leader_tasks(&self, detail: &BoundConfig) -> Result<()> {
        let has_logged_config = self.inner.lock().logged_config().is_some();
        if !has_logged_config {
            return self.finish_interrupted_force().await;
        }

        let local_status = {
            let inner = self.inner.lock();
            if inner.promoting_first_voters {
                return Ok(());
            }
            inner.local_status(self.startup.node)
        };
        if local_status.state != MemberState::Primary {
            // This leader is not in the `PRIMARY` state, so hand over leadership.
            if let Some(node) = self.successor() {
                self.parts()?.replica.transfer(node);
            } else {
                // The only electable member may be waiting to be added again.
                self.maintain_membership(detail).await?;
                if local_status.state == MemberState::Arbiter {
                    self.hand_over_to_snapshot_source(detail)?;
                }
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

    fn hand_over_to_snapshot_source(&self, detail: &BoundConfig) -> Result<()> {
        let replica = &self.parts()?.replica;
        let (last, _) = replica.log_position();
        let is_needed = replica.view().peers.iter().any(|peer| peer.active && peer.needs_snapshot);

        let source =
            election_policy::snapshot_source(&detail.config, &self.followers(), last.0, is_needed);
        if let Some(node) = source.and_then(|member| detail.node_of(member)) {
            replica.transfer(node);
        }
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
        if let Some((next, sets)) = self.next_promotion(detail)? {
            let _guard = self.begin_configuring_from(detail)?;
            return self.install(&next, sets).await;
        }
        self.bind_replaced_nodes(detail).await
    }

    /// Returns the change that promotes the learners that have caught up, if there are any.
    pub(super) fn next_promotion(
        &self,
        detail: &BoundConfig,
    ) -> Result<Option<(BoundConfig, RaftSets)>> {
        let replica = &self.parts()?.replica;
        let applied = replica.applied().index;
        let peers = self.inner.lock().view.peers.clone();
        let has_caught_up = |node: RaftId| {
            let peer = peers.iter().find(|peer| peer.node == node);
            let is_delayed = detail.member_of(node).is_some_and(|member| member.delay_secs > 0);
            peer.is_some_and(|peer| {
                let position = if is_delayed { peer.durable } else { peer.applied };

                // Require the peer to have stored at least one entry from this leader, because
                // until then its log may belong to a different history.
                peer.active
                    && !peer.needs_snapshot
                    && peer.durable.0 > 0
                    && position.0.saturating_add(election_policy::LAG_MAX) >= applied.0
            })
        };

        let promotion = detail.promotion(&replica.view().membership.voters, has_caught_up);
        if let Some((_, sets)) = &promotion {
            tracing::info!(
                target: "REPL",
                id = 7_200_042,
                voters = sets.voters.len(),
                "Promoting caught-up members to voters"
            );
        }
        Ok(promotion)
    }

    /// Priority takeover: steps down once a higher-priority member has been ready to take over for
    /// the whole takeover delay.
    async fn take_over_by_priority(&self, detail: &BoundConfig) {
        let Some(own) = detail.member_of(self.startup.node) else { return };
        let Some(parts) = self.parts.get() else { return };
        let last = parts.replica.applied().index;
        let better = self.followers().into_iter().filter_map(|follower| {
            let member = detail.config.member(follower.member)?;
            let delay = election_policy::takeover_delay_millis(&detail.config, member, own)?;
            let is_fit =
                follower.is_ready && follower.votes && follower.can_accept_writes_soon(last.0);
            is_fit.then_some((delay, follower.member))
        });
        let Some((delay, member)) = better.min() else { return };

        // Raft marks all peers inactive once per election timeout, until their next response. Such
        // a short interruption must not restart the delay, or it would never end. Neither must a
        // probe of another member, which holds up this task.
        let since = {
            let mut inner = self.inner.lock();
            let last_ready = inner.takeover_last_ready.replace(Instant::now());
            let tolerance = Duration::from_millis(delay / 2) + PROBE_TIMEOUT;
            if last_ready.is_none_or(|last_ready| last_ready.elapsed() > tolerance) {
                inner.takeover_since = None;
            }
            *inner.takeover_since.get_or_insert_with(Instant::now)
        };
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
