//! Quorum check: probes the hosts of a proposed configuration.

use super::{PeerIdentity, ReplicaSet};
use crate::{HostPort, ReplicaSetConfig};
use quire_bson::ObjectId;
use quire_errors::{Code, CommandError, Result};
use std::collections::BTreeMap;
use std::time::Duration;

/// Timeout for a host probe that another operation is waiting for.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for contacting the hosts of a new configuration when all of them must answer. Equals
/// MongoDB's heartbeat timeout.
pub(super) const QUORUM_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The identity that each host of a configuration reported, or the error from contacting it.
pub(super) struct QuorumAnswers {
    answers: Vec<(HostPort, std::result::Result<PeerIdentity, String>)>,
    process: ObjectId,
    address: HostPort,
}

impl ReplicaSet {
    /// Probes each distinct host for its identity.
    pub(super) async fn probe_hosts(
        &self,
        hosts: impl IntoIterator<Item = HostPort>,
        timeout: Duration,
    ) -> QuorumAnswers {
        let mut probes = Vec::new();
        for host in hosts {
            if !probes.iter().any(|(known, _)| *known == host) {
                let probe = self.host_env.probe(&host, timeout);
                probes.push((host, probe));
            }
        }
        let mut answers = Vec::new();
        for (host, probe) in probes {
            let answer = probe.await;
            answers.push((host, answer));
        }
        let (process, address) = (self.startup.process, self.startup.address.clone());
        QuorumAnswers { answers, process, address }
    }
}

impl QuorumAnswers {
    pub(super) fn at(&self, host: &HostPort) -> Option<&PeerIdentity> {
        let (_, answer) = self.answers.iter().find(|(known, _)| known == host)?;
        answer.as_ref().ok()
    }

    /// Returns whether a probe of `host` reached this process.
    pub(super) fn is_certainly_self(&self, host: &HostPort) -> bool {
        self.at(host).is_some_and(|identity| identity.process == self.process)
    }

    /// Returns whether `host` is this process, falling back to address comparison if the probe
    /// failed.
    pub(super) fn is_self(&self, host: &HostPort) -> bool {
        match self.at(host) {
            Some(identity) => identity.process == self.process,
            None => *host == self.address,
        }
    }

    /// Checks that no two members answered with the same node id. Write concerns count members, so
    /// one disk would count twice.
    pub(super) fn check_distinct_nodes(&self, config: &ReplicaSetConfig) -> Result<()> {
        let mut hosts = BTreeMap::new();
        for member in &config.members {
            let Some(identity) = self.at(&member.host) else { continue };
            let previous = hosts.insert(identity.node, &member.host);
            if let Some(previous) = previous {
                return Err(duplicate_node(previous, &member.host));
            }
        }
        Ok(())
    }

    /// Checks that every other member responded, has the same replica set name, and has neither a
    /// configuration nor data.
    pub(super) fn check_all_new(&self, config: &ReplicaSetConfig) -> Result<()> {
        let mut unreachable_hosts = Vec::new();
        for member in config.members.iter().filter(|member| !self.is_self(&member.host)) {
            let host = &member.host;
            let answer = self.answers.iter().find(|(known, _)| known == host);
            match answer.map(|(_, answer)| answer) {
                // An incompatible member is reported in preference to unreachable ones.
                Some(Ok(identity)) => is_new(identity, host, config)?,
                Some(Err(reason)) => unreachable_hosts.push(format!("{host} failed with {reason}")),
                None => unreachable_hosts.push(format!("{host} did not reply to the quorum check")),
            }
        }
        if unreachable_hosts.is_empty() {
            return Ok(());
        }
        Err(CommandError::new(
            Code::NodeNotFound,
            format!(
                "replSetInitiate quorum check failed because not all proposed set members \
                 responded affirmatively: {}",
                unreachable_hosts.join(", ")
            ),
        ))
    }
}

pub(super) fn duplicate_node(first: &HostPort, second: &HostPort) -> CommandError {
    CommandError::new(
        Code::NewReplicaSetConfigurationIncompatible,
        format!(
            "{first} and {second} have the same data directory, or clones of one; list only one of \
             them, or restart {second} with an empty data directory"
        ),
    )
}

fn is_new(identity: &PeerIdentity, host: &HostPort, config: &ReplicaSetConfig) -> Result<()> {
    let incompatible =
        |message: String| CommandError::new(Code::NewReplicaSetConfigurationIncompatible, message);
    if identity.set_name != config.name {
        return Err(incompatible(format!("Our set name did not match that of {host}")));
    }
    if let Some((version, _)) = identity.configuration {
        return Err(incompatible(format!(
            "Our config version of {} is no larger than the version on {host}, which is {version}",
            config.version
        )));
    }
    if !identity.is_empty {
        return Err(CommandError::new(
            Code::CannotInitializeNodeWithData,
            format!(
                "'{host}' has data already, cannot initiate set. All members except initiator \
                 must be empty."
            ),
        ));
    }
    Ok(())
}
