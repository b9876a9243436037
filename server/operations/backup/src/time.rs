//! Points in a database's history, by wall-clock time and by cluster time.

use crate::{BackupError, BackupResult};
use quire_documents::Effects;
use quire_log::{Entry, EntryKind, Timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// At the Unix time `millis`, the last applied entry had the timestamp `cluster_time`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePoint {
    pub millis: i64,
    pub cluster_time: u64,
}

impl RestorePoint {
    /// Returns the point after the next log entry.
    pub(crate) fn after(self, entry: &Entry) -> BackupResult<RestorePoint> {
        let millis = match entry.kind {
            EntryKind::Effects => Effects::wall_millis_of(&entry.payload)
                .map_err(|why| BackupError::Local(format!("log entry {}: {why}", entry.index)))?,
            EntryKind::TermStart | EntryKind::Configuration => self.millis,
        };
        let cluster_time = self.cluster_time.max(entry.timestamp.0);
        Ok(RestorePoint { millis: self.millis.max(millis), cluster_time })
    }
}

impl fmt::Display for RestorePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster_time = RestoreTarget::ClusterTime(Timestamp(self.cluster_time));
        write!(f, "{} ({cluster_time})", format_millis(self.millis))
    }
}

/// A restore includes the log entries up to and including this time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget {
    Latest,
    /// Milliseconds since the Unix epoch, by the primary's clock.
    Millis(i64),
    ClusterTime(Timestamp),
}

impl RestoreTarget {
    pub(crate) fn is_before(self, point: RestorePoint) -> bool {
        match self {
            RestoreTarget::Latest => false,
            RestoreTarget::Millis(millis) => millis < point.millis,
            RestoreTarget::ClusterTime(time) => time.0 < point.cluster_time,
        }
    }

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

    /// Accepts RFC 3339, `seconds:increment`, and the ways in which shells print a `Timestamp`.
    fn from_str(text: &str) -> Result<RestoreTarget, String> {
        if let Ok(time) = text.parse::<jiff::Timestamp>() {
            return Ok(RestoreTarget::Millis(time.as_millisecond()));
        }
        let decorations = ["Timestamp", "t:", "i:", "(", ")", "{", "}"];
        let bare = decorations.iter().fold(text.to_owned(), |text, it| text.replace(it, ""));
        match bare.split_once([':', ',']).map(|(t, i)| (t.trim().parse(), i.trim().parse())) {
            Some((Ok(t), Ok(i))) => Ok(RestoreTarget::ClusterTime(Timestamp::new(t, i))),
            _ => Err(format!(
                "invalid time '{text:.64}': expected an RFC 3339 time such as \
                 2026-12-24T18:30:00Z, or a cluster time such as 1798137000:1"
            )),
        }
    }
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

/// Formats a Unix time as RFC 3339.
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
    fn targets_parse() {
        for text in ["17:2", "17,2", "Timestamp(17, 2)", "Timestamp({ t: 17, i: 2 })"] {
            assert_eq!(text.parse(), Ok(RestoreTarget::ClusterTime(Timestamp::new(17, 2))));
        }
        assert_eq!("1970-01-01T01:00:01.5+01:00".parse(), Ok(RestoreTarget::Millis(1500)));
        for text in ["", "17", "17.5", "yesterday", "2026-12-24T18:30:00", "1:2:3", "4294967296:1"]
        {
            assert!(text.parse::<RestoreTarget>().is_err(), "{text}");
        }
    }
}
