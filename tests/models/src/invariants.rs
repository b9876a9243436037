//! The properties that must hold in every reachable state.

use crate::Scenario;
use crate::log::{ModelLog, ModelTerm, incarnation_of};
use crate::state::{DataState, NodeRole, NodeState, SetState};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Invariant {
    OneLeaderPerTerm,
    /// Every later leader has every acknowledged write. Exempt are only the writes before an
    /// operator's forced reconfiguration, and those that an undetected rollback has removed.
    WritesSurvive,
    /// A linearizable read sees all writes that were acknowledged before it began.
    ReadsAreCurrent,
    /// A node's data results from entries that one leader has committed, and a leader's is intact.
    DataIsValid,
    /// A node deletes its data only if another node has data with which to replace it.
    LastCopyIsKept,
    /// No node is in a term of an incarnation that has never existed.
    TermsAreReal,
}

impl SetState {
    /// Checks the invariants that concern a state. The others are checked by the relevant steps.
    pub fn find_violation(&self, scenario: &Scenario) -> Option<Invariant> {
        let newest_term = self.newest_term();
        let has_real_term =
            |node: &NodeState| incarnation_of(node.term) <= incarnation_of(newest_term);
        let has_data = |node: &NodeState| {
            node.role != NodeRole::Retired
                && matches!(node.data, DataState::Intact | DataState::Corrupt)
        };

        let is_at_risk = scenario.budget.elections == 0 && self.majority_lacks_writes(newest_term);
        if is_at_risk || !self.writes_survive(scenario) {
            Some(Invariant::WritesSurvive)
        } else if !self.nodes.iter().all(|node| self.has_valid_data(node)) {
            Some(Invariant::DataIsValid)
        } else if !self.nodes.iter().any(has_data) {
            Some(Invariant::LastCopyIsKept)
        } else if !self.nodes.iter().all(has_real_term) {
            Some(Invariant::TermsAreReal)
        } else {
            None
        }
    }

    fn writes_survive(&self, scenario: &Scenario) -> bool {
        self.histories().all(|(term, _)| {
            let protected = self.protected_writes(term);
            self.histories().all(|(later, history)| {
                let was_forced =
                    scenario.budget.forces > 0 && incarnation_of(later) > incarnation_of(term);
                later <= term || was_forced || history.log.starts_with(protected)
            })
        })
    }

    /// Returns whether an election could lose writes of a term. This stands in for the election in
    /// scenarios that would be too large with one.
    fn majority_lacks_writes(&self, term: ModelTerm) -> bool {
        let committed = self.history(term).committed();
        self.is_quorum(committed.config(), |node| !node.log.starts_with(committed))
    }

    /// Returns the log that the leader of a term has committed and no rollback has affected.
    fn protected_writes(&self, term: ModelTerm) -> ModelLog {
        let committed = self.history(term).committed();
        let Some(forgotten) = self.forgotten.filter(|forgotten| committed.starts_with(*forgotten))
        else {
            return committed;
        };

        // Entries of earlier terms were committed only indirectly, by the forgotten one.
        let remembered = committed.prefix(forgotten.last_index() - 1);
        if remembered.last_term() == term { remembered } else { ModelLog::default() }
    }

    fn has_valid_data(&self, node: &NodeState) -> bool {
        let is_usable = matches!(node.data, DataState::Intact | DataState::Arbiter);
        self.is_committed(node.committed()) && (is_usable || !node.is_leader())
    }
}
