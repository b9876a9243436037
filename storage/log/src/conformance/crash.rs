//! Log crash recovery tests: acknowledged changes survive, and each change is atomic.

use super::{LogFixture, entries, entry, hard_state, retained_entries};
use crate::{Entry, HardState, LogIndex, LogStore, Term, Timestamp};
use proptest::collection::vec;
use proptest::prelude::*;
use std::ops::RangeInclusive;
use std::sync::Arc;

pub(super) fn acknowledged_append_survives_crash(bed: &mut impl LogFixture) {
    let mut log = bed.open();
    for index in 1..=10 {
        log.append(&[entry(index, 1)], Some(hard_state(1, 1, index - 1))).unwrap();
        log = bed.crash(log, index);
        assert_eq!(retained_entries(&*log), entries(1..=index, 1));
        assert_eq!(log.hard_state(), hard_state(1, 1, index - 1));
    }
}

#[derive(Clone, Debug)]
enum Step {
    /// Appends to the log: (entry count, entries overwritten, whether to write the hard state).
    Append(u64, u64, bool),
    Compact(u64),
    RestartAfter(u64),
    Reopen,
    Crash(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..5_u64, 0..4_u64, any::<bool>())
            .prop_map(|(count, back, state)| Step::Append(count, back, state)),
        3 => (0..6_u64).prop_map(Step::Compact),
        1 => (0..20_u64).prop_map(Step::RestartAfter),
        1 => Just(Step::Reopen),
        3 => any::<u64>().prop_map(Step::Crash),
    ]
}

/// Reference model of a log's expected contents.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LogModel {
    pub(crate) compacted: (LogIndex, Term),
    pub(crate) entries: Vec<Entry>,
    pub(crate) hard_state: HardState,
}

impl LogModel {
    pub(crate) fn empty() -> LogModel {
        LogModel {
            compacted: (LogIndex::ZERO, Term(0)),
            entries: Vec::new(),
            hard_state: HardState::default(),
        }
    }

    pub(crate) fn of(log: &dyn LogStore) -> LogModel {
        let compacted = LogIndex(log.first_index().0 - 1);
        LogModel {
            compacted: (compacted, log.term(compacted).unwrap().unwrap()),
            entries: retained_entries(log),
            hard_state: log.hard_state(),
        }
    }

    pub(crate) fn last(&self) -> LogIndex {
        self.entries.last().map_or(self.compacted.0, |entry| entry.index)
    }

    pub(crate) fn append(&mut self, new: &[Entry], hard_state: Option<HardState>) {
        if let Some(first) = new.first() {
            self.entries.retain(|entry| entry.index < first.index);
            self.entries.extend_from_slice(new);
        }
        self.hard_state = hard_state.unwrap_or(self.hard_state);
    }

    pub(crate) fn compact(&mut self, through: LogIndex) {
        if let Some(entry) = self.entries.iter().find(|entry| entry.index == through) {
            self.compacted = (through, entry.term);
        }
        self.entries.retain(|entry| entry.index > through);
    }

    fn restart_after(&mut self, index: LogIndex, term: Term) {
        self.compacted = (index, term);
        self.entries.clear();
        self.hard_state.commit = index;
    }

    /// Returns the valid results of `first_since(time)`. There can be several, because entries
    /// without a timestamp may count as older or newer.
    fn valid_positions_of(&self, time: Timestamp) -> RangeInclusive<LogIndex> {
        let undated = |entry: &&Entry| entry.timestamp == Timestamp::ZERO;
        let older = |entry: &&Entry| !undated(entry) && entry.timestamp < time;
        let position =
            self.entries.iter().rposition(|entry| older(&entry)).map_or(0, |position| position + 1);
        let unclear = self.entries[position..].iter().take_while(undated).count();
        let first = LogIndex(self.compacted.0.0 + position as u64 + 1);
        first..=LogIndex(first.0 + unclear as u64)
    }

    pub(crate) fn new_entries(&self, count: u64, back: u64, term: u64) -> Vec<Entry> {
        let kept = LogIndex(self.last().0.saturating_sub(if count == 0 { 0 } else { back }));
        let kept = kept.max(self.compacted.0).max(self.hard_state.commit);
        entries(kept.0 + 1..=kept.0 + count, term)
    }
}

pub(super) fn random_operations_and_crashes_match_model(bed: &mut impl LogFixture) {
    let config = ProptestConfig { cases: 24, failure_persistence: None, ..Default::default() };
    let bed = std::cell::RefCell::new(bed);
    proptest!(config, |(steps in vec(step(), 1..40))| {
        run(&mut **bed.borrow_mut(), &steps);
    });
}

fn run(bed: &mut impl LogFixture, steps: &[Step]) {
    let mut log: Arc<dyn LogStore> = bed.open();
    // The states that the log may be in after a crash; the last is the current state. There can be
    // several because compactions need not be durable.
    let mut possible = vec![LogModel::empty()];
    for (step, term) in steps.iter().zip(1..) {
        let mut model = possible.last().unwrap().clone();
        match step {
            Step::Append(count, back, with_state) => {
                let new = model.new_entries(*count, *back, term);
                let commit = model.hard_state.commit.0.max(model.compacted.0.0);
                let state = with_state.then(|| hard_state(term, term % 3, commit));
                log.append(&new, state).unwrap();
                if !new.is_empty() || state.is_some() {
                    model.append(&new, state);
                    possible = vec![model];
                }
            }
            Step::Compact(back) => {
                let through = LogIndex(model.last().0.saturating_sub(*back));
                log.compact(through).unwrap();
                // The log may purge fewer entries than requested, to avoid having to read a segment
                // file.
                let purged = LogIndex(log.first_index().0 - 1);
                let before = model.compacted.0;
                assert!((before..=through.max(before)).contains(&purged));
                model.compact(purged);
                possible.push(model);
            }
            Step::RestartAfter(ahead) => {
                let index = LogIndex(model.compacted.0.0 + ahead).max(model.hard_state.commit);
                log.restart_after(index, Term(term)).unwrap();
                model.restart_after(index, Term(term));
                possible = vec![model];
            }
            Step::Reopen => {
                log = bed.reopen(log);
                possible = vec![model];
            }
            Step::Crash(seed) => {
                log = bed.crash(log, *seed);
                let found = LogModel::of(&*log);
                assert!(possible.contains(&found), "{found:?} is none of {possible:?}");
                possible = vec![found];
            }
        }
        let model = possible.last().unwrap();
        let near = model.compacted.0.0.saturating_sub(1)..=model.last().0 + 1;
        for time in near.map(|index| Timestamp::new(index as u32, index as u32 % 4)) {
            // Get the lower-bound estimate first, because the exact search loads the segments and
            // would make the estimate exact too.
            let about = log.first_since_lower_bound(time).unwrap();
            let exact = log.first_since(time).unwrap();
            let positions = model.valid_positions_of(time);
            assert!(positions.contains(&exact), "{exact} is not in {positions:?} after {step:?}");
            assert!(about <= exact && about > model.compacted.0, "{about} after {step:?}");
        }
        assert_eq!(&LogModel::of(&*log), model, "after {step:?}");
    }
}
