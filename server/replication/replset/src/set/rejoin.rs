//! Brings back members that run under a new Raft node id.
//!
//! A member has a new id after its data directory was emptied, copied or damaged. The leader finds
//! it at the member's address, and replaces the old id by an ordinary membership change.
//! See `docs/src/design/0002-state-recovery.md`.

use super::info_message::AWAITING_ADMISSION;
use super::quorum_check::{PROBE_TIMEOUT, duplicate_node};
use super::{PeerIdentity, ReplicaSet};
use crate::config::reconfig::Force;
use crate::{BoundConfig, HostPort, MemberConfig, ReplicaSetConfig};
use quire_consensus::incarnation_of;
use quire_errors::{Code, CommandError, Result};
use std::time::{Duration, Instant};

/// Interval between attempts to ask members for their Raft node id.
const PROBE_INTERVAL: Duration = Duration::from_millis(1_000);

impl ReplicaSet {
    /// On the leader: contacts the inactive members, and records the node id of one that responds
    /// for the first time or with a new id.
    pub(super) async fn bind_replaced_nodes(&self, detail: &BoundConfig) -> Result<()> {
        if !self.begin_probe() {
            return Ok(());
        }
        let inactive = self.inactive_members(detail);
        let hosts: Vec<_> = inactive.iter().map(|member| member.host.clone()).collect();
        let found = self.probe_hosts(hosts, PROBE_TIMEOUT).await;

        for member in inactive {
            let Some(identity) = found.at(&member.host) else { continue };
            if let Err(refusal) = self.check_admission(&member.host, identity, detail, Force::Safe)
            {
                self.log_refusal_once(member, identity, &refusal);
                continue;
            }

            if let Ok(Some((next, sets))) = detail.bound(member.id, identity.node, &self.voters()) {
                tracing::warn!(
                    target: "REPL",
                    id = 7_200_043,
                    host = member.host.to_string(),
                    "A server with a new node id responded at a member's address; adding it as a \
                     Raft learner until it catches up"
                );
                let _guard = self.begin_configuring_from(detail)?;
                return self.install(&next, sets).await;
            }
        }
        Ok(())
    }

    /// Checks that the server at `host` may be the member with that address.
    pub(super) fn check_admission(
        &self,
        host: &HostPort,
        identity: &PeerIdentity,
        detail: &BoundConfig,
        force: Force,
    ) -> Result<()> {
        if let Some(other) = detail.member_of(identity.node).filter(|other| other.host != *host) {
            return Err(duplicate_node(&other.host, host));
        }

        // A forced reconfiguration is about to start an even later incarnation.
        let has_later_incarnation = matches!(force, Force::Safe)
            && incarnation_of(identity.term) > incarnation_of(self.parts()?.replica.term());

        let reason = if !may_join(identity, &detail.config) {
            "has the data of another replica set or of a standalone server"
        } else if has_later_incarnation {
            "has started a separate history from a copy or by a forced reconfiguration"
        } else {
            return Ok(());
        };
        Err(CommandError::new(
            Code::NewReplicaSetConfigurationIncompatible,
            format!("{host} {reason}; restart it with an empty data directory"),
        ))
    }

    fn log_refusal_once(
        &self,
        member: &MemberConfig,
        identity: &PeerIdentity,
        refusal: &CommandError,
    ) {
        let refused_before = self.inner.lock().refused.insert(member.id, identity.process);
        if refused_before != Some(identity.process) {
            tracing::warn!(
                target: "REPL",
                id = 7_200_048,
                host = %member.host,
                reason = refusal.message(),
                "Not adding the server at a member's address"
            );
        }
    }

    /// On a server whose node id is not in its configuration: finds its own address there, and
    /// restarts the replica set if all members are copies with `--restartFromCopy`.
    pub(super) async fn await_admission(&self, detail: &BoundConfig) -> Result<()> {
        if !self.begin_probe() {
            return Ok(());
        }
        let members = &detail.config.members;
        let hosts: Vec<_> = members.iter().map(|member| member.host.clone()).collect();
        let found = self.probe_hosts(hosts, PROBE_TIMEOUT).await;
        let Some(own) = members.iter().find(|member| found.is_certainly_self(&member.host)) else {
            return Ok(());
        };

        let is_first_time = self.inner.lock().own_host.is_none();
        if is_first_time {
            tracing::warn!(target: "REPL", id = 7_200_049, "{AWAITING_ADMISSION}");
        }

        self.change_status(|inner| inner.own_host = Some(own.host.clone()));
        self.restart_if_newest_copy(detail, own.id, &found).await
    }

    /// Returns whether the next probe is due, and if so restarts the interval.
    fn begin_probe(&self) -> bool {
        let mut inner = self.inner.lock();
        let is_due = inner.last_probe.is_none_or(|last| last.elapsed() >= PROBE_INTERVAL);
        if is_due {
            inner.last_probe = Some(Instant::now());
        }
        is_due
    }

    fn inactive_members<'a>(&self, detail: &'a BoundConfig) -> Vec<&'a MemberConfig> {
        let inner = self.inner.lock();
        let is_active = |member: &MemberConfig| {
            let Some(node) = detail.node_of(member.id) else { return false };
            let responds = inner.view.peers.iter().any(|peer| peer.node == node && peer.active);
            node == self.startup.node || (responds && inner.is_up(member.id))
        };
        detail.config.members.iter().filter(|member| !is_active(member)).collect()
    }
}

/// Returns whether a server has no user data, or has data of this replica set. Raft cannot
/// distinguish the logs of two replica sets, because they use the same indexes and terms.
pub(super) fn may_join(identity: &PeerIdentity, config: &ReplicaSetConfig) -> bool {
    let is_new = identity.configuration.is_none() && identity.is_empty;
    identity.set_name == config.name
        && (is_new || identity.set_id == config.settings.replica_set_id)
}
