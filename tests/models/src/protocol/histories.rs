//! Competing histories and corrupt messages: design records 0003, 0004 and 0006.
//!
//! A challenge and its confirmation are not separate steps. A claim counts as confirmed from the
//! moment at which a leader could confirm it, and for ever after.

use super::Protocol;
use crate::Guard;
use crate::log::{
    INCARNATION_TERMS, ModelEntry, ModelIndex, ModelLog, ModelTerm, TERMS, incarnation_of,
};
use crate::state::{DataState, NodeState, SetState};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum HistoryStep {
    Force,
    /// Deletes the log and the data, because they may contradict the leader of this term.
    Discard {
        term: ModelTerm,
    },
    /// Adopts the term of a corrupt message.
    AdoptTerm {
        term: ModelTerm,
    },
}

impl Protocol {
    /// Returns whether a node processes a message from the leader of `term`.
    pub fn admits(&self, state: &SetState, node: &NodeState, term: ModelTerm) -> bool {
        let is_current = term > node.term || (term == node.term && !node.is_leader());
        let is_plausible = incarnation_of(term) == incarnation_of(node.term);

        node.receives_messages()
            && is_current
            && (is_plausible || self.passes(Guard::ConfirmTerm, self.confirms(state, term, 0, 0)))
    }

    /// Returns whether the leader of `term` confirms that it has this entry.
    fn confirms(
        &self,
        state: &SetState,
        term: ModelTerm,
        index: ModelIndex,
        log_term: ModelTerm,
    ) -> bool {
        let history = state.leaderships[usize::from(term)];
        history.is_some_and(|history| history.log.term(index) == log_term)
            && self.passes(Guard::ConfirmOnlyWhenEstablished, state.is_established(term))
    }

    pub fn history_steps(
        &self,
        state: &SetState,
        node: &NodeState,
        mut enable: impl FnMut(HistoryStep),
    ) {
        if !self.scenario.can_replace_data() {
            return;
        }

        if state.budget.forces > 0 && node.data == DataState::Intact {
            enable(HistoryStep::Force);
        }

        for term in (1..TERMS).filter(|term| self.admits(state, node, *term)) {
            if self.scenario.has_corrupt_messages
                && incarnation_of(term) > incarnation_of(node.term)
            {
                enable(HistoryStep::AdoptTerm { term });
            }

            let has_leader = state.leaderships[usize::from(term)].is_some();
            if has_leader
                && (self.finds_conflict(state, node, term)
                    || self.cannot_compare(state, node, term))
            {
                enable(HistoryStep::Discard { term });
            }
        }
    }

    /// Returns whether a message in `term` can convince a node that a committed entry is wrong.
    fn finds_conflict(&self, state: &SetState, node: &NodeState, term: ModelTerm) -> bool {
        (1..=state.commit_known_to(node)).any(|index| {
            (1..=term).any(|log_term| {
                let is_genuine = state.history(term).log.term(index) == log_term;
                log_term != node.log.term(index)
                    && (is_genuine || self.scenario.has_corrupt_messages)
                    && self
                        .passes(Guard::ConfirmConflict, self.confirms(state, term, index, log_term))
            })
        })
    }

    /// Returns whether an append that starts among purged entries makes a node assume a conflict.
    fn cannot_compare(&self, state: &SetState, node: &NodeState, term: ModelTerm) -> bool {
        let is_superseded = incarnation_of(node.log.last_term()) < incarnation_of(term);
        state.commit_known_to(node) > 0
            && incarnation_of(term) > 0
            && self.confirms(state, term, 0, 0)
            && self.passes(Guard::KeepLogOfNewIncarnation, is_superseded)
    }

    /// Makes a node the only voter and the leader of a new incarnation, which commits its whole log.
    pub fn force(&self, state: &mut SetState, position: usize) {
        state.last_config += 1;
        let config = state.last_config;

        let newest_term = state.newest_term();
        let node = &mut state.nodes[position];
        let known_term =
            if self.has(Guard::IncarnationFromClock) { newest_term } else { node.term };
        node.term = match self.has(Guard::SeparateTermsPerIncarnation) {
            true => (incarnation_of(known_term) + 1) * INCARNATION_TERMS + 1,
            false => node.term + 1,
        };
        node.has_voted = true;
        node.voter_in.insert_if(config, true);
        node.commit = node.log.last_index() + 1;
        state.become_leader(position, config, ModelEntry::Config(config));
    }
}

impl HistoryStep {
    pub fn execute(self, protocol: &Protocol, state: &mut SetState, position: usize) {
        let node = &mut state.nodes[position];
        match self {
            HistoryStep::Force => {
                state.budget.forces -= 1;
                protocol.force(state, position);
            }
            HistoryStep::AdoptTerm { term } => node.follow(term),
            HistoryStep::Discard { term } => {
                node.follow(term);
                node.log = ModelLog::default();
                node.commit = 0;
                if node.data != DataState::Arbiter {
                    node.data = DataState::Installing(term);
                }
            }
        }
    }
}
