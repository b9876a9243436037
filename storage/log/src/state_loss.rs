//! Evidence that a log has forgotten entries or votes that its node has acknowledged.

use crate::LogIndex;

/// Why a log cannot be trusted to contain everything that its node has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateLoss {
    /// The log ends before the entry at this index, which was acknowledged.
    Entries { acknowledged: LogIndex },
    /// The log has all acknowledged entries, but not the latest term or vote.
    Vote,
    /// The files may be outdated: they are a copy, or the acknowledgement file is missing.
    Copy,
}
