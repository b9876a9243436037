//! Per-query-shape work statistics: a moving average of keys and documents examined.

use crate::Watch;
use parking_lot::Mutex;
use quire_documents::Index;
use quire_errors::Result;
use std::borrow::Cow;

/// Approximate number of queries in the moving average.
const QUERIES_COUNTED: u64 = 16;

/// The recent work done by queries of one shape.
#[derive(Debug, Default)]
pub struct QueryWorkStats {
    done: Mutex<WorkTotals>,
}

#[derive(Debug, Default)]
struct WorkTotals {
    queries: u64,
    work: u64,
}

impl QueryWorkStats {
    /// Records the start of a query. Returns the average work of earlier queries.
    pub(crate) fn begin(&self) -> Option<u64> {
        let mut done = self.done.lock();
        let average = done.average();
        if done.queries >= 2 * QUERIES_COUNTED {
            done.queries /= 2;
            done.work /= 2;
        }
        done.queries += 1;
        average
    }

    /// Returns the average work per query, or `None` if nothing has been examined yet.
    pub(crate) fn average(&self) -> Option<u64> {
        self.done.lock().average()
    }

    fn examined(&self, keys: u64, docs: u64) {
        let mut done = self.done.lock();
        done.work = done.work.saturating_add(keys).saturating_add(docs);
    }
}

impl WorkTotals {
    fn average(&self) -> Option<u64> {
        (self.work > 0).then(|| self.work / self.queries.max(1))
    }
}

/// A [`Watch`] wrapper that also adds examined keys and documents to the query shape's statistics.
pub(crate) struct StatsWatch<'w> {
    pub(crate) watch: &'w dyn Watch,
    pub(crate) account: &'w QueryWorkStats,
}

impl Watch for StatsWatch<'_> {
    fn check(&self) -> Result<()> {
        self.watch.check()
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.account.examined(keys, docs);
        self.watch.examined(keys, docs);
    }

    fn uses(&self, index: &Index) {
        self.watch.uses(index);
    }

    fn planned(&self, summary: Cow<'static, str>) {
        self.watch.planned(summary);
    }

    fn wrote(&self) {
        self.watch.wrote();
    }
}

#[cfg(test)]
mod tests {
    use super::{QUERIES_COUNTED, QueryWorkStats};

    #[test]
    fn average_tracks_recent_queries() {
        let account = QueryWorkStats::default();
        let query = |work: u64| {
            let average = account.begin();
            account.examined(work, 0);
            average
        };
        assert_eq!(query(100), None);
        assert_eq!(query(100), Some(100));
        query(100_000);
        assert!(query(100) > Some(10_000));
        for _ in 0..20 * QUERIES_COUNTED {
            query(100);
        }
        assert!(query(100) < Some(200));
    }
}
