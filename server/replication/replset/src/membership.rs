//! Maps replica set members to Raft nodes, and derives the Raft voters and learners.
//!
//! A member is an entry in the configuration. A node is a data directory, identified by a random
//! Raft id. This module stores the binding between them in configuration log entries and computes
//! each membership transition.
//!
//! A member with a configured vote becomes a Raft voter only once its node has caught up. A replica
//! set can therefore be initiated with three voting members while only one has data.

use crate::config::{MemberConfig, MemberId, NewlyAdded, ReplicaSetConfig};
use quire_bson::{Bson, DocBuf, Document, DocumentLimits, RawDoc, RawValue, doc};
use quire_consensus::Membership;
use std::collections::{BTreeMap, BTreeSet};
use thiserror::Error;

pub type RaftId = u64;

/// A replica set configuration together with each member's Raft node id.
#[derive(Clone, Debug, PartialEq)]
pub struct BoundConfig {
    pub config: ReplicaSetConfig,
    /// The Raft node id of each member. Members that have not been contacted yet have no entry.
    pub nodes: BTreeMap<MemberId, RaftId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftSets {
    pub voters: BTreeSet<RaftId>,
    pub learners: BTreeSet<RaftId>,
}

#[derive(Debug, Error)]
#[error("failed to decode the stored replica set configuration: {0}")]
pub struct BadBoundConfig(String);

/// Why a Raft node id cannot be assigned to a replica set member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum BindError {
    #[error("no member has _id {0}")]
    NoSuchMember(MemberId),
    #[error("this Raft node id is already assigned to the replica set member with _id {0}")]
    BoundElsewhere(MemberId),
    #[error("the only voting member of the replica set cannot be replaced")]
    LastVoter,
}

impl BoundConfig {
    /// Discards the entries of `nodes` for members that are not in `config`.
    pub fn new(config: ReplicaSetConfig, nodes: BTreeMap<MemberId, RaftId>) -> BoundConfig {
        let mut detail = BoundConfig { config, nodes };
        detail.drop_removed_members();
        detail
    }

