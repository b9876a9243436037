//! The state of the modelled replica set.
//!
//! **Messages.** There is no queue. A message that was sent is a fact in the state, on which its
//! recipient may act at any later time, any number of times, or never. This covers all delays,
//! duplicates, reorderings and losses. Requests are in [`SetState::leaderships`] and
//! [`SetState::ballots`], and responses in the sender's [`Responses`].
//!
//! **Symmetry.** Nothing refers to a node by name: each node records the memberships that it is in.
//! Sorting the nodes therefore merges all states that differ only in names.

use crate::log::{ConfigId, ModelIndex, ModelLog, ModelTerm, TERMS};
use crate::scenario::Budget;
use crate::{Invariant, Scenario};
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

#[derive(Clone, Debug, PartialEq, Hash)]
pub struct SetState {
    /// One element for each Raft id that has existed.
    pub nodes: Vec<NodeState>,
    /// For each term that had a leader, everything that the leader has sent.
    pub leaderships: [Option<TermHistory>; TERMS as usize],
    /// The vote requests of all elections.
    pub ballots: Vec<Ballot>,
    pub last_config: ConfigId,
    /// The log that an undetected rollback shortened, up to its first forgotten entry.
    pub forgotten: Option<ModelLog>,
    /// The events that may still happen.
    pub budget: Budget,
    /// The invariant that the last step has violated.
    pub violated: Option<Invariant>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Hash)]
pub struct TermHistory {
    pub log: ModelLog,
    /// All writes up to this index count as acknowledged to clients.
    pub commit: ModelIndex,
}

