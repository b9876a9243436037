//! Replica set initiation (`replSetInitiate`) and installation of configurations.

use super::ReplicaSet;
use super::quorum_check::{PROBE_TIMEOUT, QUORUM_CHECK_TIMEOUT};
use crate::config::initiate::{Initiate, default_document};
use crate::{BoundConfig, HostPort, MemberState, RaftId, RaftSets};
use quire_bson::{DocBuf, ObjectId, RawDoc};
use quire_consensus::Membership;
use quire_errors::{Code, CommandError, Result};
use std::time::{Duration, Instant};

/// Timeout for a single voter to elect itself.
pub(super) const SELF_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the only voter of a new configuration waits for the others, before it serves alone.
const FIRST_PROMOTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Polling interval for replica state changes, which have no reliable notification.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Initiated {
    /// Whether a default configuration was generated because none was given.
    pub used_default: bool,
    pub own: HostPort,
}

impl ReplicaSet {
    /// Initiates a replica set with `config`, or with a default built from the seed hosts.
    pub async fn initiate(&self, config: Option<RawDoc<'_>>) -> Result<Initiated> {
        let _guard = self.begin_configuring(true)?;
        self.try_initiate(config).await
    }

    /// Acquires the exclusive right to change the configuration.
    pub(super) fn begin_configuring(&self, is_first: bool) -> Result<ConfigChangeGuard<'_>> {
        let mut inner = self.inner.lock();
        if is_first && inner.bound_config.is_some() {
            return Err(CommandError::new(Code::AlreadyInitialized, "already initialized"));
        }
        if inner.configuring {
            return Err(CommandError::new(
                Code::ConfigurationInProgress,
                "Cannot run a configuration change while another one is running",
            ));
        }
        inner.configuring = true;
        Ok(ConfigChangeGuard(self))
    }

    /// Acquires the right to make a change that was derived from `base`. Fails if the configuration
    /// has changed since.
    pub(super) fn begin_configuring_from(
        &self,
        base: &BoundConfig,
    ) -> Result<ConfigChangeGuard<'_>> {
        let guard = self.begin_configuring(false)?;
        if self.bound_config().as_deref() != Some(base) {
            return Err(CommandError::new(
                Code::ConfigurationInProgress,
                "the replica set configuration changed concurrently",
            ));
        }
        Ok(guard)
    }

    async fn try_initiate(&self, provided: Option<RawDoc<'_>>) -> Result<Initiated> {
        let made = match provided {
            Some(provided) if !provided.is_empty() => DocBuf::from(provided),
            _ => self.default_configuration().await,
        };
        let hosts = hosts_of(made.as_raw());
        let found = self.probe_hosts(hosts, QUORUM_CHECK_TIMEOUT).await;
        let is_self = |host: &HostPort| found.is_self(host);
        let initiate = Initiate {
            set_name: &self.startup.name,
            is_self: &is_self,
            replica_set_id: ObjectId::new(),
            allow_multiple_arbiters: false,
        };
        let (mut config, own) = initiate.check(made.as_raw())?;
        found.check_all_new(&config)?;
        found.check_distinct_nodes(&config)?;

        let mut nodes = std::collections::BTreeMap::new();
        for member in &config.members {
            let node = match found.at(&member.host) {
                Some(identity) if identity.process != self.startup.process => identity.node,
                _ => self.startup.node,
            };
            nodes.insert(member.id, node);
        }
        let parts = self.parts()?;
        parts.replica.bootstrap().map_err(|error| {
            CommandError::new(
                Code::InternalError,
                format!("failed to bootstrap the replica set: {error}"),
            )
        })?;
        let is_writable = || parts.replica.is_writable();
        if !self.wait_until(SELF_ELECTION_TIMEOUT, POLL_INTERVAL, is_writable).await {
            return Err(CommandError::new(
                Code::InternalError,
                "the initiating member failed to elect itself; see the server log",
            ));
        }
        config.term = self.local_status().term;
        let own = config.members.get(own).map(|member| member.host.clone());
        let detail = BoundConfig::new(config, nodes);
        self.install_first(&detail).await?;
        let is_primary = || self.local_status().state == MemberState::Primary;
        self.wait_until(SELF_ELECTION_TIMEOUT, POLL_INTERVAL, is_primary).await;
        let own = own.unwrap_or_else(|| self.startup.address.clone());
        let used_default = provided.is_none_or(RawDoc::is_empty);
        Ok(Initiated { used_default, own })
    }

    async fn default_configuration(&self) -> DocBuf {
        let founding = &self.startup;
        let local = HostPort::new("127.0.0.1", founding.address.port());
        // Prefer a seed host as this member's own address, since peers use that name. The machine's
        // host name may be unreachable.
        let seeds_are_local = founding.seeds.iter().any(HostPort::is_localhost);
        // Prefer localhost only if a seed host uses it: either all members use localhost or none
        // do.
        let names = match seeds_are_local {
            true => [&local, &founding.address],
            false => [&founding.address, &local],
        };
        let own = founding.seeds.iter().chain(names);
        let found = self.probe_hosts(own.clone().cloned(), PROBE_TIMEOUT).await;
        let is_self = |host: &HostPort| found.is_certainly_self(host);
        let own = own.clone().find(|host| is_self(host)).unwrap_or(&founding.address);
        DocBuf::from(&default_document(&founding.name, own, &founding.seeds, &is_self))
    }

    /// Installs a configuration in which this member is the only voter, and promotes the members that
    /// catch up at once. Until then it is not primary, because no member could take over its writes.
    pub(super) async fn install_first(&self, detail: &BoundConfig) -> Result<()> {
        let _promoting = FirstPromotionGuard::begin(self);
        self.install(detail, detail.initial_sets(self.startup.node)).await?;

        let configured_voters = detail.target_sets().voters;
        let deadline = Instant::now() + FIRST_PROMOTION_TIMEOUT;
        while !self.voters().is_superset(&configured_voters) && Instant::now() < deadline {
            self.host_env.sleep(POLL_INTERVAL).await;

            let current = self.bound_config().ok_or_else(crate::status::not_initialized)?;
            if let Some((next, sets)) = self.next_promotion(&current)?
                && self.install(&next, sets).await.is_err()
            {
                // The configuration is installed, and the next leader continues the promotions.
                break;
            }
        }
        Ok(())
    }

    /// Proposes a configuration and waits until it is applied. Uses joint consensus if more than
    /// one node changes role.
    pub(super) async fn install(&self, detail: &BoundConfig, sets: RaftSets) -> Result<()> {
        let parts = self.parts()?;
        let current = parts.replica.view().membership;
        let RaftSets { voters, learners } = sets;
        let incarnation = current.incarnation;
        let target = Membership {
            incarnation,
            voters,
            learners,
            outgoing: Default::default(),
            detail: detail.encode(),
        };
        let next = current.step_towards(&target);
        let ticket = parts.sequencer.propose_membership(&next)?;
        ticket.await.map_err(quire_execution::lost)?;
        if next.is_joint() {
            let ticket = parts.sequencer.propose_membership(&next.leave_joint())?;
            ticket.await.map_err(quire_execution::lost)?;
        }
        // Wait until the new configuration is visible, since the Raft layer reports it
        // asynchronously and the caller must not see the old one.
        let installed = &detail.config;
        let is_visible =
            || self.bound_config().is_some_and(|visible| !visible.config.is_older_than(installed));
        self.wait_until(SELF_ELECTION_TIMEOUT, POLL_INTERVAL, is_visible).await;
        Ok(())
    }

    pub(super) fn voters(&self) -> std::collections::BTreeSet<RaftId> {
        self.inner.lock().view.membership.voters.clone()
    }
}

