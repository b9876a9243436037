//! Accumulates the metrics of one running query for `$queryStats`.

use super::metrics::QueryExecution;
use super::{QueryKey, QueryRun, QueryStats};
use parking_lot::Mutex;
use quire_bson::DocBuf;
use std::sync::Arc;

/// The metrics of a running query. They are added to the statistics on drop, when its cursor is
/// exhausted or closed.
#[derive(Debug)]
pub struct QueryRecord {
    stats: Arc<QueryStats>,
    key: Arc<QueryKey>,
    /// The command, if it may be retained as the example of its shape.
    command: Option<DocBuf>,
    /// The metrics summed so far; `None` until the query's first request has succeeded.
    execution: Mutex<Option<QueryExecution>>,
}

impl QueryRecord {
    pub fn new(stats: Arc<QueryStats>, key: QueryKey, command: Option<DocBuf>) -> QueryRecord {
        QueryRecord { stats, key: Arc::new(key), command, execution: Mutex::new(None) }
    }

    /// Adds the metrics of a successful request.
    pub fn add(&self, run: QueryRun) {
        let mut execution = self.execution.lock();
        match execution.as_mut() {
            Some(execution) => execution.add_run(run),
            None => *execution = Some(QueryExecution::begin(run)),
        }
    }
}

impl Drop for QueryRecord {
    fn drop(&mut self) {
        if let Some(execution) = self.execution.get_mut() {
            self.stats.note(&self.key, execution, self.command.take());
        }
    }
}
