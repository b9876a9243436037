//! Classifies commands by how they access data.

use super::classes::LatencyClass;
use quire_bson::RawDoc;
use quire_replset::read_preference::MemberRequirement;

/// How a command accesses data. Determines which members run it, whether it is a write, which read
/// and write concerns it accepts, and its latency class.
#[derive(Clone, Copy)]
pub enum DataUse {
    /// The command accesses no data, and runs on any member in any state.
    None,
    /// The command reports on this member's own storage, such as sizes and files. It runs on any
    /// data-bearing member.
    Inspects,
    /// Lists collections, indexes or settings. Like reads, runs on a secondary if the read
    /// preference allows it.
    Lists,
    /// The command only reads documents.
    Reads(ReadLevels),
    /// Reads documents. If the function returns true for a request, that request also writes and is
    /// forwarded to the primary.
    ReadsOrWrites(ReadLevels, fn(RawDoc<'_>) -> bool),
    /// Explains how another command would read or write.
    Explains,
    /// Continues a cursor on the member that owns it, with the read concern of the originating
    /// command.
    ContinuesCursor,
    /// Writes documents, on the primary only. Supports retryable writes.
    Writes,
    /// Changes collections, indexes or cluster-wide settings, on the primary only.
    Alters,
    /// The command changes the catalog or settings on the primary, but accepts no write concern.
    AltersWithoutConcern,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadLevels {
    All,
    /// All read concern levels except `snapshot`.
    AllButSnapshot,
}

impl DataUse {
    /// Returns which replica set members may run the command.
    pub fn placement(self) -> MemberRequirement {
        match self {
            DataUse::None => MemberRequirement::Anywhere,
            DataUse::Inspects | DataUse::ContinuesCursor => MemberRequirement::DataBearing,
            DataUse::Lists | DataUse::Reads(_) | DataUse::ReadsOrWrites(..) | DataUse::Explains => {
                MemberRequirement::SecondaryIfAllowed
            }
            DataUse::Writes | DataUse::Alters | DataUse::AltersWithoutConcern => {
                MemberRequirement::Primary
            }
        }
    }

    /// Returns whether the request writes, and so must be interrupted when the primary steps down.
    pub fn is_write(self, body: RawDoc<'_>) -> bool {
        match self {
            DataUse::ReadsOrWrites(_, writes) => writes(body),
            _ => self.placement() == MemberRequirement::Primary,
        }
    }

    /// Returns whether any request of the command can write.
    pub(super) const fn may_write(self) -> bool {
        matches!(
            self,
            DataUse::ReadsOrWrites(..)
                | DataUse::Writes
                | DataUse::Alters
                | DataUse::AltersWithoutConcern
        )
    }

    pub fn takes_write_concern(self) -> bool {
        matches!(self, DataUse::Writes | DataUse::Alters | DataUse::ReadsOrWrites(..))
    }

    /// Returns whether the command accepts a read concern. For `explain`, the explained command
    /// decides.
    pub fn takes_read_concern(self) -> bool {
        matches!(self, DataUse::Reads(_) | DataUse::ReadsOrWrites(..) | DataUse::Explains)
    }

    pub fn reads_at_snapshot(self) -> bool {
        use ReadLevels::All;
        matches!(self, DataUse::Reads(All) | DataUse::ReadsOrWrites(All, _))
    }

    pub fn is_retryable(self) -> bool {
        matches!(self, DataUse::Writes)
    }

    pub fn latency(self) -> LatencyClass {
        match self {
            DataUse::Reads(_) | DataUse::ReadsOrWrites(..) | DataUse::ContinuesCursor => {
                LatencyClass::Reads
            }
            DataUse::Writes => LatencyClass::Writes,
            _ => LatencyClass::Commands,
        }
    }
}
