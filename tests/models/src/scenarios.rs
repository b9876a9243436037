//! The scenarios that are checked.

use crate::scenario::{Budget, NO_EVENTS, Scenario};

/// The scenarios of the merge gate.
pub const SMALL: &[Scenario] = &[
    LOSS_OF_THREE,
    LOSS_OF_FOUR,
    FORGOTTEN_ENTRY,
    FORGOTTEN_VOTE,
    FORGOTTEN_TERM,
    REJOIN,
    REJOIN_WITH_ELECTIONS,
    MEMBERSHIP,
    SHRINKING_SET,
    MOVED_SET,
    CORRUPT_MESSAGES,
    FORCE_IDLE,
    FORCE,
    FORCE_TWICE,
    FORCE_DURING_RESYNC,
    ROLLBACK,
    SHORT_ROLLBACK,
    RESYNC,
];

/// The scenarios that only `make models` explores.
pub const LARGE: &[Scenario] = &[LOSS_OF_FIVE, REJOIN_OF_FIVE, MEMBERSHIP_WITH_ELECTIONS];

const PLAIN: Scenario = Scenario {
    name: "",
    voters: 3,
    spares: 0,
    has_arbiter: false,
    has_operator: false,
    has_corrupt_messages: false,
    has_poison: false,
    tracks_commit: false,
    budget: NO_EVENTS,
};

/// Two data-bearing members and an arbiter lose two disks.
pub const LOSS_OF_THREE: Scenario = Scenario {
    name: "loss of three",
    voters: 3,
    has_arbiter: true,
    budget: Budget { elections: 2, writes: 1, reads: 1, losses: 2, ..NO_EVENTS },
    ..PLAIN
};

/// An even number of voters.
pub const LOSS_OF_FOUR: Scenario = Scenario {
    name: "loss of four",
    voters: 4,
    budget: Budget { elections: 2, writes: 1, reads: 1, losses: 1, ..NO_EVENTS },
    ..PLAIN
};

/// Five voters, two of which forget entries.
pub const FORGOTTEN_ENTRY: Scenario = Scenario {
    name: "forgotten entry",
    voters: 5,
    budget: Budget { elections: 1, writes: 2, losses: 2, ..NO_EVENTS },
    ..PLAIN
};

/// Five voters, one of which forgets a vote.
pub const FORGOTTEN_VOTE: Scenario = Scenario {
    name: "forgotten vote",
    voters: 5,
    budget: Budget { elections: 2, losses: 1, ..NO_EVENTS },
    ..PLAIN
};

/// Five voters, one of which forgets that the leader was deposed.
pub const FORGOTTEN_TERM: Scenario = Scenario {
    name: "forgotten term",
    voters: 5,
    has_arbiter: true,
    budget: Budget { elections: 1, reads: 1, losses: 1, ..NO_EVENTS },
    ..PLAIN
};

/// The leader replaces a retired id and promotes the new one.
pub const REJOIN: Scenario = Scenario {
    name: "rejoin",
    voters: 3,
    budget: Budget { elections: 1, writes: 1, reads: 1, losses: 1, changes: 3, ..NO_EVENTS },
    ..PLAIN
};

/// An operator adds, removes and exchanges voters.
pub const MEMBERSHIP: Scenario = Scenario {
    name: "membership",
    voters: 3,
    spares: 1,
    has_operator: true,
    budget: Budget { elections: 1, changes: 2, ..NO_EVENTS },
    ..PLAIN
};

/// An operator removes voters, and the remaining ones commit a write.
pub const SHRINKING_SET: Scenario = Scenario {
    name: "shrinking set",
    voters: 3,
    has_operator: true,
    budget: Budget { elections: 1, writes: 1, changes: 2, ..NO_EVENTS },
    ..PLAIN
};