    pub fn encode(&self) -> Vec<u8> {
        // Raft ids are stored as int64 with the same bit pattern.
        let nodes: Document = self
            .nodes
            .iter()
            .map(|(member, node)| (member.to_string(), Bson::Int64(node.cast_signed())))
            .collect();
        let config = self.config.to_document(NewlyAdded::Visible);
        DocBuf::from(&doc! { "config": config, "nodes": nodes }).into_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Result<BoundConfig, BadBoundConfig> {
        let doc = quire_bson::validate(bytes, DocumentLimits::default());
        let doc = doc.map_err(|error| BadBoundConfig(error.to_string()))?;
        let part = |name: &str| {
            let part = doc.get(name).and_then(RawValue::as_document);
            part.ok_or_else(|| BadBoundConfig(format!("{name} is missing")))
        };
        let config = ReplicaSetConfig::parse(part("config")?)
            .map_err(|error| BadBoundConfig(error.message().to_owned()))?;
        let nodes = decode_nodes(part("nodes")?)?;
        Ok(BoundConfig { config, nodes })
    }

    /// Returns a node's `secondaryDelaySecs`. A node has no delay until a configuration includes it.
    pub fn apply_delay(membership: &Membership, node: RaftId) -> u32 {
        let Ok(detail) = BoundConfig::decode(&membership.detail) else { return 0 };
        let seconds = detail.member_of(node).map_or(0, |member| member.delay_secs);
        u32::try_from(seconds).unwrap_or(u32::MAX)
    }

    pub fn node_of(&self, member: MemberId) -> Option<RaftId> {
        self.nodes.get(&member).copied()
    }

    pub fn member_of(&self, node: RaftId) -> Option<&MemberConfig> {
        let (member, _) = self.nodes.iter().find(|(_, own)| **own == node)?;
        self.config.member(*member)
    }

    pub fn arbiters(&self) -> impl Iterator<Item = RaftId> {
        let is_arbiter = |node: &RaftId| self.member_of(*node).is_some_and(|own| own.arbiter_only);
        self.nodes.values().copied().filter(is_arbiter)
    }

    /// Returns whether this node is configured with `votes: 1`, even if it is still `newlyAdded`.
    fn has_configured_vote(&self, node: RaftId) -> bool {
        self.member_of(node).is_some_and(|member| member.has_vote)
    }

    /// Returns the voters and learners that the Raft group should have once all nodes have caught
    /// up. `newlyAdded` members remain learners.
    pub fn target_sets(&self) -> RaftSets {
        let is_voter = |node| self.member_of(node).is_some_and(MemberConfig::is_voter);
        self.split(is_voter)
    }

    /// Returns the initial Raft voters and learners: only the node that ran `replSetInitiate`
    /// votes.
    pub fn initial_sets(&self, initiator: RaftId) -> RaftSets {
        self.split(|node| node == initiator)
    }

    /// Returns the Raft voters and learners for this configuration. Only current voters that keep
    /// their vote remain voters; all other nodes are learners.
    ///
    /// If no voters remain, the change must not be proposed.
    pub fn sets_after(&self, voters: &BTreeSet<RaftId>) -> RaftSets {
        self.split(|node| {
            let is_voter = self.member_of(node).is_some_and(MemberConfig::is_voter);
            is_voter && voters.contains(&node)
        })
    }

    fn split(&self, votes: impl Fn(RaftId) -> bool) -> RaftSets {
        let (voters, learners) = self.nodes.values().partition(|node| votes(**node));
        RaftSets { voters, learners }
    }

    /// Promotes to voter every learner that is configured to vote and has caught up. Returns `None`
    /// if there is no such learner.
    ///
    /// The configuration version is incremented only if a promotion clears a `newlyAdded` flag. The
    /// set's initial members never have that flag.
    pub fn promotion(
        &self,
        voters: &BTreeSet<RaftId>,
        has_caught_up: impl Fn(RaftId) -> bool,
    ) -> Option<(BoundConfig, RaftSets)> {
        let promoted: BTreeSet<RaftId> = self
            .nodes
            .values()
            .copied()
            .filter(|node| self.has_configured_vote(*node) && !voters.contains(node))
            .filter(|node| has_caught_up(*node))
            .collect();
        if promoted.is_empty() {
            return None;
        }
        let mut next = self.clone();
        let mut is_changed = false;
        for node in &promoted {
            let member = self.member_of(*node).map(|member| member.id);
            if let Some(member) = member.and_then(|id| next.config.member_mut(id)) {
                is_changed |= std::mem::take(&mut member.newly_added);
            }
        }
        if is_changed {
            next.increment_version();
        }
        let voters: BTreeSet<RaftId> = voters.union(&promoted).copied().collect();
        let sets = next.sets_after(&voters);
        Some((next, sets))
    }

    /// Records the Raft node id of the server that responds at a member's address. Returns `None`
    /// if that id is already recorded.
    ///
    /// If the member had a different id, its disk was emptied, copied or damaged. The new node may
    /// lack the old one's votes and entries, so it becomes a learner. It is not `newlyAdded`, because
    /// the majority for write concerns must not shrink.
    pub fn bound(
        &self,
        member: MemberId,
        node: RaftId,
        voters: &BTreeSet<RaftId>,
    ) -> Result<Option<(BoundConfig, RaftSets)>, BindError> {
        if let Some(other) = self.member_of(node) {
            let is_same = other.id == member;
            return if is_same { Ok(None) } else { Err(BindError::BoundElsewhere(other.id)) };
        }
        let mut next = self.clone();
        let config = self.config.member(member).ok_or(BindError::NoSuchMember(member))?;
        if self.nodes.contains_key(&member) && config.has_vote && !config.arbiter_only {
            next.increment_version();
        }
        next.nodes.insert(member, node);

        // A forced member remains the only voter until a promotion, even without a configured vote.
        let sets = next.split(|node| voters.contains(&node));
        if sets.voters.is_empty() {
            return Err(BindError::LastVoter);
        }
        Ok(Some((next, sets)))
    }

    /// Carries the members' Raft node ids over to a new configuration. A member keeps its id even
    /// if its address changes; the ids of removed members are dropped.
    pub fn with_config(&self, config: ReplicaSetConfig) -> BoundConfig {
        BoundConfig::new(config, self.nodes.clone())
    }

    fn drop_removed_members(&mut self) {
        let config = &self.config;
        self.nodes.retain(|member, _| config.member(*member).is_some());
    }

    fn increment_version(&mut self) {
        self.config.version = self.config.version.saturating_add(1).min(i64::from(i32::MAX));
    }
}

fn decode_nodes(doc: RawDoc<'_>) -> Result<BTreeMap<MemberId, RaftId>, BadBoundConfig> {
    doc.iter()
        .map(|element| {
            let member = element.key().parse::<MemberId>().ok();
            match (member, element.value()) {
                (Some(member), RawValue::Int64(node)) => Ok((member, node.cast_unsigned())),
                _ => Err(BadBoundConfig(format!(
                    "nodes.{} must map a member _id to a Raft node id (a 64-bit integer)",
                    element.key()
                ))),
            }
        })
        .collect()
}

#[cfg(test)]
mod tests;
