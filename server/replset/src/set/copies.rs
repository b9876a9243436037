//! Restarts a replica set whose data directories are all copies, as after a move to new machines.
//!
//! Every copy has a new Raft id, so no leader can exist. The member with the newest log then forces
//! a reconfiguration, which loses nothing that any of the copies holds.
//!
//! The copies may be so old that their configuration lacks most of the current members. They cannot
//! know this until such a member contacts them:
//!
//! | contact | response |
//! |---|---|
//! | before the restart, from a host outside the configuration | do not restart |
//! | after the restart, from a member with a later configuration of the original set | mark the configuration as outdated, so that no member serves |
//!
//! See `docs/src/design/0002-state-recovery.md`.

use super::info_message::OUTDATED_COPY;
use super::quorum_check::{PROBE_TIMEOUT, QuorumAnswers};
use super::rejoin::may_join;
use super::{Inner, PeerIdentity, ReplicaSet};
use crate::{BoundConfig, HostPort, MemberConfig, MemberId, ReplicaSetConfig};
use quire_consensus::incarnation_of;
use quire_errors::Result;
use quire_log::{IdentityOrigin, LogIndex, Term};
use std::time::Duration;

/// How long after startup a copy waits to be contacted. Members reconnect every second.
const CONTACT_PERIOD: Duration = Duration::from_secs(3);

/// The position of a log's last entry, ordered as in Raft's elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    pub term: Term,
    pub index: LogIndex,
}

/// Signs that this server's data directory is an outdated copy.
#[derive(Default)]
pub(super) struct CopyEvidence {
    /// Whether a host outside the configuration regards this server as a member.
    has_unknown_peer: bool,
    /// The last host outside the configuration that has probed this server.
    unknown_prober: Option<HostPort>,
}

impl Inner {
    /// Parses a peer's address, and returns it unless the configuration lists it.
    fn unknown_host(&self, host: &str) -> Option<HostPort> {
        let host = HostPort::parse(host).ok()?;
        let members = &self.bound_config.as_ref()?.config.members;
        members.iter().all(|member| member.host != host).then_some(host)
    }
}

impl ReplicaSet {
    /// Records that a peer has tried to open a replication link.
    pub fn note_link_request(&self, host: &str) {
        let mut inner = self.inner.lock();
        let is_member = inner.own_member(self.startup.node).is_some();
        if is_member || inner.copy_evidence.has_unknown_peer || inner.unknown_host(host).is_none() {
            return;
        }

        inner.copy_evidence.has_unknown_peer = true;
        tracing::info!(
            target: "REPL",
            id = 7_200_049,
            host,
            "A host outside this server's configuration regards it as a member, so it waits for a \
             primary. If that host is a removed member, stop it and restart this server"
        );
    }

    /// Records that a peer has asked for this server's identity. The peer must have passed
    /// member authentication, because it may be called back.
    pub fn note_probe(&self, host: &str) {
        let mut inner = self.inner.lock();
        if let Some(host) = inner.unknown_host(host) {
            inner.copy_evidence.unknown_prober = Some(host);
        }
    }

    /// Returns the end of the log if this server runs on a copied data directory, is not yet a
    /// member under its new id, and has no sign of a running replica set.
    pub fn waiting_copy(&self) -> Option<LogEnd> {
        {
            let inner = self.inner.lock();
            if !inner.is_awaiting_admission(self.startup.node)
                || inner.view.leader.is_some()
                || inner.copy_evidence.has_unknown_peer
                || self.started.elapsed() < CONTACT_PERIOD
            {
                return None;
            }
        }

        self.log_end().filter(|_| self.identity_origin() == Some(IdentityOrigin::Copy))
    }

    pub(super) fn identity_origin(&self) -> Option<IdentityOrigin> {
        Some(self.parts.get()?.replica.log().identity_origin())
    }

    pub(super) fn log_end(&self) -> Option<LogEnd> {
        let log = self.parts.get()?.replica.log();
        let index = log.last_index();
        let term = log.required_term(index).ok()?;
        Some(LogEnd { term, index })
    }

