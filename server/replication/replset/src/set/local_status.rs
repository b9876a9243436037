//! Derives this member's replica set state (primary, secondary, …) from its Raft status, and
//! publishes changes.

use super::{Elected, Inner, ReplicaSet};
use crate::election_policy::{self, CandidacyMode};
use crate::{BoundConfig, HostPort, MemberConfig, MemberState};
use quire_consensus::{Candidacy, ELECTION_TICKS, Membership, Observer, Role};
use std::sync::Arc;
use std::time::{Duration, Instant};

#[derive(Clone, Debug)]
pub struct LocalStatus {
    pub state: MemberState,
    pub is_writable: bool,
    /// `primary` is the primary's position in the configuration's member list, and `own` is this
    /// member's position.
    pub primary: Option<usize>,
    pub own: Option<usize>,
    pub term: i64,
    pub bound_config: Option<Arc<BoundConfig>>,
}

impl LocalStatus {
    /// Returns the parts of the status that `hello` exposes, for change detection.
    fn hello_fields(&self) -> impl PartialEq {
        let bound_config = self.bound_config.as_ref();
        let version = bound_config
            .map(|bound_config| (bound_config.config.version, bound_config.config.term));
        (self.state, self.is_writable, self.primary, self.own, version)
    }

    pub fn own_member(&self) -> Option<&MemberConfig> {
        self.bound_config.as_ref()?.config.members.get(self.own?)
    }

    pub fn primary_host(&self) -> Option<&HostPort> {
        Some(&self.bound_config.as_ref()?.config.members.get(self.primary?)?.host)
    }
}

impl Inner {
    pub(super) fn local_status(&self, node: u64) -> LocalStatus {
        let view = &self.view;
        let position = |node: u64| {
            let bound_config = self.bound_config.as_ref()?;
            let member = bound_config.member_of(node)?.id;
            bound_config.config.members.iter().position(|m| m.id == member)
        };
        let own = position(node).or_else(|| self.position_by_address());
        let state = self.state(node, own);
        let is_writable = state == MemberState::Primary && !self.stepping_down;
        let primary = match state {
            MemberState::Primary => own,
            _ => view.leader.filter(|leader| *leader != node).and_then(position),
        };
        let primary = primary.filter(|position| self.may_lead(Some(*position)));
        LocalStatus {
            state,
            is_writable,
            primary,
            own,
            term: i64::try_from(view.term.0).unwrap_or(i64::MAX),
            bound_config: self.bound_config.clone(),
        }
    }

    fn position_by_address(&self) -> Option<usize> {
        let own_host = self.own_host.as_ref()?;
        self.bound_config
            .as_ref()?
            .config
            .members
            .iter()
            .position(|member| member.host == *own_host)
    }

    /// Returns whether the configuration has this server's address, but not its node id.
    pub(super) fn is_awaiting_admission(&self, node: u64) -> bool {
        self.position_by_address().is_some() && self.own_member(node).is_none()
    }

    fn state(&self, node: u64, own: Option<usize>) -> MemberState {
        let view = &self.view;
        let Some(bound_config) = &self.bound_config else {
            return if view.partial { MemberState::Startup2 } else { MemberState::Startup };
        };
        let Some(member) = own.and_then(|own| bound_config.config.members.get(own)) else {
            return MemberState::Removed;
        };
        if self.logged_config().is_none() {
            return MemberState::Startup2;
        }
        if self.is_awaiting_admission(node) {
            return MemberState::Recovering;
        }
        if member.arbiter_only {
            return MemberState::Arbiter;
        }
        if view.partial {
            return MemberState::Startup2;
        }
        if view.halted || view.stalled || view.corruption.is_some() || self.maintenance > 0 {
            return MemberState::Recovering;
        }
        let leads = view.role == Role::Leader && view.writable;
        if leads && self.may_lead(own) && !self.promoting_first_voters {
            return MemberState::Primary;
        }
        MemberState::Secondary
    }

    /// Returns the replica set configuration if it came from this member's Raft log, and `None` if
    /// it was only learned from a peer.
    pub(super) fn logged_config(&self) -> Option<&Arc<BoundConfig>> {
        self.bound_config.as_ref().filter(|_| !self.view.membership.detail.is_empty())
    }

    /// Returns whether a member may appear to clients as primary. An unelectable member becomes
    /// Raft leader only to hand leadership over.
    pub(super) fn may_lead(&self, position: Option<usize>) -> bool {
        let member = self
            .bound_config
            .as_ref()
            .and_then(|bound_config| bound_config.config.members.get(position?));
        member.is_some_and(MemberConfig::is_electable)
    }

    pub(super) fn own_member(&self, node: u64) -> Option<&MemberConfig> {
        self.bound_config.as_ref()?.member_of(node)
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.frozen_until.is_some_and(|until| until > Instant::now())
    }
}

