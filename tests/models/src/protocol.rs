//! Connects the specification to the model checker.

mod elections;
mod histories;
mod membership;
mod reads;
mod replication;
mod resync;
mod state_loss;

use crate::state::{NodeRole, SetState};
use crate::{Guard, Invariant, Scenario};
use elections::ElectionStep;
use histories::HistoryStep;
use membership::MembershipStep;
use reads::ReadStep;
use replication::ReplicationStep;
use resync::ResyncStep;
use state_loss::LossStep;
use stateright::{Checker, HasDiscoveries, Model, Property};

const SAFETY: &str = "all invariants hold";
const COVERAGE: &str = "all events of the scenario happen in one execution";

pub struct CheckReport {
    /// The number of distinct states that were visited.
    pub states: usize,
    /// Whether some execution used the scenario's whole budget. If not, the bounds are misleading.
    pub reached_bounds: bool,
    pub counterexample: Option<Counterexample>,
}

#[derive(Debug)]
pub struct Counterexample {
    pub invariant: Invariant,
    pub steps: Vec<String>,
}

/// Explores a scenario breadth-first, until an invariant is violated or no new state is left.
pub fn check(scenario: Scenario, removed: Option<Guard>) -> CheckReport {
    let protocol = Protocol { scenario, removed };
    let checker = protocol.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();

    let counterexample = checker.discovery(SAFETY).and_then(|path| {
        let invariant = path.last_state().violated?;
        let steps = path.into_vec().into_iter().filter_map(|(state, action)| {
            let NodeAction { node, step } = action?;
            Some(format!("{}: {step:?}", state.nodes[node].label.0))
        });
        Some(Counterexample { invariant, steps: steps.collect() })
    });
    CheckReport {
        states: checker.unique_state_count(),
        reached_bounds: checker.discovery(COVERAGE).is_some(),
        counterexample,
    }
}

pub struct Protocol {
    pub scenario: Scenario,
    removed: Option<Guard>,
}

impl Protocol {
    pub fn has(&self, guard: Guard) -> bool {
        self.removed != Some(guard)
    }

    /// Returns whether a guard lets a step happen: its condition holds, or it has been removed.
    pub fn passes(&self, guard: Guard, condition: bool) -> bool {
        condition || !self.has(guard)
    }
}

/// One atomic step of the node at a position in [`SetState::nodes`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct NodeAction {
    node: usize,
    step: ProtocolStep,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum ProtocolStep {
    Election(ElectionStep),
    Replication(ReplicationStep),
    Membership(MembershipStep),
    Read(ReadStep),
    Loss(LossStep),
    History(HistoryStep),
    Resync(ResyncStep),
}

impl Model for Protocol {
    type State = SetState;
    type Action = NodeAction;

    fn init_states(&self) -> Vec<SetState> {
        vec![SetState::initial(&self.scenario)]
    }

    fn actions(&self, state: &SetState, actions: &mut Vec<NodeAction>) {
        if state.violated.is_some() {
            return;
        }

        for (position, node) in state.nodes.iter().enumerate() {
            let equals_previous = position > 0 && state.nodes[position - 1] == *node;
            if node.role == NodeRole::Retired || equals_previous {
                continue;
            }

            let mut enable = |step| actions.push(NodeAction { node: position, step });
            self.election_steps(state, node, |step| enable(ProtocolStep::Election(step)));
            self.replication_steps(state, node, |step| enable(ProtocolStep::Replication(step)));
            self.membership_steps(state, node, |step| enable(ProtocolStep::Membership(step)));
            self.read_steps(state, node, |step| enable(ProtocolStep::Read(step)));
            self.loss_steps(state, position, |step| enable(ProtocolStep::Loss(step)));
            self.history_steps(state, node, |step| enable(ProtocolStep::History(step)));
            self.resync_steps(state, node, |step| enable(ProtocolStep::Resync(step)));
        }
    }

    fn next_state(&self, before: &SetState, action: NodeAction) -> Option<SetState> {
        let NodeAction { node, step } = action;
        let mut state = before.clone();
        match step {
            ProtocolStep::Election(step) => step.execute(&mut state, node),
            ProtocolStep::Replication(step) => step.execute(self, &mut state, node),
            ProtocolStep::Membership(step) => step.execute(&mut state, node),
            ProtocolStep::Read(step) => step.execute(&mut state, node),
            ProtocolStep::Loss(step) => step.execute(self, &mut state, node),
            ProtocolStep::History(step) => step.execute(self, &mut state, node),
            ProtocolStep::Resync(step) => step.execute(self, &mut state, node),
        }

        state.normalise(&self.scenario);
        if state == *before {
            return None;
        }
        state.violated = state.violated.or_else(|| state.find_violation(&self.scenario));
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFETY, |_, state: &SetState| state.violated.is_none()),
            Property::sometimes(COVERAGE, |_, state: &SetState| state.budget.is_spent()),
        ]
    }
}
