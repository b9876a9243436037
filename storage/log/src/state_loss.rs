//! Evidence that a log has forgotten entries or votes that its node has acknowledged.

use crate::LogIndex;

/// Why a log cannot be trusted to contain everything that its node has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateLoss {
    /// The log ends before the entry at this index, which was acknowledged.
    Entries { acknowledged: LogIndex },
    /// The log has all acknowledged entries, but not the latest term or vote.
    Vote,
    /// The files are a copy, which may be outdated.
    Copy,
    /// The acknowledgement file is unreadable, or the operator has deleted it after a restore.
    MissingRecord,
}

/// Why a log received its current node id. The numbers are stored on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IdentityOrigin {
    #[default]
    Other = 0,
    Copy = 1,
    LostEntries = 2,
}
