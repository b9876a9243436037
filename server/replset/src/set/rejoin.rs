//! Brings back members that run under a new Raft node id.
//!
//! A member has a new id after its data directory was emptied, copied or damaged. The leader finds
//! it at the member's address, and replaces the old id by an ordinary membership change.
//!
//! If every data directory is a copy, as after a move to new machines, no leader can exist. The
//! member with the newest log then forces a reconfiguration, which loses nothing that any of the
//! copies holds. See `docs/src/design/0002-state-recovery.md`.

use super::quorum_check::{PROBE_TIMEOUT, QuorumAnswers};
use super::{PeerIdentity, ReplicaSet};
use crate::{BoundConfig, MemberConfig, ReplicaSetConfig};
use quire_errors::Result;
use quire_log::{IdentityOrigin, LogIndex, Term};
use std::time::{Duration, Instant};

/// Interval between attempts to ask members for their Raft node id.
const PROBE_INTERVAL: Duration = Duration::from_millis(1_000);

/// Copies restart the replica set only if no running member has tried to connect for this long.
/// Their configuration may be too old to list that member. Members reconnect every second.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// The position of a log's last entry, ordered as in Raft's elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    pub term: Term,
    pub index: LogIndex,
}

impl ReplicaSet {
    /// Records that a running member of the replica set has tried to connect.
    pub fn note_peer_contact(&self) {
        self.inner.lock().last_peer_contact = Some(Instant::now());
    }

    /// Returns the end of the log if this server runs on a copied data directory, is not yet a
    /// member under its new id, and has no sign of a running replica set.
    pub fn waiting_copy(&self) -> Option<LogEnd> {
        {
            let inner = self.inner.lock();
            let quiet_since = inner.last_peer_contact.unwrap_or(self.started);
            if !inner.is_awaiting_admission(self.startup.node)
                || inner.view.leader.is_some()
                || quiet_since.elapsed() < QUIET_PERIOD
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
            if identity.process == self.startup.process || !may_join(identity, &detail.config) {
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

    /// On a server whose node id is not in its configuration: finds its own address there, and
    /// restarts the replica set if all members are copies.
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

        let before = self.local_status();
        self.inner.lock().own_host = Some(own.host.clone());
        self.announce(&before, &self.local_status());

        let newest = newest_copy(&detail.config, |member| found.at(&member.host).cloned());
        if newest.is_some_and(|newest| newest.id == own.id) {
            self.restart_from_copies(detail, &found).await?;
        }
        Ok(())
    }

    async fn restart_from_copies(&self, detail: &BoundConfig, found: &QuorumAnswers) -> Result<()> {
        let _guard = self.begin_configuring_from(detail)?;
        tracing::warn!(
            target: "REPL",
            id = 7_200_045,
            "The data directories of all members are copies; restarting the replica set from this \
             member, which has the newest log"
        );

        let members = detail.config.members.iter();
        let nodes = members.filter_map(|member| Some((member.id, found.at(&member.host)?.node)));
        self.install_by_force(BoundConfig::new(detail.config.clone(), nodes.collect())).await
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

/// Returns the first electable member with the newest log, provided that all members are waiting
/// copies with this configuration. Their logs cannot change, so all of them choose the same member.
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
    use crate::MemberId;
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
        }
    }

    /// Returns the member that restarts a set of three, in which member 0 has priority 0.
    fn chosen(answers: &[PeerIdentity]) -> Option<MemberId> {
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
        let config = ReplicaSetConfig::parse(config.as_raw()).unwrap();
        newest_copy(&config, |member| answers.get(member.id as usize).cloned())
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
    fn restart_needs_a_copy_of_every_member() {
        assert_eq!(chosen(&[copy(2, 9), copy(2, 9)]), None);

        for third in [
            PeerIdentity { waiting_copy: None, ..copy(2, 9) },
            PeerIdentity { configuration: Some((5, 2)), ..copy(2, 9) },
            PeerIdentity { set_id: Some(ObjectId::new()), ..copy(2, 9) },
        ] {
            assert_eq!(chosen(&[copy(2, 9), copy(2, 9), third]), None);
        }
    }
}
