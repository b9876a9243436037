//! Step-down, step-up, freeze and maintenance mode (`replSetStepDown`, `replSetStepUp`,
//! `replSetFreeze`, `replSetMaintenance`).
//!
//! A step-down blocks new writes, lets in-flight ones finish, and transfers leadership to a
//! caught-up member. Client connections and cursors stay open.

use super::ReplicaSet;
use super::wait::not_primary;
use crate::election_policy::{self, CandidateOrder, Follower};
use crate::{MemberId, MemberState, RaftId};
use quire_bson::DateTime;
use quire_consensus::Role;
use quire_errors::{Code, CommandError, Result};
use std::time::{Duration, Instant};

/// How long to wait for a successor's election before retrying the transfer.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(800);

/// Timeout for the election started by `replSetStepUp`.
const STEP_UP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepDownOptions {
    /// How many seconds the member must not stand for election after stepping down.
    pub seconds: u32,
    /// How long to wait for a secondary to catch up (`secondaryCatchUpPeriodSecs`).
    pub catch_up_seconds: u32,
    /// Step down even if no secondary has caught up.
    pub force: bool,
}

impl ReplicaSet {
    pub async fn step_down(&self, options: StepDownOptions) -> Result<()> {
        self.begin_step_down()?;
        let mut ending = StepDownGuard { set: self, frozen_until: None };
        let until = Instant::now() + Duration::from_secs(u64::from(options.seconds));
        let outcome = self.hand_over(options).await;
        if outcome.is_ok() {
            ending.frozen_until = Some(until);
        }
        outcome
    }

    fn begin_step_down(&self) -> Result<()> {
        self.check_not_standalone()?;
        let (before, now) = {
            let mut inner = self.inner.lock();
            let before = inner.local_status(self.startup.node);
            if before.state != MemberState::Primary || !before.is_writable {
                return Err(not_primary().with_message("not primary so can't step down"));
            }
            inner.stepping_down = true;
            (before, inner.local_status(self.startup.node))
        };
        self.parts()?.replica.pause_proposals(true);
        self.announce(&before, &now);
        Ok(())
    }

    /// Returns the status change to announce after a step-down. `resumed` means that it failed and
    /// writes are accepted again.
    fn status_transition(&self, resumed: bool) -> (super::LocalStatus, super::LocalStatus) {
        let now = self.local_status();
        let mut before = now.clone();
        if resumed {
            before.is_writable = false;
        }
        (before, now)
    }