    /// Forces a reconfiguration if all members are copies, and the member `own` has the newest log.
    pub(super) async fn restart_if_newest_copy(
        &self,
        detail: &BoundConfig,
        own: MemberId,
        found: &QuorumAnswers,
    ) -> Result<()> {
        let newest = newest_copy(&detail.config, |member| found.at(&member.host).cloned());
        if detail.is_outdated
            || newest.is_none_or(|newest| newest.id != own)
            || self.was_probed_by_later_member(detail).await
        {
            return Ok(());
        }

        let _guard = self.begin_configuring_from(detail)?;
        tracing::warn!(
            target: "REPL",
            id = 7_200_045,
            "The data directories of all members are copies; restarting the replica set from this \
             member, which has the newest log"
        );

        let members = detail.config.members.iter();
        let nodes = members.filter_map(|member| Some((member.id, found.at(&member.host)?.node)));
        let restarted = BoundConfig::new(detail.config.clone(), nodes.collect());
        self.install_by_force(BoundConfig {
            copied_version: Some(detail.config.version),
            ..restarted
        })
        .await
    }

    /// Returns whether the last unknown prober has a later configuration of this replica set. Such a
    /// member opens no link while it is a waiting copy itself.
    async fn was_probed_by_later_member(&self, detail: &BoundConfig) -> bool {
        let Some(host) = self.inner.lock().copy_evidence.unknown_prober.clone() else {
            return false;
        };
        let Ok(peer) = self.host_env.probe(&host, PROBE_TIMEOUT).await else { return false };

        let is_later = peer.set_id == detail.config.settings.replica_set_id
            && peer.configuration.is_some_and(|(version, _)| version > detail.config.version);
        self.inner.lock().copy_evidence.has_unknown_peer |= is_later;
        is_later
    }

    /// On a member that finds no leader: probes the silent members, as a leader would. An outdated copy
    /// at one of their addresses then calls back.
    pub(super) fn alert_outdated_copies(&self, detail: &BoundConfig) {
        let Some(own) = detail.member_of(self.startup.node) else { return };
        let has_failed_election = self.inner.lock().failed_elections > 0;
        if !has_failed_election || !self.begin_probe() {
            return;
        }

        for member in detail.config.members.iter().filter(|member| member.id != own.id) {
            let is_up = self.inner.lock().is_up(member.id);
            if !is_up {
                drop(self.host_env.probe(&member.host, PROBE_TIMEOUT));
            }
        }
    }

    /// On a leader after a restart from copies: stops serving if they turn out to be outdated.
    pub(super) async fn check_restart_from_copies(&self, detail: &BoundConfig) -> Result<()> {
        let unknown_prober = self.inner.lock().copy_evidence.unknown_prober.take();
        let Some(host) = unknown_prober.filter(|_| detail.copied_version.is_some()) else {
            return Ok(());
        };
        let replica = &self.parts()?.replica;
        let answer = self.host_env.probe(&host, PROBE_TIMEOUT).await;
        if !answer.is_ok_and(|peer| is_newer_than_copies(&peer, detail, replica.term())) {
            return Ok(());
        }

        tracing::error!(target: "REPL", id = 7_200_047, peer = %host, "{OUTDATED_COPY}");
        let _guard = self.begin_configuring_from(detail)?;
        let outdated = BoundConfig { is_outdated: true, ..detail.clone() };
        self.install(&outdated, detail.sets_after(&self.voters())).await
    }
}

/// Returns whether a peer belongs to the original replica set, and has data and a later configuration
/// than the copies had. `term` is a term after their restart.
fn is_newer_than_copies(peer: &PeerIdentity, detail: &BoundConfig, term: Term) -> bool {
    let versions = peer.configuration.zip(detail.copied_version);
    versions.is_some_and(|((version, _), copied_version)| version > copied_version)
        && peer.set_id == detail.config.settings.replica_set_id
        && !peer.is_empty
        && detail.member_of(peer.node).is_none()
        && incarnation_of(peer.term) < incarnation_of(term)
}