impl ReplicaSet {
    pub fn local_status(&self) -> LocalStatus {
        self.inner.lock().local_status(self.startup.node)
    }

    /// Reports that a peer's process has exited.
    pub fn peer_is_dead(&self, node: u64) {
        self.inner.lock().peer_gossip.remove(&node);
        if let Some(parts) = self.parts.get() {
            parts.replica.peer_is_dead(node);
        }
    }

    /// Refreshes the cached Raft status and publishes changes. The status is read while holding the
    /// cache's lock, so that a delayed thread cannot overwrite a newer status.
    pub(super) fn refresh_view(&self) {
        let Some(parts) = self.parts.get() else { return };
        let node = self.startup.node;
        let (before, now, membership_changed, new_leader) = {
            let mut inner = self.inner.lock();
            let view = parts.replica.view();
            let before = inner.local_status(node);
            let new_leader = view.leader.filter(|leader| inner.view.leader != Some(*leader));
            let membership_changed =
                inner.bound_config.is_none() || *inner.view.membership != *view.membership;
            if view.role != Role::Leader {
                inner.newest_before = super::cluster_time::op_time(parts.replica.applied());
            }
            inner.view = view;
            if membership_changed {
                inner.last_gossip = None;
                inner.bound_config =
                    decode_config(&inner.view.membership).or_else(|| inner.bound_config.take());
            }
            let now = inner.local_status(node);
            self.note_election(&mut inner, &before, &now);
            self.track_initial_sync(&mut inner);
            let new_leader = new_leader.filter(|_| inner.logged_config().is_none());
            (before, now, membership_changed, new_leader)
        };
        if membership_changed {
            self.apply_member_config(&now);
        }
        self.refresh_candidacy();
        self.announce(&before, &now);
        if let Some(leader) = new_leader {
            self.request_configuration(leader);
        }
    }

    /// Changes an input of this member's status, and publishes the result.
    pub(super) fn change_status(&self, change: impl FnOnce(&mut Inner)) {
        let mut inner = self.inner.lock();
        let before = inner.local_status(self.startup.node);
        change(&mut inner);
        let now = inner.local_status(self.startup.node);
        self.note_election(&mut inner, &before, &now);
        drop(inner);

        self.refresh_candidacy();
        self.announce(&before, &now);
    }

    fn note_election(&self, inner: &mut Inner, before: &LocalStatus, now: &LocalStatus) {
        if inner.view.leader.is_some() {
            inner.leaderless_since = None;
            inner.failed_elections = 0;
        } else if inner.leaderless_since.is_none() {
            inner.leaderless_since = Some(Instant::now());
        }
        let is_new = now.state == MemberState::Primary
            && (before.state != MemberState::Primary || before.term != now.term);
        if is_new {
            let at_millis = self.host_env.now_millis();
            let newest = inner.newest_before;
            inner.elected = Some(Elected { term: now.term, at_millis, newest });
            tracing::info!(
                target: "REPL",
                id = 21331,
                term = now.term,
                "Transition to primary complete; database writes are now permitted"
            );
        }
    }

    fn track_initial_sync(&self, inner: &mut Inner) {
        match (inner.view.partial, inner.initial_sync_start) {
            (true, None) => {
                inner.initial_sync_start = Some((Instant::now(), self.host_env.now_millis()));
            }
            (false, Some(_)) => inner.initial_sync_start = None,
            _ => {}
        }
    }

    /// Logs a status change and notifies the listener and waiting tasks.
    pub(super) fn announce(&self, before: &LocalStatus, now: &LocalStatus) {
        if before.hello_fields() == now.hello_fields() {
            self.progressed.notify();
            return;
        }
        if before.state != now.state {
            tracing::info!(
                target: "REPL",
                id = 21358,
                newState = now.state.name(),
                oldState = before.state.name(),
                term = now.term,
                "Replica set state transition"
            );
        }
        let is_requested = {
            let mut inner = self.inner.lock();
            inner.gossip_is_due = true;
            inner.stepping_down
        };
        let lost = before.state == MemberState::Primary && now.state != MemberState::Primary;
        if let Some(listener) = self.listener.get() {
            listener.changed();
            if before.is_writable && !now.is_writable {
                listener.stepped_down();
            }
            if lost && !is_requested {
                listener.deposed();
            }
        }
        self.progressed.notify();
    }

