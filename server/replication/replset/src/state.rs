//! Replica set member states, with MongoDB's numbers and names.

use std::fmt;

/// A member's state, as reported by `replSetGetStatus`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MemberState {
    /// The member has no replica set configuration yet.
    Startup,
    Primary,
    Secondary,
    /// The member has data but cannot serve reads.
    Recovering,
    /// The member is performing initial sync.
    Startup2,
    /// The member has never responded.
    Unknown,
    Arbiter,
    /// The member has not responded recently.
    Down,
    /// MongoDB's `ROLLBACK` state. Quire never enters it, because committed entries are not rolled
    /// back.
    Rollback,
    /// The member is no longer in the replica set configuration.
    Removed,
}

const STATES: &[(MemberState, i32, &str)] = &[
    (MemberState::Startup, 0, "STARTUP"),
    (MemberState::Primary, 1, "PRIMARY"),
    (MemberState::Secondary, 2, "SECONDARY"),
    (MemberState::Recovering, 3, "RECOVERING"),
    (MemberState::Startup2, 5, "STARTUP2"),
    (MemberState::Unknown, 6, "UNKNOWN"),
    (MemberState::Arbiter, 7, "ARBITER"),
    (MemberState::Down, 8, "DOWN"),
    (MemberState::Rollback, 9, "ROLLBACK"),
    (MemberState::Removed, 10, "REMOVED"),
];

impl MemberState {
    fn row(self) -> (i32, &'static str) {
        let row = STATES.iter().find(|(state, _, _)| *state == self);
        row.map_or((6, "UNKNOWN"), |(_, number, name)| (*number, name))
    }

    /// Returns the number reported as `state` and `myState`.
    pub fn number(self) -> i32 {
        self.row().0
    }

    /// Returns the name reported as `stateStr`.
    pub fn name(self) -> &'static str {
        self.row().1
    }

    pub fn from_number(number: i32) -> Option<MemberState> {
        STATES.iter().find(|(_, own, _)| *own == number).map(|(state, _, _)| *state)
    }

    /// Returns whether a member in this state can serve reads, subject to the read preference.
    pub fn is_readable(self) -> bool {
        matches!(self, MemberState::Primary | MemberState::Secondary)
    }
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::{MemberState, STATES};

    #[test]
    fn numbers_and_names_match_mongodb() {
        let actual: Vec<(i32, &str)> =
            STATES.iter().map(|(state, _, _)| (state.number(), state.name())).collect();
        let known = [
            (0, "STARTUP"),
            (1, "PRIMARY"),
            (2, "SECONDARY"),
            (3, "RECOVERING"),
            (5, "STARTUP2"),
            (6, "UNKNOWN"),
            (7, "ARBITER"),
            (8, "DOWN"),
            (9, "ROLLBACK"),
            (10, "REMOVED"),
        ];
        assert_eq!(actual, known);
    }

    #[test]
    fn state_numbers_round_trip() {
        for (state, number, _) in STATES {
            assert_eq!(MemberState::from_number(*number), Some(*state));
        }
        assert_eq!(MemberState::from_number(4), None);
    }

    #[test]
    fn only_primary_and_secondary_are_readable() {
        let readable: Vec<_> = STATES.iter().filter(|row| row.0.is_readable()).collect();
        assert_eq!(readable.len(), 2);
    }
}
