//! Disks that forget entries and votes: design records 0002 and 0005.
//!
//! A node that loses state loses all of it. This includes every partial loss and every older copy,
//! because delayed messages can bring an empty node into any of its earlier states.

use super::Protocol;
use crate::Guard;
use crate::log::ModelLog;
use crate::state::{DataState, NodeLabel, NodeRole, NodeState, SetState, SmallSet};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LossStep {
    /// The node detects a loss of state at startup.
    Forget,
    /// The former protocol: the node keeps its id, and adopts the highest term and the newest log
    /// of the peers at these positions.
    ForgetAndAskPeers(SmallSet),
    /// The node restarts on an exact copy of its data directory.
    Move,
    /// All members are copies, and this one forces a reconfiguration.
    RestartFromCopies,
    /// The node's log becomes an older one, undetectably. It keeps its term and its vote.
    RollBack(ModelLog),
}

impl Protocol {
    pub fn loss_steps(&self, state: &SetState, position: usize, mut enable: impl FnMut(LossStep)) {
        let node = &state.nodes[position];

        if state.budget.losses > 0 && node.receives_messages() {
            if self.has(Guard::NoRecoveryFromPeers) {
                enable(LossStep::Forget);
            } else {
                // Enough peers to overlap every majority.
                let needed = self.scenario.voters.div_ceil(2);
                for peers in (0..1 << self.scenario.voters).map(SmallSet) {
                    if peers.0.count_ones() as usize == needed && !peers.contains(position as u8) {
                        enable(LossStep::ForgetAndAskPeers(peers));
                    }
                }
            }
        }

        if state.budget.moves > 0 && !node.is_copy {
            enable(LossStep::Move);
        }
        if node.is_copy && state.budget.restarts > 0 && self.may_restart(state, node) {
            enable(LossStep::RestartFromCopies);
        }

        for (_, history) in state.histories().filter(|_| state.budget.rollbacks > 0) {
            for older in (0..=history.log.last_index()).map(|index| history.log.prefix(index)) {
                if older.end() < node.log.end() {
                    enable(LossStep::RollBack(older));
                }
            }
        }
    }

    fn may_restart(&self, state: &SetState, node: &NodeState) -> bool {
        let mut running = state.nodes.iter().filter(|other| other.role != NodeRole::Retired);
        let mut copies = state.nodes.iter().filter(|other| other.is_copy);

        self.passes(Guard::RestartNeedsAllMembers, running.all(|other| other.is_copy))
            && self.passes(
                Guard::RestartFromNewestLog,
                copies.all(|other| other.log.end() <= node.log.end()),
            )
    }
}

impl LossStep {
    pub fn execute(self, protocol: &Protocol, state: &mut SetState, position: usize) {
        let before = state.nodes[position];
        let emptied = NodeState {
            term: 0,
            has_voted: false,
            log: ModelLog::default(),
            commit: 0,
            role: NodeRole::Follower,
            data: if before.data == DataState::Arbiter { before.data } else { DataState::Intact },
            grant: None,
            ..before
        };

        match self {
            LossStep::Forget => {
                state.budget.losses -= 1;
                state.nodes[position] = emptied;
                if protocol.has(Guard::NewIdAfterLoss) {
                    state.replace_id(position, emptied);
                }
            }
            LossStep::ForgetAndAskPeers(peers) => {
                state.budget.losses -= 1;
                let mut recovered = NodeState { has_voted: true, ..emptied };
                for (_, peer) in (0..).zip(&state.nodes).filter(|(other, _)| peers.contains(*other))
                {
                    recovered.term = recovered.term.max(peer.term);
                    recovered.log = std::cmp::max_by_key(recovered.log, peer.log, |log| log.end());
                }
                state.nodes[position] = recovered;
            }
            LossStep::Move => {
                state.budget.moves -= 1;
                state.nodes[position] = emptied;
                state.replace_id(position, NodeState { is_copy: true, ..before });
            }
            LossStep::RestartFromCopies => {
                state.budget.restarts -= 1;
                protocol.force(state, position);
            }
            LossStep::RollBack(log) => {
                state.budget.rollbacks -= 1;
                let mut prefixes =
                    (1..=before.log.last_index()).map(|index| before.log.prefix(index));
                state.forgotten = prefixes.find(|prefix| !log.starts_with(*prefix));
                state.nodes[position] =
                    NodeState { term: before.term, has_voted: before.has_voted, log, ..emptied };
            }
        }
    }
}

impl SetState {
    /// Retires an id, and starts a node outside all memberships on the disk of `disk`.
    fn replace_id(&mut self, position: usize, disk: NodeState) {
        self.nodes[position].role = NodeRole::Retired;

        let NodeState { term, log, commit, data, is_copy, .. } = disk;
        let label = NodeLabel::nth(self.nodes.len());
        self.nodes.push(NodeState {
            label,
            term,
            log,
            commit,
            data,
            is_copy,
            ..NodeState::default()
        });
    }
}