/// Returns the first electable member with the newest log, provided that all members are waiting
/// copies with this configuration. Their logs cannot change, so all of them choose the same member.
/// A copy with any other configuration could choose another.
fn newest_copy(
    config: &ReplicaSetConfig,
    identity_of: impl Fn(&MemberConfig) -> Option<PeerIdentity>,
) -> Option<&MemberConfig> {
    let log_end_of = |member: &MemberConfig| {
        let identity = identity_of(member)?;
        let has_config = identity.configuration == Some((config.version, config.term));
        identity.waiting_copy.filter(|_| has_config && may_join(&identity, config))
    };

    let log_ends: Vec<LogEnd> = config.members.iter().map(log_end_of).collect::<Option<_>>()?;
    let newest = log_ends.into_iter().max();
    config.members.iter().find(|member| member.is_electable() && log_end_of(member) == newest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{DocBuf, ObjectId, doc};

    const SET_ID: ObjectId = ObjectId::from_bytes([7; 12]);

    fn copy(term: u64, index: u64) -> PeerIdentity {
        PeerIdentity {
            node: 1,
            set_name: "rs".to_owned(),
            set_id: Some(SET_ID),
            process: ObjectId::new(),
            configuration: Some((4, 2)),
            is_empty: false,
            waiting_copy: Some(LogEnd { term: Term(term), index: LogIndex(index) }),
            term: Term(term),
        }
    }

    /// Returns a set of three, in which member 0 has priority 0.
    fn config() -> ReplicaSetConfig {
        let config = DocBuf::from(&doc! {
            "_id": "rs",
            "version": 4,
            "term": 2,
            "settings": { "replicaSetId": SET_ID },
            "members": [
                { "_id": 0, "host": "a:1", "priority": 0 },
                { "_id": 1, "host": "b:1" },
                { "_id": 2, "host": "c:1" },
            ],
        });
        ReplicaSetConfig::parse(config.as_raw()).unwrap()
    }

    fn chosen(answers: &[PeerIdentity]) -> Option<MemberId> {
        newest_copy(&config(), |member| answers.get(member.id as usize).cloned())
            .map(|member| member.id)
    }

    #[test]
    fn newest_copy_restarts_the_set() {
        assert_eq!(chosen(&[copy(2, 9), copy(2, 9), copy(2, 9)]), Some(1));
        assert_eq!(chosen(&[copy(2, 8), copy(2, 8), copy(2, 9)]), Some(2));
        assert_eq!(chosen(&[copy(2, 9), copy(2, 9), copy(3, 5)]), Some(2));
        assert_eq!(chosen(&[copy(2, 9), copy(2, 8), copy(2, 8)]), None);
    }

    #[test]
    fn only_a_later_member_of_the_original_set_shows_that_copies_are_outdated() {
        let term = Term(5 << 24);
        let forced = BoundConfig::new(config(), [(0, 100)].into());
        let restarted = BoundConfig { copied_version: Some(4), ..forced.clone() };
        let later = PeerIdentity { configuration: Some((5, 2)), ..copy(2, 9) };
        assert!(is_newer_than_copies(&later, &restarted, term));
        assert!(!is_newer_than_copies(&later, &forced, term));

        for peer in [
            copy(2, 9),
            PeerIdentity { set_id: Some(ObjectId::new()), ..later.clone() },
            PeerIdentity { is_empty: true, ..later.clone() },
            PeerIdentity { node: 100, ..later.clone() },
            PeerIdentity { term, ..later },
        ] {
            assert!(!is_newer_than_copies(&peer, &restarted, term));
        }
    }

    #[test]
    fn restart_needs_a_copy_of_every_member() {
        assert_eq!(chosen(&[copy(2, 9), copy(2, 9)]), None);

        for third in [
            PeerIdentity { waiting_copy: None, ..copy(2, 9) },
            PeerIdentity { configuration: Some((3, 2)), ..copy(2, 9) },
            PeerIdentity { configuration: Some((5, 2)), ..copy(2, 9) },
            PeerIdentity { set_id: Some(ObjectId::new()), ..copy(2, 9) },
        ] {
            assert_eq!(chosen(&[copy(2, 9), copy(2, 9), third]), None);
        }
    }
}
