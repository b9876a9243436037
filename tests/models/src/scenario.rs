//! The bounds within which the specification is checked.

#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    pub name: &'static str,
    pub voters: usize,
    /// Nodes that can be added as voters.
    pub spares: usize,
    /// Whether one of the voters is an arbiter.
    pub has_arbiter: bool,
    /// Whether membership changes are arbitrary, and not only those that the server makes itself.
    pub has_operator: bool,
    pub has_corrupt_messages: bool,
    /// Whether a write may be one that no member can apply.
    pub has_poison: bool,
    /// Whether a follower's commit index is part of the state. If not, the follower may act as if it
    /// had learned any commit at any time, which allows more executions in fewer states.
    pub tracks_commit: bool,
    pub budget: Budget,
}

/// The most events of each kind in one execution. Messages are not limited.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub struct Budget {
    /// Candidacies after the initial election. Each new leader also writes one entry.
    pub elections: u8,
    pub writes: u8,
    /// Zero or one.
    pub reads: u8,
    /// Membership entries. Joint consensus takes two.
    pub changes: u8,
    /// Detected losses of state.
    pub losses: u8,
    /// Undetected losses of entries: zero or one.
    pub rollbacks: u8,
    /// Exact copies of a data directory.
    pub moves: u8,
    /// Restarts of the replica set from such copies: zero or one.
    pub restarts: u8,
    pub forces: u8,
    pub corruptions: u8,
}

pub const NO_EVENTS: Budget = Budget {
    elections: 0,
    writes: 0,
    reads: 0,
    changes: 0,
    losses: 0,
    rollbacks: 0,
    moves: 0,
    restarts: 0,
    forces: 0,
    corruptions: 0,
};

impl Budget {
    pub fn is_spent(&self) -> bool {
        *self == NO_EVENTS
    }
}

impl Scenario {
    /// Returns whether a node can have a reason to replace its data with a snapshot.
    pub(crate) fn can_replace_data(&self) -> bool {
        let Budget { rollbacks, forces, corruptions, .. } = self.budget;
        self.has_corrupt_messages || rollbacks + forces + corruptions > 0
    }
}
