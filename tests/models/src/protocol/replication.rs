//! Log replication. An append carries any prefix of a leader's log, which stands for a series of
//! real appends with their consistency checks. An empty prefix is a heartbeat.

use super::Protocol;
use crate::log::{ModelEntry, ModelIndex, ModelTerm};
use crate::state::{DataState, NodeRole, NodeState, SetState};
use crate::{Guard, Invariant};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ReplicationStep {
    Propose(ModelEntry),
    Append {
        term: ModelTerm,
        through: ModelIndex,
        commit: ModelIndex,
    },
    Commit {
        index: ModelIndex,
    },
    /// Adopts a heartbeat's commit index without having seen the logs match.
    TrustHeartbeat {
        commit: ModelIndex,
    },
}

impl Protocol {
    pub fn replication_steps(
        &self,
        state: &SetState,
        node: &NodeState,
        mut enable: impl FnMut(ReplicationStep),
    ) {
        if let NodeRole::Leader { config, .. } = node.role {
            if state.budget.writes > 0 && state.is_established(node.term) {
                enable(ReplicationStep::Propose(ModelEntry::Write));
                if self.scenario.has_poison {
                    enable(ReplicationStep::Propose(ModelEntry::Poison));
                }
            }

            for index in node.commit + 1..=node.log.last_index() {
                let has_entry =
                    |voter: &NodeState| voter.sent.acknowledged[usize::from(node.term)] >= index;
                if node.log.term(index) == node.term && state.is_quorum(config, has_entry) {
                    enable(ReplicationStep::Commit { index });
                }
            }
        }

        for (term, history) in state.histories().filter(|(term, _)| self.admits(state, node, *term))
        {
            for through in 0..=history.log.last_index() {
                let entries = history.log.prefix(through);
                if !self.passes(Guard::DetectDivergence, !entries.conflicts_with(node.committed()))
                {
                    break;
                }

                let oldest = entries.implied_commit();
                let newest =
                    if self.scenario.tracks_commit { history.commit.min(through) } else { oldest };
                for commit in oldest..=newest {
                    if commit == oldest || commit > node.commit {
                        enable(ReplicationStep::Append { term, through, commit });
                    }
                }
            }

            let commit = history.commit.min(node.sent.acknowledged[usize::from(term)]);
            if !self.has(Guard::VerifyHeartbeatCommit) && commit <= node.log.last_index() {
                enable(ReplicationStep::TrustHeartbeat { commit });
            }
        }
    }
}

impl ReplicationStep {
    pub fn execute(self, protocol: &Protocol, state: &mut SetState, position: usize) {
        let node = &mut state.nodes[position];
        match self {
            ReplicationStep::Propose(payload) => {
                state.budget.writes -= 1;
                node.log.push(node.term, payload);
                state.broadcast(position);
            }
            ReplicationStep::Commit { index } => {
                node.commit = index;
                state.broadcast(position);
            }
            ReplicationStep::TrustHeartbeat { commit } => node.commit = node.commit.max(commit),
            ReplicationStep::Append { term, through, commit } => {
                let entries = state.history(term).log.prefix(through);
                let node = &mut state.nodes[position];
                if entries.conflicts_with(node.committed()) {
                    state.violated = Some(Invariant::DataIsValid);
                }

                node.follow(term);
                let acknowledged = &mut node.sent.acknowledged[usize::from(term)];
                *acknowledged = through.max(*acknowledged);

                if node.data != DataState::Arbiter || protocol.has(Guard::ArbiterStoresLog) {
                    if !node.log.starts_with(entries) {
                        node.log = entries;
                    }
                    node.commit = node.commit.max(commit);
                }
            }
        }
    }
}
