//! MongoDB's `OpTime`: a position in the replica set's history.

use quire_bson::{Bson, Document, Timestamp, doc};
use std::cmp::Ordering;

/// The timestamp of a log entry and the term in which it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpTime {
    pub ts: Timestamp,
    pub t: i64,
}

impl Default for OpTime {
    fn default() -> OpTime {
        OpTime::NULL
    }
}

impl OpTime {
    /// The null optime, which sorts before all others. Reported for members that have no entries or
    /// have never responded.
    pub const NULL: OpTime = OpTime { ts: Timestamp { time: 0, increment: 0 }, t: -1 };

    pub fn new(time: u32, increment: u32, term: i64) -> OpTime {
        OpTime { ts: Timestamp { time, increment }, t: term }
    }

    pub fn is_null(self) -> bool {
        self == OpTime::NULL
    }

    /// Returns the timestamp's seconds as milliseconds since the Unix epoch.
    pub fn millis(self) -> i64 {
        i64::from(self.ts.time).saturating_mul(1000)
    }

    pub fn to_document(self) -> Document {
        doc! { "ts": self.ts, "t": self.t }
    }
}

impl From<OpTime> for Bson {
    fn from(op_time: OpTime) -> Bson {
        Bson::Document(op_time.to_document())
    }
}

/// Orders by term first, then by timestamp.
impl Ord for OpTime {
    fn cmp(&self, other: &OpTime) -> Ordering {
        let key = |o: &OpTime| (o.t, o.ts.time, o.ts.increment);
        key(self).cmp(&key(other))
    }
}

impl PartialOrd for OpTime {
    fn partial_cmp(&self, other: &OpTime) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::OpTime;

    #[test]
    fn op_times_sort_by_term_first() {
        let ascending = [
            OpTime::NULL,
            OpTime::new(9, 9, 1),
            OpTime::new(5, 0, 2),
            OpTime::new(5, 1, 2),
            OpTime::new(6, 0, 2),
        ];
        assert!(ascending.windows(2).all(|pair| pair[0] < pair[1]));
    }
}
