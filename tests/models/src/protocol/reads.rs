//! Linearizable reads (ReadIndex): the leader notes its commit index, and serves the read once a
//! majority has answered a later heartbeat.
//!
//! Reads change no state, so only a read that would be stale is modelled. It must never be served.

use super::Protocol;
use crate::log::incarnation_of;
use crate::state::{NodeRole, NodeState, SetState};
use crate::{Guard, Invariant};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ReadStep {
    BeginStale,
    ConfirmLeader,
    Serve,
}

impl Protocol {
    pub fn read_steps(&self, state: &SetState, node: &NodeState, mut enable: impl FnMut(ReadStep)) {
        if state.budget.reads > 0
            && node.is_leader()
            && self.passes(Guard::ReadOnlyWhenEstablished, state.is_established(node.term))
            && lacks_acknowledged_write(state, node)
        {
            enable(ReadStep::BeginStale);
        }

        for reader in &state.nodes {
            let NodeRole::Leader { config, has_stale_read: true } = reader.role else { continue };

            // A keepalive response reflects an earlier term of its sender.
            if node.receives_messages()
                && self.passes(Guard::KeepaliveConfirmsNoRead, node.term <= reader.term)
            {
                enable(ReadStep::ConfirmLeader);
            }
            if node == reader && state.is_quorum(config, |voter| voter.sent.confirmed_read) {
                enable(ReadStep::Serve);
            }
        }
    }
}

fn lacks_acknowledged_write(state: &SetState, leader: &NodeState) -> bool {
    state.histories().any(|(term, history)| {
        incarnation_of(term) == incarnation_of(leader.term)
            && !leader.committed().starts_with(history.committed())
    })
}

impl ReadStep {
    pub fn execute(self, state: &mut SetState, position: usize) {
        let node = &mut state.nodes[position];
        match self {
            ReadStep::BeginStale => {
                state.budget.reads -= 1;
                node.sent.confirmed_read = true;
                if let NodeRole::Leader { has_stale_read, .. } = &mut node.role {
                    *has_stale_read = true;
                }
            }
            ReadStep::ConfirmLeader => node.sent.confirmed_read = true,
            ReadStep::Serve => state.violated = Some(Invariant::ReadsAreCurrent),
        }
    }
}
