//! The model's input: the nodes of the Raft cluster, or of a synthetic one.

use super::{STEP, TieringModel};
use crate::node::RunNode;
use crate::options::{MILLI, Micros};
use crate::planted::Planted;
use crate::random::RunRandom;
use quire_consensus::Membership;
use std::sync::Arc;

#[derive(Clone, Default)]
pub(super) struct NodeStatus {
    pub id: u64,
    pub starts: u64,
    pub busy_until: Micros,
    pub skew_millis: i64,
    pub membership: Arc<Membership>,
    pub leader: Option<u64>,
    pub writable_term: Option<u64>,
}

pub(super) fn running(nodes: &[RunNode]) -> Vec<NodeStatus> {
    let status = |node: &RunNode| {
        let view = node.running.as_ref()?.member.view();
        Some(NodeStatus {
            id: node.id,
            starts: node.starts,
            busy_until: node.busy_until,
            skew_millis: node.clock_seconds * 1000,
            membership: view.membership.clone(),
            leader: view.leader,
            writable_term: view.writable.then_some(view.term.0),
        })
    };
    nodes.iter().filter_map(status).collect()
}

/// Runs the model without Raft, which is much faster, and removes and adds members far more often.
pub fn run_tiering_alone(seed: u64, planted: Option<Planted>) -> Result<(), String> {
    let (mut model, mut random) = (TieringModel::new(seed, planted), RunRandom::new(seed));
    let mut nodes = [1, 2, 3].map(|id| NodeStatus { id, ..NodeStatus::default() });
    let (mut leader, mut term) = (1, 1);
    let mut members = Arc::new(Membership { voters: [1, 2].into(), ..Membership::default() });
    for now in (0..random.between(500, 2_000)).map(|step| step * STEP) {
        let node = &mut nodes[random.below(3) as usize];
        match random.below(400) {
            0 if members.contains(node.id) => (leader, term) = (node.id, term + 1),
            1 => node.skew_millis = random.below(2_000).cast_signed(),
            2 => node.busy_until = now + random.below(1_000 * MILLI),
            3..9 if node.id != leader => {
                Arc::make_mut(&mut members).voters = &members.voters ^ &[node.id].into();
            }
            _ => {}
        }
        for node in nodes.iter_mut().filter(|it| members.contains(it.id)) {
            (node.membership, node.leader) = (members.clone(), Some(leader));
            node.writable_term = (node.id == leader).then_some(term);
        }
        model.step(STEP, &nodes);
    }
    model.settle(&nodes)
}