impl TermHistory {
    pub fn committed(self) -> ModelLog {
        self.log.prefix(self.commit)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub struct Ballot {
    pub term: ModelTerm,
    pub log: ModelLog,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeState {
    pub label: NodeLabel,
    pub term: ModelTerm,
    pub has_voted: bool,
    pub log: ModelLog,
    pub commit: ModelIndex,
    pub role: NodeRole,
    pub data: DataState,
    /// The term of a leader that has permitted this node to delete its data.
    pub grant: Option<ModelTerm>,
    pub is_copy: bool,
    pub voter_in: SmallSet,
    /// The joint memberships in which this node is a previous voter.
    pub outgoing_in: SmallSet,
    pub sent: Responses,
}

/// The responses that a node has sent. They remain when it forgets them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Responses {
    /// The ballots that the node has voted for.
    pub votes: SmallSet,
    /// For each term, the highest acknowledged index.
    pub acknowledged: [ModelIndex; TERMS as usize],
    pub confirmed_read: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum NodeRole {
    #[default]
    Follower,
    Candidate {
        ballot: u8,
        config: ConfigId,
    },
    Leader {
        config: ConfigId,
        has_stale_read: bool,
    },
    /// The id is no longer in use.
    Retired,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum DataState {
    #[default]
    Intact,
    Corrupt,
    /// Deleted. The node is fetching a snapshot from the leader of this term.
    Installing(ModelTerm),
    Arbiter,
}

/// A set of numbers below eight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SmallSet(pub u8);

impl SmallSet {
    pub fn contains(self, number: u8) -> bool {
        self.0 & 1 << number != 0
    }

    pub fn insert_if(&mut self, number: u8, condition: bool) {
        self.0 |= u8::from(condition) << number;
    }
}

/// A node's name in counterexamples. All labels are equal when states are compared.
#[derive(Clone, Copy, Debug, Default, Eq)]
pub struct NodeLabel(pub char);

impl NodeLabel {
    pub fn nth(number: usize) -> NodeLabel {
        NodeLabel(char::from(b'A' + number as u8))
    }
}

impl PartialEq for NodeLabel {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Ord for NodeLabel {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

impl PartialOrd for NodeLabel {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for NodeLabel {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl NodeState {
    pub fn committed(&self) -> ModelLog {
        self.log.prefix(self.commit)
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, NodeRole::Leader { .. })
    }

    pub fn votes_in(&self, config: ConfigId) -> bool {
        self.voter_in.contains(config) || self.outgoing_in.contains(config)
    }

    /// Returns whether messages are delivered to this node. Those for a learner are postponed until
    /// its promotion is proposed, because its state cannot matter earlier.
    pub fn receives_messages(&self) -> bool {
        self.voter_in != SmallSet::default()
    }

    /// Handles a message from a leader or a candidate of `term`.
    pub fn follow(&mut self, term: ModelTerm) {
        if term > self.term {
            self.term = term;
            self.has_voted = false;
        }
        self.role = NodeRole::Follower;
    }
}

impl SetState {
    /// Returns a healthy replica set, in which all voters have elected node A in term 1.
    pub fn initial(scenario: &Scenario) -> SetState {
        let mut nodes = Vec::new();
        for number in 0..scenario.voters + scenario.spares {
            let label = NodeLabel::nth(number);
            let mut node = NodeState { label, term: 1, has_voted: true, ..NodeState::default() };
            node.voter_in.insert_if(0, number < scenario.voters);
            nodes.push(node);
        }
        nodes[0].role = NodeRole::Leader { config: 0, has_stale_read: false };
        if scenario.has_arbiter {
            nodes[scenario.voters - 1].data = DataState::Arbiter;
        }

        let mut leaderships = [None; TERMS as usize];
        leaderships[1] = Some(TermHistory::default());
        SetState {
            nodes,
            leaderships,
            ballots: Vec::new(),
            last_config: 0,
            forgotten: None,
            budget: scenario.budget,
            violated: None,
        }
    }

    pub fn histories(&self) -> impl Iterator<Item = (ModelTerm, TermHistory)> {
        (0..TERMS).filter_map(|term| Some((term, self.leaderships[usize::from(term)]?)))
    }

    /// Returns the last term that had a leader.
    pub fn newest_term(&self) -> ModelTerm {
        self.histories().last().map_or(0, |(term, _)| term)
    }

    /// Returns the history of a term, which is empty if the term had no leader.
    pub fn history(&self, term: ModelTerm) -> TermHistory {
        self.leaderships[usize::from(term)].unwrap_or_default()
    }

    /// Sends a leader's log and commit index to all nodes.
    pub fn broadcast(&mut self, leader: usize) {
        let node = &mut self.nodes[leader];
        let term = usize::from(node.term);
        node.sent.acknowledged[term] = node.log.last_index();
        self.leaderships[term] = Some(TermHistory { log: node.log, commit: node.commit });
    }

    /// Returns whether some leader has committed all of these entries.
    pub fn is_committed(&self, entries: ModelLog) -> bool {
        self.histories().any(|(_, history)| history.committed().starts_with(entries))
    }

    /// Returns the highest commit index that a node could have learned.
    pub fn commit_known_to(&self, node: &NodeState) -> ModelIndex {
        let later = node.commit + 1..=node.log.last_index();
        later.rev().find(|index| self.is_committed(node.log.prefix(*index))).unwrap_or(node.commit)
    }

    /// Returns whether the leader of a term has committed an entry in that term.
    pub fn is_established(&self, term: ModelTerm) -> bool {
        term == 1 || self.history(term).committed().last_term() == term
    }

    /// Returns whether the agreeing nodes are a majority of both halves of a membership.
    pub fn is_quorum(&self, config: ConfigId, agrees: impl Fn(&NodeState) -> bool) -> bool {
        let has_majority = |half: fn(&NodeState) -> SmallSet| {
            let voters = self.nodes.iter().filter(|node| half(node).contains(config));
            let count = voters.clone().count();
            count == 0 || voters.filter(|node| agrees(node)).count() * 2 > count
        };
        has_majority(|node| node.voter_in) && has_majority(|node| node.outgoing_in)
    }

    /// Removes differences that cannot affect the future, so that equivalent states become equal.
    pub fn normalise(&mut self, scenario: &Scenario) {
        let mut open_ballots = SmallSet::default();
        let mut counts_above = [ModelIndex::MAX; TERMS as usize];
        for node in &self.nodes {
            match node.role {
                NodeRole::Candidate { ballot, .. } => open_ballots.insert_if(ballot, true),
                NodeRole::Leader { .. } => counts_above[usize::from(node.term)] = node.commit,
                NodeRole::Follower | NodeRole::Retired => {}
            }
        }

        let keeps_acknowledgements = scenario.tracks_commit && scenario.budget.rollbacks > 0;
        for node in &mut self.nodes {
            // Forget the responses that no candidate or leader can count any more. After a rollback,
            // heartbeats depend on old acknowledgements.
            node.sent.votes.0 &= open_ballots.0;
            for (index, counts_above) in node.sent.acknowledged.iter_mut().zip(counts_above) {
                if *index <= counts_above && !keeps_acknowledgements {
                    *index = 0;
                }
            }

            if !node.is_leader() && !scenario.tracks_commit {
                node.commit = node.log.implied_commit();
            }
        }
        self.nodes.sort_unstable();
    }
}
