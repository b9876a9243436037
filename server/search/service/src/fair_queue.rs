//! A work queue that serves databases in round-robin order, one item of each at a time.

use parking_lot::Mutex;
use quire_execution::wait::Signal;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

pub(crate) struct FairQueue<T> {
    state: Mutex<State<T>>,
    became_ready: Signal,
}

struct State<T> {
    /// Has an entry for each database with a waiting or running item.
    waiting: HashMap<Arc<str>, VecDeque<T>>,
    /// The databases with a waiting item and no running one.
    ready: VecDeque<Arc<str>>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> FairQueue<T> {
        let state = State { waiting: HashMap::new(), ready: VecDeque::new() };
        FairQueue { state: Mutex::new(state), became_ready: Signal::default() }
    }
}

impl<T> FairQueue<T> {
    pub fn push(&self, database: &Arc<str>, item: T) {
        let mut state = self.state.lock();
        if !state.waiting.contains_key(database) {
            state.ready.push_back(database.clone());
            self.became_ready.notify();
        }
        state.waiting.entry(database.clone()).or_default().push_back(item);
    }

    /// Takes the next item. Its database is skipped until the caller calls `finish`.
    pub fn start(&self) -> Option<T> {
        let mut state = self.state.lock();
        let database = state.ready.pop_front()?;
        state.waiting.get_mut(&database)?.pop_front()
    }

    pub fn finish(&self, database: &Arc<str>) {
        let mut state = self.state.lock();
        if state.waiting.get(database).is_none_or(VecDeque::is_empty) {
            state.waiting.remove(database);
        } else {
            state.ready.push_back(database.clone());
            self.became_ready.notify();
        }
    }

    /// Waits until `start` may return an item.
    pub async fn ready(&self) {
        let seen = self.became_ready.generation();
        if self.state.lock().ready.is_empty() {
            self.became_ready.changed_since(seen).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::FairQueue;

    #[test]
    fn database_runs_one_item_and_then_waits_for_the_others() {
        let queue = FairQueue::default();
        for (database, item) in [("a", 1), ("a", 2), ("b", 3)] {
            queue.push(&database.into(), item);
        }
        assert_eq!([queue.start(), queue.start(), queue.start()], [Some(1), Some(3), None]);

        queue.push(&"c".into(), 4);
        queue.push(&"b".into(), 5);
        queue.finish(&"a".into());
        assert_eq!([queue.start(), queue.start(), queue.start()], [Some(4), Some(2), None]);

        queue.finish(&"b".into());
        assert_eq!(queue.start(), Some(5));
    }
}