/// All data directories are moved, while the remaining members continue.
pub const MOVED_SET: Scenario = Scenario {
    name: "moved set",
    voters: 3,
    budget: Budget { elections: 1, writes: 2, moves: 3, restarts: 1, ..NO_EVENTS },
    ..PLAIN
};

/// Any number of messages with implausible terms or false conflicts.
pub const CORRUPT_MESSAGES: Scenario = Scenario {
    name: "corrupt messages",
    voters: 3,
    has_corrupt_messages: true,
    budget: Budget { elections: 2, writes: 1, ..NO_EVENTS },
    ..PLAIN
};

/// A forced reconfiguration of five voters, while the old majority holds an election.
pub const FORCE_IDLE: Scenario = Scenario {
    name: "force idle",
    voters: 5,
    budget: Budget { elections: 1, forces: 1, ..NO_EVENTS },
    ..PLAIN
};

/// A forced reconfiguration that abandons a write, followed by a promotion.
pub const FORCE: Scenario = Scenario {
    name: "force",
    voters: 3,
    has_corrupt_messages: true,
    budget: Budget { elections: 1, writes: 1, forces: 1, changes: 1, ..NO_EVENTS },
    ..PLAIN
};

/// Two forced reconfigurations, which may not know of each other.
pub const FORCE_TWICE: Scenario = Scenario {
    name: "force twice",
    voters: 3,
    budget: Budget { writes: 1, forces: 2, changes: 1, ..NO_EVENTS },
    ..PLAIN
};

/// A forced reconfiguration during a snapshot transfer, after which all members vote again.
pub const FORCE_DURING_RESYNC: Scenario = Scenario {
    name: "force during resync",
    voters: 3,
    budget: Budget { writes: 2, forces: 1, changes: 2, corruptions: 1, ..NO_EVENTS },
    ..PLAIN
};

/// A member forgets entries undetectably.
pub const ROLLBACK: Scenario = Scenario {
    name: "rollback",
    voters: 3,
    budget: Budget { elections: 2, writes: 2, rollbacks: 1, ..NO_EVENTS },
    ..PLAIN
};

/// The same, with one election, and with each follower's commit index.
pub const SHORT_ROLLBACK: Scenario = Scenario {
    name: "short rollback",
    tracks_commit: true,
    voters: 3,
    budget: Budget { elections: 1, writes: 2, rollbacks: 1, ..NO_EVENTS },
    ..PLAIN
};

/// Corrupt data, and an entry that no member can apply.
pub const RESYNC: Scenario = Scenario {
    name: "resync",
    has_poison: true,
    tracks_commit: true,
    voters: 3,
    has_arbiter: true,
    budget: Budget { elections: 1, writes: 1, corruptions: 3, ..NO_EVENTS },
    ..PLAIN
};

/// Five voters with forgotten entries, votes and terms together.
pub const LOSS_OF_FIVE: Scenario = Scenario {
    name: "loss of five",
    voters: 5,
    budget: Budget { elections: 2, writes: 1, reads: 1, losses: 2, ..NO_EVENTS },
    ..PLAIN
};

/// A retired id is replaced in a set of five.
pub const REJOIN_OF_FIVE: Scenario = Scenario {
    name: "rejoin of five",
    voters: 5,
    budget: Budget { elections: 1, writes: 1, losses: 1, changes: 3, ..NO_EVENTS },
    ..PLAIN
};

/// A retired id is replaced across two elections.
pub const REJOIN_WITH_ELECTIONS: Scenario = Scenario {
    name: "rejoin with elections",
    voters: 3,
    budget: Budget { elections: 2, losses: 1, changes: 3, ..NO_EVENTS },
    ..PLAIN
};

/// Successive leaders propose competing membership changes.
pub const MEMBERSHIP_WITH_ELECTIONS: Scenario = Scenario {
    name: "membership with elections",
    voters: 3,
    spares: 1,
    has_operator: true,
    budget: Budget { elections: 2, changes: 2, ..NO_EVENTS },
    ..PLAIN
};
