//! Points in a database's history, expressed in wall-clock time and in cluster time.

use crate::{BackupError, BackupResult};
use quire_documents::Effects;
use quire_log::{Entry, EntryKind, Timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A point in the database's history, given both as wall-clock time and as cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePoint {
    /// The Unix time in milliseconds, by the primary's clock.
    pub millis: i64,
    /// The logical timestamp of the last log entry that had been applied at this point.
    pub cluster_time: u64,
}

impl RestorePoint {
    /// Advances this point's wall-clock time and cluster time to those of the next log entry.
    /// Neither time ever decreases, even if the entry comes from a primary whose clock is behind.
    pub(crate) fn after(self, entry: &Entry) -> BackupResult<RestorePoint> {
        let entry_millis = match entry.kind {
            EntryKind::Effects => Effects::wall_millis_of(&entry.payload).map_err(|error| {
                BackupError::Local(format!("log entry {}: {error}", entry.index))
            })?,
            // Raft's internal entries carry no wall-clock time.
            EntryKind::TermStart | EntryKind::Configuration => self.millis,
        };

        Ok(RestorePoint {
            millis: self.millis.max(entry_millis),
            cluster_time: self.cluster_time.max(entry.timestamp.0),
        })
    }
}

impl fmt::Display for RestorePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster_time = RestoreTarget::ClusterTime(Timestamp(self.cluster_time));
        write!(f, "{} ({cluster_time})", format_millis(self.millis))
    }
}

/// The time to restore to. The result contains all writes up to and including that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget {
    /// The most recent state that the backup can restore.
    Latest,
    /// A Unix time in milliseconds, by the primary's clock.
    Millis(i64),
    /// A logical timestamp, such as the `operationTime` in a command's reply.
    ClusterTime(Timestamp),
}

impl RestoreTarget {
    /// Returns whether this target is strictly earlier than `point`.
    pub(crate) fn is_before(self, point: RestorePoint) -> bool {
        match self {
            RestoreTarget::Latest => false,
            RestoreTarget::Millis(millis) => millis < point.millis,
            RestoreTarget::ClusterTime(time) => time.0 < point.cluster_time,
        }
    }

    /// Returns whether this target is strictly later than `point`. `Latest` is later than any
    /// point.
    pub fn is_after(self, point: RestorePoint) -> bool {
        match self {
            RestoreTarget::Latest => true,
            RestoreTarget::Millis(millis) => millis > point.millis,
            RestoreTarget::ClusterTime(time) => time.0 > point.cluster_time,
        }
    }
}

impl std::str::FromStr for RestoreTarget {
    type Err = String;

    /// Parses an RFC 3339 time, or a cluster time such as `1798137000:1`.
    fn from_str(text: &str) -> Result<RestoreTarget, String> {
        if let Ok(time) = text.parse::<jiff::Timestamp>() {
            return Ok(RestoreTarget::Millis(time.as_millisecond()));
        }

        match parse_cluster_time(text) {
            Some(time) => Ok(RestoreTarget::ClusterTime(time)),
            None => Err(format!(
                "invalid time '{text:.64}': expected an RFC 3339 time such as \
                 2026-12-24T18:30:00Z, or a cluster time such as 1798137000:1"
            )),
        }
    }
}

/// Parses a cluster time written as `17:2`, or as MongoDB's shells print it: `Timestamp(17, 2)` or
/// `Timestamp({ t: 17, i: 2 })`.
fn parse_cluster_time(text: &str) -> Option<Timestamp> {
    let mut numbers = text.to_owned();
    for decoration in ["Timestamp", "t:", "i:", "(", ")", "{", "}"] {
        numbers = numbers.replace(decoration, "");
    }

    let (seconds, increment) = numbers.split_once([':', ','])?;
    Some(Timestamp::new(seconds.trim().parse().ok()?, increment.trim().parse().ok()?))
}

impl fmt::Display for RestoreTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RestoreTarget::Latest => f.write_str("the latest time"),
            RestoreTarget::Millis(millis) => f.write_str(&format_millis(*millis)),
            RestoreTarget::ClusterTime(time) => {
                write!(f, "cluster time {}:{}", time.seconds(), time.increment())
            }
        }
    }
}

/// Formats a Unix time in milliseconds as RFC 3339, or as `Date(<millis>)` if it is out of range.
pub fn format_millis(millis: i64) -> String {
    match jiff::Timestamp::from_millisecond(millis) {
        Ok(time) => format!("{time:.3}"),
        Err(_) => format!("Date({millis})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_times_and_rfc_3339_times_parse() {
        for text in ["17:2", "17,2", "Timestamp(17, 2)", "Timestamp({ t: 17, i: 2 })"] {
            assert_eq!(text.parse(), Ok(RestoreTarget::ClusterTime(Timestamp::new(17, 2))));
        }
        assert_eq!("1970-01-01T01:00:01.5+01:00".parse(), Ok(RestoreTarget::Millis(1500)));
    }

    #[test]
    fn malformed_times_are_rejected() {
        let texts = ["", "17", "17.5", "yesterday", "2026-12-24T18:30:00", "1:2:3", "4294967296:1"];
        for text in texts {
            assert!(text.parse::<RestoreTarget>().is_err(), "{text}");
        }
    }
}
