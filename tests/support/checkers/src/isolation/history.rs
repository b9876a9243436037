//! The history format of the snapshot isolation checker.
//!
//! An operation outside a transaction is recorded as its own transaction. Times are integers from
//! any clock that all clients share.

/// One transaction, as observed by its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedTransaction {
    /// The client's number, used only in reports.
    pub client: u32,
    pub recency: Recency,
    pub started: u64,
    /// When the client learned the outcome or gave up.
    pub ended: u64,
    pub outcome: CommitOutcome,
    /// The completed actions in order, including writes that were sent but not answered.
    pub actions: Vec<ListAction>,
}

/// How recent a transaction's snapshot must be. Committed write transactions always require
/// `Newest`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recency {
    /// The transaction must see every write that was acknowledged before it began.
    Newest,
    /// The transaction must see everything previously read or written in its causally consistent
    /// session.
    Session(u32),
    /// The transaction may see any past state.
    Any,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitOutcome {
    Committed,
    /// The transaction definitely did not take effect.
    Aborted,
    /// The transaction may have committed, or may commit later.
    Unknown,
}

/// An operation on the list with a given key. Appended values are unique within a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListAction {
    Append { key: i64, value: i64 },
    Read { key: i64, found: Vec<i64> },
}

impl ObservedTransaction {
    pub(super) fn appended(&self) -> impl Iterator<Item = (i64, i64)> {
        self.actions.iter().filter_map(|action| match action {
            ListAction::Append { key, value } => Some((*key, *value)),
            ListAction::Read { .. } => None,
        })
    }
}