    pub(super) fn apply_member_config(&self, now: &LocalStatus) {
        let Some(bound_config) = &now.bound_config else { return };
        let own_member = bound_config.member_of(self.startup.node);
        let own = own_member.map(|member| member.host.clone());
        let others = bound_config.nodes.iter().filter(|(_, node)| **node != self.startup.node);
        let others = others.filter_map(|(member, node)| {
            Some((*node, bound_config.config.member(*member)?.host.clone()))
        });
        // Do not connect to the members of a configuration that does not include this node. A new
        // member replays configurations from before it was added, whose addresses may be dead or
        // belong to the replica set that a backup was taken from.
        let others = if own.is_some() { others.collect() } else { Vec::new() };
        self.host_env.set_members(own.as_ref(), others);
        if let Some(parts) = self.parts.get() {
            parts.replica.set_tick(tick(bound_config.config.settings.election_timeout_millis));
            let own = own_member.map(|own| own.arbiter_only);
            parts.replica.set_witnesses(bound_config.arbiters().collect(), own);
        }
    }

    /// Recomputes this member's election eligibility and delay, and passes both to Raft.
    pub(super) fn refresh_candidacy(&self) {
        let Some(parts) = self.parts.get() else { return };
        let (number, candidacy) = {
            let mut inner = self.inner.lock();
            let candidacy = self.candidacy(&inner);
            let (number, before) = inner.candidacy;
            if before == Some(candidacy) {
                return;
            }
            let number = number.saturating_add(1);
            inner.candidacy = (number, Some(candidacy));
            (number, candidacy)
        };
        // The sequence number lets the Raft layer ignore out-of-order updates.
        parts.replica.set_candidacy(number, candidacy);
    }

    /// Returns whether this member may not run for election: it is frozen, recently stepped down,
    /// holds the fsync lock, or the server process forbids it.
    pub(super) fn is_barred_from_election(&self, inner: &Inner) -> bool {
        inner.is_frozen() || inner.is_fsync_locked || !self.host_env.allows_standing()
    }

    fn candidacy(&self, inner: &Inner) -> Candidacy {
        let node = self.startup.node;
        let never = Candidacy { is_electable: false, delay_ticks: 0 };
        let Some(own) = inner.own_member(node) else { return never };
        let state = inner.local_status(node).state;
        let is_only_voter = inner.view.membership.voters.iter().eq([&node]);
        let local_status = election_policy::CandidateStatus {
            own,
            // Treat a primary as a secondary: its eligibility matters only after it loses
            // leadership.
            state: if state == MemberState::Primary { MemberState::Secondary } else { state },
            is_frozen: self.is_barred_from_election(inner) || inner.stepping_down,
            in_maintenance: inner.maintenance > 0,
            is_only_voter,
            failed_elections: inner.failed_elections,
        };
        let Some(config) = inner.bound_config.as_ref().map(|bound_config| &bound_config.config)
        else {
            return never;
        };
        if election_policy::protects_delay(config, own)
            && !inner.view.blocks_election
            && !is_only_voter
        {
            return never;
        }

        match local_status.decide() {
            Ok(CandidacyMode::AsPrimary | CandidacyMode::ForHandover) => {
                let is_up = |member| inner.is_up(member);
                let order = inner.candidate_order;
                let among_equals = order.map_or(0, |order| order.rank(config, own, is_up));
                let rank = election_policy::rank(config, own, is_up).saturating_add(among_equals);
                let ticks = u32::try_from(ELECTION_TICKS).unwrap_or(u32::MAX);
                // Add a quarter of the election timeout for each member that should campaign before
                // this one.
                let delay_ticks = ticks.saturating_mul(rank) / 4;
                Candidacy { is_electable: true, delay_ticks }
            }
            Err(_) => never,
        }
    }
}

/// Returns the Raft tick duration for an election timeout.
pub(super) fn tick(timeout_millis: i64) -> Duration {
    let timeout = Duration::from_millis(u64::try_from(timeout_millis).unwrap_or(1000));
    let ticks = u32::try_from(ELECTION_TICKS).unwrap_or(1);
    (timeout / ticks).max(Duration::from_millis(1))
}

fn decode_config(membership: &Membership) -> Option<Arc<BoundConfig>> {
    if membership.detail.is_empty() {
        return None;
    }
    match BoundConfig::decode(&membership.detail) {
        Ok(bound_config) => Some(Arc::new(bound_config)),
        Err(error) => {
            tracing::error!(
                target: "REPL",
                id = 7_200_020,
                error = %error,
                "Failed to decode the replica set configuration in the log"
            );
            None
        }
    }
}

impl Observer for ReplicaSet {
    fn changed(&self) {
        self.refresh_view();
    }

    fn progressed(&self) {
        let Some(parts) = self.parts.get() else { return };
        {
            let mut inner = self.inner.lock();
            inner.view.peers = parts.replica.view().peers;
        }
        self.progressed.notify();
    }

    fn gossip(&self, from: u64, bytes: &[u8]) {
        self.receive_gossip(from, bytes);
    }

    fn wall_seconds(&self) -> u32 {
        u32::try_from(self.host_env.now_millis().max(0) / 1000).unwrap_or(u32::MAX)
    }
}
