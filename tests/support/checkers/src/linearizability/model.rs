//! Sequential specifications (models) for the linearizability checker.

use std::hash::Hash;

/// The sequential behaviour of a data object.
pub trait Model {
    type State: Clone + Eq + Hash;
    type Action;

    fn initial(&self) -> Self::State;

    /// Returns the state after `action`, or `None` if its observed result is impossible in `state`.
    fn step(&self, state: &Self::State, action: &Self::Action) -> Option<Self::State>;

    /// Returns whether `action` never changes the state. The search linearizes such an action at
    /// the first point where its result is valid, without trying alternatives.
    fn is_read_only(&self, action: &Self::Action) -> bool;
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Register;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterAction {
    Read(Option<i64>),
    Write(i64),
    /// Compare-and-swap: writes `to` if the value is `from`.
    Swap {
        from: i64,
        to: i64,
        /// Whether the swap succeeded; `None` if unknown.
        swapped: Option<bool>,
    },
    Insert {
        value: i64,
        /// Whether the insert succeeded; `None` if unknown.
        inserted: Option<bool>,
    },
    /// Replaces or clears the value and returns the previous one.
    Exchange {
        to: Option<i64>,
        /// The previous value; the outer `None` means unknown.
        found: Option<Option<i64>>,
    },
    Remove {
        /// Whether a value was removed; `None` if unknown.
        removed: Option<bool>,
    },
}

impl Model for Register {
    type State = Option<i64>;
    type Action = RegisterAction;

    fn initial(&self) -> Option<i64> {
        None
    }

    fn step(&self, state: &Option<i64>, action: &RegisterAction) -> Option<Option<i64>> {
        match action {
            RegisterAction::Read(found) => (found == state).then_some(*state),
            RegisterAction::Write(value) => Some(Some(*value)),
            RegisterAction::Swap { from, to, swapped } => {
                match (*state == Some(*from), swapped) {
                    (true, Some(true) | None) => Some(Some(*to)),
                    (false, Some(false)) => Some(*state),
                    // If a compare-and-swap has an unknown outcome and would fail in this state, it
                    // has no effect, so it need not be linearized here.
                    (true, Some(false)) | (false, Some(true) | None) => None,
                }
            }
            RegisterAction::Insert { value, inserted } => match (state, inserted) {
                (None, Some(true) | None) => Some(Some(*value)),
                (Some(_), Some(false)) => Some(*state),
                (Some(_), Some(true) | None) | (None, Some(false)) => None,
            },
            RegisterAction::Exchange { to, found } => match found {
                Some(found) => (found == state).then_some(*to),
                None => (state != to).then_some(*to),
            },
            RegisterAction::Remove { removed } => match (state, removed) {
                (Some(_), Some(true) | None) | (None, Some(false)) => Some(None),
                (None, Some(true) | None) | (Some(_), Some(false)) => None,
            },
        }
    }

    fn is_read_only(&self, action: &RegisterAction) -> bool {
        matches!(
            action,
            RegisterAction::Read(_)
                | RegisterAction::Swap { swapped: Some(false), .. }
                | RegisterAction::Insert { inserted: Some(false), .. }
                | RegisterAction::Exchange { to: None, found: Some(None) }
                | RegisterAction::Remove { removed: Some(false) }
        )
    }
}
