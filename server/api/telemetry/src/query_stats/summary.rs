//! Query statistics merged across clients, for `quireQueryShapes`.

use super::{QueryKey, QueryRun, QueryStats};
use quire_bson::DocBuf;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One execution of a query shape. The command contains literal values.
#[derive(Clone, Debug)]
pub struct QueryExample {
    pub command: Arc<DocBuf>,
    pub micros: u64,
}

impl QueryExample {
    pub(super) fn slower(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        one.into_iter().chain(other).max_by_key(|example| example.micros)
    }
}

/// The recorded executions of one query shape by all clients.
#[derive(Debug)]
pub struct QueryShapeSummary {
    pub key: Arc<QueryKey>,
    pub count: u64,
    pub max_micros: u64,
    pub total: QueryRun,
    pub example: Option<QueryExample>,
}

impl QueryStats {
    /// Returns at most `limit` shapes, in descending order of total execution time.
    pub fn top_shapes(&self, limit: usize) -> Vec<QueryShapeSummary> {
        let entries = self.entries.lock();
        let mut merged = BTreeMap::new();
        for entry in entries.values() {
            let summary =
                merged.entry(entry.key.shape().hash()).or_insert_with(|| QueryShapeSummary {
                    key: entry.key.clone(),
                    count: 0,
                    max_micros: 0,
                    total: QueryRun::default(),
                    example: None,
                });
            entry.metrics.add_to(summary);
            summary.example = QueryExample::slower(summary.example.take(), entry.example.clone());
        }
        let mut shapes: Vec<QueryShapeSummary> = merged.into_values().collect();
        shapes.sort_by_key(|shape| Reverse(shape.total.micros));
        shapes.truncate(limit);
        shapes
    }
}
