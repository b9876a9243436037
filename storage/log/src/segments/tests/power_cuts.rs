//! Randomised test of repeated power failures, process crashes and I/O errors on one log.

use super::{LogModel, MemorySegments, entry, hard_state, open};
use crate::segments::memory::next;
use crate::{LogIndex, LogStore, SegmentLog};
use std::sync::Arc;

const RESTARTS: usize = 40;

struct Run {
    random: u64,
    files: Arc<MemorySegments>,
    /// The log states that crash recovery may validly find. The last one is the state that was
    /// acknowledged.
    possible: Vec<LogModel>,
    term: u64,
}

impl Run {
    fn below(&mut self, bound: u64) -> u64 {
        next(&mut self.random) % bound
    }

    fn acknowledged(&self) -> LogModel {
        self.possible.last().cloned().unwrap_or_else(LogModel::empty)
    }

    /// Performs a random append. Returns `false` if it failed, in which case it may or may not be
    /// on disk.
    fn append(&mut self, log: &SegmentLog) -> bool {
        let acknowledged = self.acknowledged();
        let back = self.below(3);
        let committed = acknowledged.hard_state.commit.max(acknowledged.compacted.0);
        let first = (acknowledged.last().0 + 1).saturating_sub(back).max(committed.0 + 1);
        let sizes = [10, 200, 700, 2_500, 6_000];
        let count = self.below(3);
        let mut entries = Vec::new();
        for index in first..first + count {
            let size = sizes[self.below(sizes.len() as u64) as usize];
            entries.push(entry(index, self.term, size));
        }
        let last = entries.last().map_or(acknowledged.last(), |entry| entry.index);
        let commit = self.below(last.0 + 1).max(committed.0);
        let state = hard_state(self.term, commit);
        let mut wanted = acknowledged.clone();
        wanted.append(&entries, Some(state));
        let done = log.append(&entries, Some(state)).is_ok();
        self.possible = if done { vec![wanted] } else { vec![wanted, acknowledged] };
        done
    }

    /// Reopens the log after a failed change. Returns `false` if that fails too, leaving the state
    /// uncertain.
    fn reopen(&mut self, log: &SegmentLog, keep_through: LogIndex) -> bool {
        let mut acknowledged = self.acknowledged();
        acknowledged.entries.retain(|entry| entry.index <= keep_through);
        acknowledged.hard_state.commit = acknowledged.hard_state.commit.min(acknowledged.last());
        if log.reopen(keep_through).is_err() {
            self.possible.push(acknowledged);
            return false;
        }
        self.possible = vec![acknowledged];
        true
    }

    /// Purges a random prefix. Returns `false` if the log is left unusable.
    fn compact(&mut self, log: &SegmentLog) -> bool {
        let mut model = self.acknowledged();
        let wanted = LogIndex(self.below(model.hard_state.commit.0 + 1));
        // The purge may stop early, at the last index whose term is known without I/O.
        let through = log.state.read().known_up_to(wanted).0;
        assert!(through <= wanted);
        if log.compact(wanted).is_ok() {
            model.compact(through);
            self.possible.push(model);
            return true;
        }
        let last = model.last();
        model.compact(through);
        self.possible.insert(0, model);
        self.reopen(log, last)
    }

    /// Recovers the log, checks that its state is a permitted one, and runs random operations until
    /// the next crash.
    fn run_once(&mut self, restart: usize) {
        let log = open(&self.files).unwrap();
        let found = LogModel::of(&log);
        let agrees = self.possible.contains(&found);
        let indexes = |model: &LogModel| (model.compacted.0, model.last(), model.hard_state);
        assert!(
            agrees,
            "life {restart}: {:?} is none of {:?}",
            indexes(&found),
            self.possible.iter().map(indexes).collect::<Vec<_>>()
        );
        self.possible = vec![found];
        self.term += 1;
        let calls = if self.below(2) == 0 { u64::MAX } else { self.below(25) };
        self.files.fail_after(calls);
        for _ in 0..self.below(20) {
            if self.below(6) == 0 {
                if self.compact(&log) {
                    continue;
                }
                break;
            }
            if !self.append(&log) {
                let acknowledged = self.acknowledged();
                let calls = if self.below(2) == 0 { u64::MAX } else { self.below(2) };
                self.files.fail_after(calls);
                if !self.reopen(&log, acknowledged.last()) {
                    break;
                }
            }
        }
        self.files.fail_after(u64::MAX);
        drop(log);
        if self.below(3) > 0 {
            let seed = next(&mut self.random);
            self.files = Arc::new(self.files.after_crash(seed));
        }
    }
}

#[test]
fn random_crashes_neither_lose_nor_resurrect_entries() {
    for seed in 0..40 {
        let files = Arc::new(MemorySegments::default());
        let mut run = Run { random: seed, files, possible: vec![LogModel::empty()], term: 0 };
        for restart in 0..RESTARTS {
            run.run_once(restart);
        }
    }
}
