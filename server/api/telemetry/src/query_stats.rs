//! Query statistics (`$queryStats`), aggregated by query shape.
//!
//! A limited number of queries per second is recorded: all of them on a quiet server, and a cheap
//! sample on a busy one.

mod identifier_hasher;
mod key;
mod metrics;
mod record;
mod summary;

pub use identifier_hasher::IdentifierHasher;
pub use key::QueryKey;
pub use metrics::QueryRun;
pub use record::QueryRecord;
pub use summary::{QueryExample, QueryShapeSummary};

use metrics::{QueryExecution, QueryShapeMetrics};
use parking_lot::Mutex;
use quire_bson::{DateTime, DocBuf, doc};
use quire_query::interruption::yield_point;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Maximum number of entries; the least recently seen one is evicted.
const ENTRIES_MAX: usize = 1000;

/// The query statistics collected on this member since startup.
#[derive(Debug, Default)]
pub struct QueryStats {
    /// Rate limit state: the current second in the high 32 bits, and the number of queries recorded
    /// during it in the low 32 bits.
    window: AtomicU64,
    entries: Mutex<HashMap<String, QueryStatsEntry>>,
}

#[derive(Clone, Debug)]
struct QueryStatsEntry {
    key: Arc<QueryKey>,
    metrics: QueryShapeMetrics,
    /// The slowest execution whose command was retained.
    example: Option<QueryExample>,
}

impl QueryStats {
    /// Returns whether to record a query that starts now, given the rate limit.
    pub fn admits(&self, now_millis: i64, per_second: u32) -> bool {
        let second = u64::from(now_millis.div_euclid(1000) as u32);
        let counted = |window: u64| {
            let counted = if window >> 32 == second { window & u64::from(u32::MAX) } else { 0 };
            (counted < u64::from(per_second)).then_some((second << 32) | (counted + 1))
        };
        self.window.try_update(Ordering::Relaxed, Ordering::Relaxed, counted).is_ok()
    }

    fn note(&self, key: &Arc<QueryKey>, execution: &QueryExecution, command: Option<DocBuf>) {
        let mut entries = self.entries.lock();
        if entries.len() >= ENTRIES_MAX && !entries.contains_key(key.hash()) {
            let oldest = entries.iter().min_by_key(|(_, entry)| entry.metrics.seen());
            if let Some(oldest) = oldest.map(|(hash, _)| hash.clone()) {
                entries.remove(&oldest);
            }
        }
        let entry = entries.entry(key.hash().to_owned()).or_insert_with(|| QueryStatsEntry {
            key: key.clone(),
            metrics: QueryShapeMetrics::default(),
            example: None,
        });
        entry.metrics.add(execution);
        let micros = execution.micros();
        let example = command.map(|command| QueryExample { command: Arc::new(command), micros });
        entry.example = QueryExample::slower(entry.example.take(), example);
    }

    /// Returns the output of `$queryStats`, optionally with identifiers hashed.
    pub fn documents(&self, now_millis: i64, hasher: Option<&IdentifierHasher>) -> Vec<DocBuf> {
        // Format a copy, because every recorded query needs the lock.
        let entries: Vec<QueryStatsEntry> = self.entries.lock().values().cloned().collect();
        let describe = |entry: &QueryStatsEntry| {
            yield_point();
            DocBuf::from(&doc! {
                "key": entry.key.document(hasher),
                "keyHash": entry.key.hash(),
                "queryShapeHash": entry.key.shape().hash(),
                "metrics": entry.metrics.document(),
                "asOf": DateTime::from_millis(now_millis),
            })
        };
        entries.iter().map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{ENTRIES_MAX, QueryKey, QueryRecord, QueryRun, QueryStats};
    use quire_bson::{DocBuf, doc};
    use std::sync::Arc;

    fn run(stats: &Arc<QueryStats>, field: &str, at_millis: i64) {
        let command = DocBuf::from(&doc! {"find": "c", "filter": {field: 1}});
        let key = QueryKey::of(command.as_raw(), "db", None, "collection").unwrap();
        let record = QueryRecord::new(stats.clone(), key, None);
        record.add(QueryRun { at_millis, ..QueryRun::default() });
    }

    #[test]
    fn recording_is_rate_limited() {
        let stats = QueryStats::default();
        let admitted = |now| (0..5).filter(|_| stats.admits(now, 3)).count();
        assert_eq!([admitted(1000), admitted(1999), admitted(2000)], [3, 0, 3]);
        assert!(!stats.admits(9000, 0));
    }

    #[test]
    fn least_recently_seen_entry_is_evicted() {
        let stats = Arc::new(QueryStats::default());
        for n in 0..ENTRIES_MAX + 5 {
            run(&stats, &format!("f{n}"), i64::try_from(n).unwrap());
        }
        let entries = stats.documents(0, None);
        assert_eq!(entries.len(), ENTRIES_MAX);
        let has = |field: &str| {
            entries.iter().any(|entry| {
                let entry = entry.as_raw().to_document();
                let shape = entry.get_document("key").unwrap().get_document("queryShape").unwrap();
                shape.get_document("filter").unwrap().contains_key(field)
            })
        };
        assert!(!has("f4") && has("f5"));
    }
}
