//! What a command does with data, and what follows from it.

use super::classes::LatencyClass;
use quire_bson::RawDoc;
use quire_replset::read_preference::CommandPlace;

/// What a command does with data. Where it runs, whether it is a write, which concerns its client may
/// give and how its time is counted follow from this alone.
#[derive(Clone, Copy)]
pub enum DataUse {
    /// None: it runs on every member, whatever that is doing.
    None,
    /// Looks at what this very member has: its sizes, its files. On every member that has the data.
    Inspects,
    /// Tells what there is: collections, indexes, settings. On a secondary too, if the client allows it,
    /// as all that follows up to [`DataUse::Explains`].
    Lists,
    /// Reads documents.
    Reads(ReadLevels),
    /// Reads documents, and writes some if the function says so of a request. Such a request goes where
    /// reads go, and is handed on from there.
    ReadsOrWrites(ReadLevels, fn(RawDoc<'_>) -> bool),
    /// Tells how another command would read or write.
    Explains,
    /// Reads on from a cursor: on the member that has it, and as the command did that opened it,
    /// whatever read concern comes with it.
    ReadsOn,
    /// Writes documents: on the primary alone. A client may number it within its session, and send it
    /// again under the same number.
    Writes,
    /// Changes what is no document: collections, indexes, settings of all members. On the primary alone.
    Alters,
    /// As `Alters`, but the client can give no write concern.
    AltersWithoutConcern,
}

/// The levels of read concern at which a command reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadLevels {
    All,
    /// It cannot read the state of one moment.
    AllButSnapshot,
}

impl DataUse {
    /// Which members of a replica set it runs on.
    pub fn place(self) -> CommandPlace {
        match self {
            DataUse::None => CommandPlace::Anywhere,
            DataUse::Inspects | DataUse::ReadsOn => CommandPlace::DataBearing,
            DataUse::Lists | DataUse::Reads(_) | DataUse::ReadsOrWrites(..) | DataUse::Explains => {
                CommandPlace::SecondaryIfAllowed
            }
            DataUse::Writes | DataUse::Alters | DataUse::AltersWithoutConcern => {
                CommandPlace::Primary
            }
        }
    }

    /// Whether a request ends when a primary stops being one: what would be written, nobody would take.
    pub fn is_write(self, body: RawDoc<'_>) -> bool {
        match self {
            DataUse::ReadsOrWrites(_, writes) => writes(body),
            _ => self.place() == CommandPlace::Primary,
        }
    }

    pub fn takes_write_concern(self) -> bool {
        matches!(self, DataUse::Writes | DataUse::Alters | DataUse::ReadsOrWrites(..))
    }

    /// Whether it reads as its read concern says. An explanation does as the command would that it
    /// explains.
    pub fn takes_read_concern(self) -> bool {
        matches!(self, DataUse::Reads(_) | DataUse::ReadsOrWrites(..) | DataUse::Explains)
    }

    /// Whether it can read the state of one moment, by `readConcern: {level: "snapshot"}`.
    pub fn reads_at_snapshot(self) -> bool {
        use ReadLevels::All;
        matches!(self, DataUse::Reads(All) | DataUse::ReadsOrWrites(All, _))
    }

    /// Whether a client may number it, and send it again.
    pub fn is_retryable(self) -> bool {
        matches!(self, DataUse::Writes)
    }

    pub fn latency(self) -> LatencyClass {
        match self {
            DataUse::Reads(_) | DataUse::ReadsOrWrites(..) | DataUse::ReadsOn => {
                LatencyClass::Reads
            }
            DataUse::Writes => LatencyClass::Writes,
            _ => LatencyClass::Commands,
        }
    }
}
