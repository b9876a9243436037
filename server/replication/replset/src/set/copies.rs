//! `--restartFromCopy`: restarts a replica set whose data directories are all copies.
//!
//! Every copy has a new Raft id, so no leader can exist. The member with the newest log then forces
//! a reconfiguration, which loses nothing that any of the copies holds.
//!
//! A copy cannot know whether it is current: the replica set may have continued with members that its
//! configuration does not list. The operator must therefore enable this on every member.
//! See `docs/src/design/0002-state-recovery.md`.

use super::quorum_check::QuorumAnswers;
use super::rejoin::may_join;
use super::{PeerIdentity, ReplicaSet};
use crate::{BoundConfig, MemberConfig, MemberId, ReplicaSetConfig};
use quire_errors::Result;
use quire_log::{IdentityOrigin, LogIndex, Term};

/// The position of a log's last entry, ordered as in Raft's elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    pub term: Term,
    pub index: LogIndex,
}

impl ReplicaSet {
    /// Returns the end of the log if this server may take part in a restart: it runs on a copy with
    /// `--restartFromCopy`, is not yet a member under its new id, and knows no leader.
    pub fn waiting_copy(&self) -> Option<LogEnd> {
        let is_waiting = self.startup.restart_from_copy && {
            let inner = self.inner.lock();
            inner.is_awaiting_admission(self.startup.node) && inner.view.leader.is_none()
        };
        if !is_waiting || self.identity_origin() != Some(IdentityOrigin::Copy) {
            return None;
        }

        self.log_end()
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
        if newest.is_none_or(|newest| newest.id != own) {
            return Ok(());
        }

        found.check_distinct_nodes(&detail.config)?;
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
