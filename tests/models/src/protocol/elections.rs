//! Elections. A voter may stand at any time, which covers timeouts, restarts, priorities and
//! leadership transfers. Pre-votes and leader leases only prevent elections, and are omitted.

use super::Protocol;
use crate::log::{ConfigId, ModelEntry, incarnation_of};
use crate::state::{Ballot, DataState, NodeRole, NodeState, SetState};
use crate::{Guard, Invariant};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ElectionStep {
    Stand {
        config: ConfigId,
    },
    Vote {
        ballot: u8,
    },
    /// Adopts the candidate's term without voting.
    Reject {
        ballot: u8,
    },
    Win {
        config: ConfigId,
    },
}

impl Protocol {
    pub fn election_steps(
        &self,
        state: &SetState,
        node: &NodeState,
        mut enable: impl FnMut(ElectionStep),
    ) {
        // A membership takes effect when it is applied, which may be long after its commit.
        let oldest = if self.has(Guard::ApplyMembershipBeforeStanding) { node.commit } else { 0 };
        for applied in (oldest..=state.commit_known_to(node)).map(|index| node.log.prefix(index)) {
            let config = applied.config();
            let config_term = applied.term(applied.config_index());
            let is_current = incarnation_of(config_term) == incarnation_of(node.term);
            let is_usable = matches!(node.data, DataState::Intact | DataState::Arbiter);

            if state.budget.elections > 0
                && node.votes_in(config)
                && self.passes(Guard::StandOnlyInKnownIncarnation, is_current)
                && self.passes(Guard::StandOnlyWithIntactData, is_usable)
            {
                enable(ElectionStep::Stand { config });
            }
        }

        for (ballot, request) in (0..).zip(&state.ballots) {
            // The term guard never admits a vote request of a later incarnation.
            if !node.receives_messages() || incarnation_of(request.term) > incarnation_of(node.term)
            {
                continue;
            }
            let has_vote =
                request.term > node.term || (request.term == node.term && !node.has_voted);
            if has_vote && request.log.end() >= node.log.end() {
                enable(ElectionStep::Vote { ballot });
            } else if request.term > node.term {
                enable(ElectionStep::Reject { ballot });
            }
        }

        if let NodeRole::Candidate { ballot, config } = node.role
            && state.is_quorum(config, |voter| voter.sent.votes.contains(ballot))
        {
            enable(ElectionStep::Win { config });
        }
    }
}

impl ElectionStep {
    pub fn execute(self, state: &mut SetState, position: usize) {
        let node = &mut state.nodes[position];
        match self {
            ElectionStep::Stand { config } => {
                let ballot = state.ballots.len() as u8;
                state.budget.elections -= 1;
                state.ballots.push(Ballot { term: node.term + 1, log: node.log });

                ElectionStep::Vote { ballot }.execute(state, position);
                state.nodes[position].role = NodeRole::Candidate { ballot, config };
            }
            ElectionStep::Vote { ballot } => {
                node.follow(state.ballots[usize::from(ballot)].term);
                node.has_voted = true;
                node.sent.votes.insert_if(ballot, true);
            }
            ElectionStep::Reject { ballot } => node.follow(state.ballots[usize::from(ballot)].term),
            ElectionStep::Win { config } => {
                state.become_leader(position, config, ModelEntry::Write)
            }
        }
    }
}

impl SetState {
    pub fn become_leader(&mut self, position: usize, config: ConfigId, first_entry: ModelEntry) {
        let node = &mut self.nodes[position];
        if self.leaderships[usize::from(node.term)].is_some() {
            self.violated = Some(Invariant::OneLeaderPerTerm);
        }

        node.role = NodeRole::Leader { config, has_stale_read: false };
        node.log.push(node.term, first_entry);
        self.broadcast(position);
    }
}
