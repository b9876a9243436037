//! Arbiters: members that vote and store the log, but apply no data.

use quire_log::StateMachine;
use std::collections::BTreeSet;

pub(super) struct Arbiters {
    nodes: BTreeSet<u64>,
    includes_self: bool,
}

impl Arbiters {
    pub(super) fn new(includes_self: bool) -> Arbiters {
        Arbiters { nodes: BTreeSet::new(), includes_self }
    }

    pub(super) fn contains(&self, peer: u64) -> bool {
        self.nodes.contains(&peer)
    }

    pub(super) fn includes_self(&self) -> bool {
        self.includes_self
    }

    /// Updates the set of arbiters, and returns whether this member now needs a snapshot. A former
    /// arbiter needs one because it has no data. A new arbiter with empty storage needs one to
    /// learn where its log starts.
    pub(super) fn update(
        &mut self,
        nodes: BTreeSet<u64>,
        own: Option<bool>,
        machine: &dyn StateMachine,
    ) -> bool {
        self.nodes = nodes;
        let Some(own) = own else { return false };
        let is_new = own && !self.includes_self && machine.configuration().is_none();
        self.includes_self = own;
        is_new || self.is_missing_data(machine)
    }

    /// Whether this member should hold data but has none, because it used to be an arbiter.
    pub(super) fn is_missing_data(&self, machine: &dyn StateMachine) -> bool {
        !self.includes_self && machine.has_no_data()
    }
}