/// Guard for a configuration change in progress. Released on drop, including when the command is
/// cancelled.
pub(super) struct ConfigChangeGuard<'a>(&'a ReplicaSet);

impl Drop for ConfigChangeGuard<'_> {
    fn drop(&mut self) {
        self.0.inner.lock().configuring = false;
    }
}

/// Keeps a leader from becoming primary until dropped.
struct FirstPromotionGuard<'a>(&'a ReplicaSet);

impl FirstPromotionGuard<'_> {
    fn begin(set: &ReplicaSet) -> FirstPromotionGuard<'_> {
        set.change_status(|inner| inner.promoting_first_voters = true);
        FirstPromotionGuard(set)
    }
}

impl Drop for FirstPromotionGuard<'_> {
    fn drop(&mut self) {
        self.0.change_status(|inner| inner.promoting_first_voters = false);
    }
}

/// Returns the parsable host addresses of a proposed configuration.
pub(super) fn hosts_of(config: RawDoc<'_>) -> Vec<HostPort> {
    let Some(members) = config.get("members").and_then(quire_bson::RawValue::as_array) else {
        return Vec::new();
    };
    let host = |member: RawDoc<'_>| {
        let text = member.get("host")?.as_str()?.to_owned();
        HostPort::parse(&text).ok()
    };
    let members = members.iter().filter_map(|element| element.value().as_document());
    members.filter_map(host).collect()
}
