//! The header of one entry of a multi-entry transaction.

use crate::session::SessionKey;
use quire_log::Timestamp;

/// An entry's position within a multi-entry transaction, for log readers that see one entry at a
/// time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionPart {
    pub session: SessionKey,
    pub txn_number: i64,
    /// The timestamp of the commit entry.
    pub commit: Timestamp,
    /// The number of changes in the transaction's earlier log entries.
    pub effects_before: u64,
    /// The number of oplog operations in the transaction's earlier log entries.
    pub operations_before: u64,
    /// The timestamp of the last operation in the transaction's earlier log entries; zero in its
    /// first entry.
    pub time_before: Timestamp,
}
