//! Membership changes. As in etcd and the `raft` crate, and unlike in the Raft paper, a membership
//! takes effect on a node when that node applies it.

use super::Protocol;
use crate::Guard;
use crate::log::{ConfigId, ModelEntry};
use crate::state::{NodeRole, NodeState, SetState};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum MembershipStep {
    /// Gives the named nodes a vote, or takes it from them. Without names, leaves joint consensus.
    Propose {
        toggled: [Option<char>; 2],
        is_joint: bool,
    },
    Apply {
        config: ConfigId,
    },
}

impl Protocol {
    pub fn membership_steps(
        &self,
        state: &SetState,
        node: &NodeState,
        mut enable: impl FnMut(MembershipStep),
    ) {
        let NodeRole::Leader { config, .. } = node.role else { return };
        if config != node.committed().config() {
            enable(MembershipStep::Apply { config: node.committed().config() });
        }

        let has_pending_change = config != node.log.config();
        if state.budget.changes == 0 || has_pending_change || !state.is_established(node.term) {
            return;
        }

        let mut propose = |toggled: [Option<char>; 2], is_joint| {
            if state.nodes.iter().any(|other| has_vote_after(other, config, toggled)) {
                enable(MembershipStep::Propose { toggled, is_joint });
            }
        };
        if state.nodes.iter().any(|other| other.outgoing_in.contains(config)) {
            return propose([None, None], false);
        }

        for (position, first) in state.nodes.iter().enumerate() {
            let alone = [Some(first.label.0), None];
            let is_voter = first.voter_in.contains(config);

            // The server's own changes. Replacing a retired id also adds a learner, so it is joint.
            match first.role {
                NodeRole::Retired if is_voter => propose(alone, true),
                NodeRole::Retired => {}
                _ if !is_voter => propose(alone, false),
                _ => {}
            }

            if self.scenario.has_operator {
                if is_voter {
                    propose(alone, false);
                }
                for second in &state.nodes[position + 1..] {
                    propose(
                        [Some(first.label.0), Some(second.label.0)],
                        self.has(Guard::JointConsensus),
                    );
                }
            }
        }
    }
}

impl MembershipStep {
    pub fn execute(self, state: &mut SetState, position: usize) {
        match self {
            MembershipStep::Propose { toggled, is_joint } => {
                state.budget.changes -= 1;
                state.last_config += 1;
                let current = state.nodes[position].log.config();
                let next = state.last_config;

                for node in &mut state.nodes {
                    let has_vote = has_vote_after(node, current, toggled);
                    node.voter_in.insert_if(next, has_vote);
                    node.outgoing_in.insert_if(next, is_joint && node.voter_in.contains(current));
                }

                let leader = &mut state.nodes[position];
                leader.log.push(leader.term, ModelEntry::Config(next));
                state.broadcast(position);
            }
            MembershipStep::Apply { config: applied } => {
                let leader = &mut state.nodes[position];
                if !leader.votes_in(applied) {
                    leader.role = NodeRole::Follower;
                } else if let NodeRole::Leader { config, .. } = &mut leader.role {
                    *config = applied;
                }
            }
        }
    }
}

fn has_vote_after(node: &NodeState, config: ConfigId, toggled: [Option<char>; 2]) -> bool {
    node.voter_in.contains(config) != toggled.contains(&Some(node.label.0))
}
