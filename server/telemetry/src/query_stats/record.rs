//! One query on its way into the accounts.

use super::figures::QueryExecution;
use super::{QueryKey, QueryRun, QueryStats};
use parking_lot::Mutex;
use std::sync::Arc;

/// What a query took so far. It is counted when nobody goes on with it any more: its cursor is at its end, or gone.
#[derive(Debug)]
pub struct QueryRecord {
    stats: Arc<QueryStats>,
    key: Arc<QueryKey>,
    /// `None` as long as it has come to nothing.
    taken: Mutex<Option<QueryExecution>>,
}

impl QueryRecord {
    pub fn new(stats: Arc<QueryStats>, key: QueryKey) -> QueryRecord {
        QueryRecord { stats, key: Arc::new(key), taken: Mutex::new(None) }
    }

    /// A request of it has succeeded.
    pub fn add(&self, run: QueryRun) {
        let mut taken = self.taken.lock();
        match taken.as_mut() {
            Some(taken) => taken.go_on(run),
            None => *taken = Some(QueryExecution::begin(run)),
        }
    }
}

impl Drop for QueryRecord {
    fn drop(&mut self) {
        if let Some(taken) = self.taken.get_mut() {
            self.stats.note(&self.key, taken);
        }
    }
}
