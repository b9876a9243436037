//! Corrupt data, and its replacement with a snapshot: design record 0007.

use super::Protocol;
use crate::log::{ModelLog, ModelTerm, incarnation_of};
use crate::state::{DataState, NodeRole, NodeState, SetState};
use crate::{Guard, Invariant};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ResyncStep {
    /// Fails to apply the committed entries, because the data or one of the entries is bad.
    FindCorruption,
    /// The leader of this term sends a grant.
    ObtainGrant {
        term: ModelTerm,
    },
    DeleteData,
    Install {
        snapshot: ModelLog,
    },
}

impl Protocol {
    pub fn resync_steps(
        &self,
        state: &SetState,
        node: &NodeState,
        mut enable: impl FnMut(ResyncStep),
    ) {
        if self.scenario.has_poison && state.nodes.iter().any(|leader| self.offers(leader, node)) {
            enable(ResyncStep::DeleteData);
        }

        match node.data {
            DataState::Intact if state.budget.corruptions > 0 => enable(ResyncStep::FindCorruption),
            DataState::Intact | DataState::Arbiter => {}
            DataState::Corrupt => {
                for leader in state.nodes.iter().filter(|leader| self.grants(leader, node)) {
                    enable(ResyncStep::ObtainGrant { term: leader.term });
                }

                let is_granted = node.grant.is_some_and(|term| {
                    self.passes(Guard::GrantFromCurrentLeader, term == node.term)
                });
                if self.passes(Guard::DeleteOnlyWithGrant, is_granted) {
                    enable(ResyncStep::DeleteData);
                }
            }
            DataState::Installing(source) => {
                // The transfer completes, or starts again from the current leader.
                for term in [source, node.term] {
                    let is_current = incarnation_of(term) == incarnation_of(node.term);
                    if !self.passes(Guard::CancelSnapshotOfOldIncarnation, is_current) {
                        continue;
                    }
                    let history = state.history(term);
                    for snapshot in (0..=history.commit).map(|index| history.log.prefix(index)) {
                        if !snapshot.has_poison() {
                            enable(ResyncStep::Install { snapshot });
                        }
                    }
                }
            }
        }
    }

    /// Returns whether a leader that has purged its log can offer a snapshot to a lagging follower.
    fn offers(&self, leader: &NodeState, follower: &NodeState) -> bool {
        leader.is_leader()
            && leader.term == follower.term
            && leader.commit > follower.commit
            && follower.role == NodeRole::Follower
            && follower.data == DataState::Intact
            && self.passes(Guard::OfferOnlyWithData, leader.data == DataState::Intact)
    }

    fn grants(&self, leader: &NodeState, requester: &NodeState) -> bool {
        let has_applied = leader.commit >= requester.commit && !requester.committed().has_poison();
        leader.is_leader()
            && self.passes(Guard::GrantOnlyAfterApplying, has_applied)
            && self.passes(Guard::GrantOnlyWithData, leader.data == DataState::Intact)
    }
}

impl ResyncStep {
    pub fn execute(self, protocol: &Protocol, state: &mut SetState, position: usize) {
        let node = &mut state.nodes[position];
        match self {
            ResyncStep::FindCorruption => {
                state.budget.corruptions -= 1;
                node.data = DataState::Corrupt;
                node.role = NodeRole::Follower;

                // A grant names the index of the failure, so an earlier one does not match.
                if node.committed().has_poison() {
                    node.grant = None;
                }
            }
            ResyncStep::ObtainGrant { term } => {
                node.grant = Some(term);
                if node.committed().has_poison() {
                    state.violated = Some(Invariant::LastCopyIsKept);
                }
            }
            ResyncStep::DeleteData => node.data = DataState::Installing(node.term),
            ResyncStep::Install { snapshot } => {
                node.data = DataState::Intact;
                if node.log.starts_with(snapshot) && protocol.has(Guard::KeepLogAfterSnapshot) {
                    node.commit = node.commit.max(snapshot.last_index());
                } else {
                    node.log = snapshot;
                    node.commit = snapshot.last_index();
                }
            }
        }
    }
}