    async fn hand_over(&self, options: StepDownOptions) -> Result<()> {
        let timeout = Duration::from_secs(u64::from(options.catch_up_seconds));
        let deadline = Instant::now() + timeout;
        let parts = self.parts()?;
        let mut transfer_started = None;
        loop {
            let seen = self.progressed.generation();
            // Check the role that clients can see rather than Raft's internal one, so that no
            // client sees this member as primary after `replSetStepDown` replies.
            if self.inner.lock().view.role != Role::Leader {
                return Ok(());
            }
            let successor =
                self.successor().filter(|node| options.force || self.can_accept_writes_soon(*node));
            let is_late = Instant::now() >= deadline;
            let is_waiting = |transfer_started: Option<Instant>| {
                transfer_started.is_some_and(|at| at.elapsed() < HANDOVER_TIMEOUT)
            };
            // Attempt at least one transfer to a caught-up member, even if the deadline has passed.
            if let Some(node) = successor
                && !is_waiting(transfer_started)
                && (!is_late || transfer_started.is_none())
            {
                parts.replica.transfer(node);
                transfer_started = Some(Instant::now());
            }
            if is_late && !is_waiting(transfer_started) {
                if !options.force {
                    return Err(no_caught_up_secondary(self.host_env.now_millis()));
                }
                parts.replica.resign();
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let pause = left.clamp(Duration::from_millis(1), Duration::from_millis(20));
            self.wait_for_change(seen, pause).await;
        }
    }

    /// Returns the best member to transfer leadership to, among those that have the entire log.
    pub(super) fn successor(&self) -> Option<RaftId> {
        let (last, _) = self.log_position();
        self.successor_with(last.0)
    }

    /// Returns the best member to transfer leadership to, among those whose log reaches the given
    /// index.
    fn successor_with(&self, last: u64) -> Option<RaftId> {
        let detail = self.bound_config()?;
        let own = detail.member_of(self.startup.node)?.id;
        let next = election_policy::successor(&detail.config, own, &self.followers(), last)?;
        detail.node_of(next)
    }

    /// Returns whether the node could accept writes soon after its election.
    fn can_accept_writes_soon(&self, node: RaftId) -> bool {
        let (last, _) = self.log_position();
        let member = self.bound_config().and_then(|detail| Some(detail.member_of(node)?.id));
        self.followers().iter().any(|follower| {
            Some(follower.member) == member && follower.can_accept_writes_soon(last.0)
        })
    }

    pub(super) fn followers(&self) -> Vec<Follower> {
        let inner = self.inner.lock();
        let Some(detail) = inner.bound_config.clone() else { return Vec::new() };
        let follower = |(member, node): (&MemberId, &RaftId)| {
            let peer = inner.view.peers.iter().find(|peer| peer.node == *node)?;
            let heard = inner.peer_gossip.get(node);
            let is_ready = peer.active
                && heard.is_none_or(|heard| {
                    let gossip = &heard.gossip;
                    // A member whose client threads are blocked answers heartbeats, but sends no gossip.
                    inner.is_up(*member) && gossip.state == MemberState::Secondary && !gossip.frozen
                });
            Some(Follower {
                member: *member,
                is_ready,
                votes: inner.view.membership.is_voter(*node),
                matched: peer.durable.0,
                applied: peer.applied.0,
                is_backlog_full: heard.is_some_and(|heard| heard.gossip.is_backlog_full),
            })
        };
        detail.nodes.iter().filter_map(follower).collect()
    }

    /// Starts an election immediately if this member is eligible, and waits for the result.
    pub async fn step_up(&self) -> Result<()> {
        let local_status = self.local_status();
        if local_status.state == MemberState::Primary {
            return Ok(());
        }
        if self.bound_config().is_none() {
            return Err(crate::status::not_initialized());
        }
        let electable = local_status.own_member().is_some_and(crate::MemberConfig::is_electable);
        let is_blocked = self.is_barred_from_election(&self.inner.lock());
        if local_status.state != MemberState::Secondary || !electable || is_blocked {
            return Err(failed(
                "Election failed. This member is not currently eligible to stand for election.",
            ));
        }
        self.parts()?.replica.campaign();
        let is_primary = || self.local_status().state == MemberState::Primary;
        match self.wait_until(STEP_UP_TIMEOUT, Duration::from_millis(20), is_primary).await {
            true => Ok(()),
            false => Err(failed("Election failed.")),
        }
    }

    /// Prevents this member from standing for election for the given time. A value of zero
    /// unfreezes the member and returns true.
    pub fn freeze(&self, seconds: u32) -> Result<bool> {
        let local_status = self.local_status();
        if local_status.bound_config.is_none() {
            return Err(crate::status::not_initialized());
        }
        if local_status.state == MemberState::Primary {
            return Err(CommandError::new(
                Code::NotSecondary,
                "cannot freeze node when primary or running for election. state: Primary",
            ));
        }
        let until = Instant::now() + Duration::from_secs(u64::from(seconds));
        self.inner.lock().frozen_until = (seconds > 0).then_some(until);
        self.refresh_candidacy();
        let is_alone =
            local_status.bound_config.is_some_and(|detail| detail.config.members.len() == 1);
        if seconds == 0 && is_alone {
            self.parts()?.replica.campaign();
        }
        Ok(seconds == 0)
    }

    /// Enters or leaves maintenance mode. Calls nest: the member must leave as often as it entered.
    pub fn set_maintenance(&self, on: bool) -> Result<()> {
        let (before, now) = {
            let mut inner = self.inner.lock();
            let before = inner.local_status(self.startup.node);
            if before.bound_config.is_none() {
                return Err(crate::status::not_initialized());
            }
            if before.state == MemberState::Primary {
                return Err(CommandError::new(
                    Code::NotSecondary,
                    "primaries can't modify maintenance mode",
                ));
            }
            if on {
                inner.maintenance = inner.maintenance.saturating_add(1);
            } else {
                inner.maintenance = inner.maintenance.checked_sub(1).ok_or_else(|| {
                    CommandError::new(Code::OperationFailed, "already out of maintenance mode")
                })?;
            }
            (before, inner.local_status(self.startup.node))
        };
        self.refresh_candidacy();
        self.announce(&before, &now);
        Ok(())
    }

    /// Makes the election order among members of equal priority deterministic. All members need the
    /// same seed; `None` restores random order.
    pub fn seed_elections(&self, seed: Option<u64>) {
        self.inner.lock().candidate_order = seed.map(CandidateOrder::of);
        self.refresh_candidacy();
    }

    /// Transfers leadership before shutdown, if this member is primary.
    pub async fn step_down_for_shutdown(&self, timeout: Duration) {
        if self.begin_step_down().is_err() {
            return;
        }
        let seconds = u32::try_from(timeout.as_secs()).unwrap_or(u32::MAX).max(1);
        // Wait for a secondary to catch up only if an electable one is available.
        let catch_up_seconds = self.successor_with(0).map_or(0, |_| seconds);
        let _ = self.hand_over(StepDownOptions { seconds, catch_up_seconds, force: true }).await;
    }
}

/// Guard that ends a step-down, even if the command is cancelled, so that the primary never stays
/// unwritable.
struct StepDownGuard<'a> {
    set: &'a ReplicaSet,
    /// When the member may stand for election again. Set only if the step-down succeeded.
    frozen_until: Option<Instant>,
}

impl Drop for StepDownGuard<'_> {
    fn drop(&mut self) {
        let set = self.set;
        let has_failed = self.frozen_until.is_none();
        {
            let mut inner = set.inner.lock();
            inner.stepping_down = false;
            if !has_failed {
                inner.frozen_until = self.frozen_until;
            }
        }
        if let Ok(parts) = set.parts() {
            parts.replica.pause_proposals(false);
        }
        set.refresh_candidacy();
        let (before, now) = set.status_transition(has_failed);
        set.announce(&before, &now);
    }
}

fn no_caught_up_secondary(now_millis: i64) -> CommandError {
    let now = DateTime::from_millis(now_millis).try_to_rfc3339_string().unwrap_or_default();
    CommandError::new(
        Code::ExceededTimeLimit,
        format!(
            "No electable secondaries caught up as of {now}. Please use the replSetStepDown \
             command with the argument {{force: true}} to force node to step down."
        ),
    )
}

fn failed(message: &str) -> CommandError {
    CommandError::new(Code::CommandFailed, message)
}
