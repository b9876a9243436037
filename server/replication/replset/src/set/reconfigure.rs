//! Replica set reconfiguration (`replSetReconfig`), both safe and forced.

use super::ReplicaSet;
use super::initiate::{ConfigChangeGuard, POLL_INTERVAL, SELF_ELECTION_TIMEOUT, hosts_of};
use super::quorum_check::{PROBE_TIMEOUT, QuorumAnswers};
use super::wait::not_primary;
use crate::config::reconfig::{Force, Reconfig};
use crate::{BoundConfig, HostPort, ReplicaSetConfig};
use quire_bson::RawDoc;
use quire_consensus::Replica;
use quire_errors::{Code, CommandError, Result};
use std::time::{Duration, Instant};

/// How long a reconfiguration waits for another one to finish.
const CONFIG_CHANGE_WAIT: Duration = Duration::from_secs(5);

impl ReplicaSet {
    /// Validates and installs a new configuration.
    pub async fn reconfigure(&self, proposed: RawDoc<'_>, force: bool) -> Result<()> {
        self.check_not_standalone()?;
        if self.inner.lock().logged_config().is_none() {
            return Err(crate::status::not_initialized());
        }
        if !force && !self.local_status().is_writable {
            return Err(not_primary().with_message(format!(
                "Safe reconfig is only allowed on a writable PRIMARY. Current state {}.",
                self.local_status().state
            )));
        }
        let _guard = self.wait_to_configure().await?;
        match force {
            true => self.force(proposed).await,
            false => self.try_reconfigure(proposed).await,
        }
    }

    /// Acquires the right to reconfigure, waiting for any change in progress, such as an automatic
    /// voter promotion.
    async fn wait_to_configure(&self) -> Result<ConfigChangeGuard<'_>> {
        let begun = Instant::now();
        loop {
            let seen = self.progressed.generation();
            match self.begin_configuring(false) {
                Err(_) if begun.elapsed() < CONFIG_CHANGE_WAIT => {
                    self.wait_for_change(seen, Duration::from_millis(10)).await;
                }
                decided => return decided,
            }
        }
    }

    async fn try_reconfigure(&self, proposed: RawDoc<'_>) -> Result<()> {
        let detail = self.check_next(proposed, Force::Safe).await?;
        let sets = detail.sets_after(&self.voters());
        self.install(&detail, sets).await
    }

    /// Validates a proposed replica set configuration and maps each of its members to a Raft node
    /// id.
    async fn check_next(&self, proposed: RawDoc<'_>, force: Force) -> Result<BoundConfig> {
        let current = self.bound_config().ok_or_else(crate::status::not_initialized)?;
        let found = self.probe_hosts(hosts_of(proposed), PROBE_TIMEOUT).await;
        let own_now = current.member_of(self.startup.node).map(|member| member.host.clone());
        let is_self = |host: &HostPort| found.is_self(host) || own_now.as_ref() == Some(host);
        let rules = Reconfig {
            current: &current.config,
            is_self: &is_self,
            term: self.local_status().term,
            force,
            allow_multiple_arbiters: false,
            has_default_write_concern: self.has_default_write_concern(),
        };
        let (next, own) = rules.check(proposed)?;
        let own = next.members.get(own).map(|member| member.id);
        let mut detail = current.with_config(next);
        if matches!(force, Force::Forced(_)) {
            unbind_replaced_nodes(&mut detail, &found);
        }
        detail.nodes.retain(|_, node| *node != self.startup.node);
        detail.nodes.extend(own.map(|own| (own, self.startup.node)));
        self.bind_new_members(&mut detail, &current.config, &found, force)?;
        Ok(detail)
    }

    /// Forces a reconfiguration without a majority. The replica set continues from this member's
    /// data.
    async fn force(&self, proposed: RawDoc<'_>) -> Result<()> {
        let force = Force::Forced(self.host_env.random() as u32);
        let detail = self.check_next(proposed, force).await?;
        self.install_by_force(detail).await
    }

    /// Starts a new incarnation with this configuration, in which this member is at first the only
    /// voter.
    pub(super) async fn install_by_force(&self, mut detail: BoundConfig) -> Result<()> {
        // No other member could promote this one.
        let own = detail.member_of(self.startup.node).map(|member| member.id);
        if let Some(own) = own.and_then(|own| detail.config.member_mut(own)) {
            own.newly_added = false;
        }

        let parts = self.parts()?;
        // No write may be acknowledged before the new configuration is in the log.
        let _pause = ProposalPause::begin(&parts.replica);
        let term_before = parts.replica.view().term;
        parts
            .replica
            .force()
            .map_err(|error| CommandError::new(Code::InternalError, error.to_string()))?;
        self.inner.lock().forced_config = Some(detail);

        // Wait for leadership in the new term. A former primary briefly still reports its old term.
        let leads = || {
            let inner = self.inner.lock();
            inner.view.writable && inner.view.term > term_before
        };
        self.wait_until(SELF_ELECTION_TIMEOUT, POLL_INTERVAL, leads).await;
        self.install_forced_config().await
    }

    /// Completes a forced reconfiguration whose command timed out or was killed. The new incarnation
    /// cannot be undone, and has no primary without a configuration.
    pub(super) async fn finish_interrupted_force(&self) -> Result<()> {
        let _guard = self.begin_configuring(false)?;
        self.install_forced_config().await
    }

    async fn install_forced_config(&self) -> Result<()> {
        let Some(detail) = self.inner.lock().forced_config.clone() else { return Ok(()) };
        self.install_first(&detail).await?;
        self.inner.lock().forced_config = None;
        Ok(())
    }

    /// Assigns each new member the Raft node id reported by the server at its address. Unreachable
    /// members get theirs later. Fails if a new member may not join.
    fn bind_new_members(
        &self,
        detail: &mut BoundConfig,
        before: &ReplicaSetConfig,
        found: &QuorumAnswers,
        force: Force,
    ) -> Result<()> {
        let unbound: Vec<_> = detail
            .config
            .members
            .iter()
            .filter(|member| detail.node_of(member.id).is_none())
            .map(|member| (member.id, member.host.clone()))
            .collect();
        for (id, host) in unbound {
            let identity = found.at(&host).filter(|identity| {
                identity.set_name == self.startup.name && identity.process != self.startup.process
            });
            let is_new_member = before.member(id).is_none();
            let Some(identity) = identity else {
                if is_new_member {
                    tracing::info!(
                        target: "REPL",
                        id = 7_200_030,
                        host = host.to_string(),
                        "New member is not reachable yet; it will be added when it responds"
                    );
                }
                continue;
            };

            match self.check_admission(&host, identity, detail, force) {
                Ok(()) => {
                    detail.nodes.insert(id, identity.node);
                }
                Err(refusal) if is_new_member => return Err(refusal),
                // An existing member must not block other changes. The leader probes it again later.
                Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Forgets the node id of each member at whose address a server with a new id has responded.
fn unbind_replaced_nodes(detail: &mut BoundConfig, found: &QuorumAnswers) {
    for member in &detail.config.members {
        if found.at(&member.host).is_some_and(|identity| detail.member_of(identity.node).is_none())
        {
            detail.nodes.remove(&member.id);
        }
    }
}

/// Guard that pauses the replica's proposals until dropped.
struct ProposalPause<'a>(&'a Replica);

impl ProposalPause<'_> {
    fn begin(replica: &Replica) -> ProposalPause<'_> {
        replica.pause_proposals(true);
        ProposalPause(replica)
    }
}

impl Drop for ProposalPause<'_> {
    fn drop(&mut self) {
        self.0.pause_proposals(false);
    }
}
