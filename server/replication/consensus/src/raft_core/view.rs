//! The `raft` crate's `Storage` implementation on top of the log store.
//!
//! Caches the newest entries, which the crate reads again to commit them and to send them to
//! slightly lagging followers. Older entries are read from the log.

use super::convert;
use crate::Membership;
use quire_allocator::disown;
use quire_log::{AppliedPosition, Entry, HardState, LogError, LogIndex, LogStore, Timestamp};
use raft::eraftpb::{self, ConfState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// Size limit of the cache of recent entries.
const RECENT_BYTES_MAX: usize = 16 << 20;

/// Each cached entry can pin a slab of up to 28 KiB, for which no database is charged.
const RECENT_ENTRIES_MAX: usize = 1024;

const READ_BYTES_MAX: usize = 4 << 20;

pub(super) struct LogView {
    log: Arc<dyn LogStore>,
    hard_state: eraftpb::HardState,
    membership: ConfState,
    applied: AppliedPosition,
    recent: VecDeque<Entry>,
    recent_bytes: usize,
    /// Committed entries that were searched, and contain no membership change.
    searched: RefCell<Range<u64>>,
}

impl LogView {
    pub(super) fn new(
        log: Arc<dyn LogStore>,
        hard_state: HardState,
        membership: &Membership,
        applied: AppliedPosition,
    ) -> LogView {
        LogView {
            log,
            hard_state: eraftpb::HardState {
                term: hard_state.term.0,
                vote: hard_state.vote,
                commit: hard_state.commit.0,
                ..Default::default()
            },
            membership: conf_state(membership),
            applied,
            recent: VecDeque::new(),
            recent_bytes: 0,
            searched: RefCell::default(),
        }
    }

    pub(super) fn set_membership(&mut self, membership: &Membership) {
        self.membership = conf_state(membership);
    }

    pub(super) fn applied(&self) -> AppliedPosition {
        self.applied
    }

    pub(super) fn set_applied(&mut self, applied: AppliedPosition) {
        self.applied = applied;
    }

    /// Caches entries that were just appended to the log.
    pub(super) fn cache_appended(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first().map(|entry| entry.index) else { return };
        while self.recent.back().is_some_and(|newest| newest.index >= first) {
            let replaced = self.recent.pop_back();
            self.recent_bytes -= replaced.map_or(0, |entry| entry.payload.len());
        }
        if self.recent.back().is_some_and(|newest| newest.index.next() != first) {
            self.recent.clear();
            self.recent_bytes = 0;
        }
        for entry in entries {
            // The writer cannot free a cached entry, so it must not be evicted for it.
            disown(&entry.payload);
            self.recent_bytes += entry.payload.len();
            self.recent.push_back(entry);
        }
        while self.is_cache_overfull() && self.recent.len() > 1 {
            let oldest = self.recent.pop_front();
            self.recent_bytes -= oldest.map_or(0, |entry| entry.payload.len());
        }
    }

    fn is_cache_overfull(&self) -> bool {
        self.recent_bytes > RECENT_BYTES_MAX || self.recent.len() > RECENT_ENTRIES_MAX
    }

    /// Returns the timestamp of entry `index`, or zero if the entry has been purged from the log.
    /// The last applied entry's timestamp is known even after a purge.
    pub(super) fn time_of(&self, index: u64) -> Result<Timestamp, LogError> {
        if let Some(entry) = self.recent(index) {
            return Ok(entry.timestamp);
        }
        if self.applied.index.0 == index {
            return Ok(self.applied.timestamp);
        }
        if index < self.log.first_index().0 {
            return Ok(Timestamp::ZERO);
        }
        let entry = self.log.read(index..=index, 1)?.pop();
        let missing = || LogError::Corruption(format!("entry {index} is missing"));
        entry.map(|entry| entry.timestamp).ok_or_else(missing)
    }

    fn recent(&self, index: u64) -> Option<&Entry> {
        let first = self.recent.front()?.index.0;
        self.recent.get(usize::try_from(index.checked_sub(first)?).ok()?)
    }

    /// Converts the error of a read at `index`. A corrupt entry that is already applied counts as
    /// purged, so that a follower that needs it receives a snapshot.
    fn read_error(&self, index: u64, error: LogError) -> raft::Error {
        raft::Error::Store(match error {
            LogError::Compacted(_) => StorageError::Compacted,
            LogError::Corruption(_) if index < self.applied.index.0 => StorageError::Compacted,
            other => StorageError::Other(Box::new(other)),
        })
    }

    /// Returns the first membership change in `low..high`, which must be committed.
    ///
    /// Each campaign starts with this search, and a member answers no vote request meanwhile. If the search
    /// were repeated, members with a long backlog would split their votes in every election.
    pub(super) fn find_membership_change(
        &self,
        low: u64,
        high: u64,
    ) -> raft::Result<Option<eraftpb::Entry>> {
        let mut searched = self.searched.borrow_mut();
        let mut next = if searched.contains(&low) { searched.end } else { low };
        while next < high {
            let entries = self.read(next, high, READ_BYTES_MAX)?;
            let last = entries.last().ok_or(StorageError::Unavailable)?;
            next = last.index + 1;

            if let Some(change) = entries.into_iter().find(convert::is_membership_change) {
                return Ok(Some(change));
            }
            *searched = low..next;
        }
        Ok(None)
    }

    fn read(&self, low: u64, high: u64, bytes_max: usize) -> raft::Result<Vec<eraftpb::Entry>> {
        if self.recent(low).is_none() {
            let bytes_max = bytes_max.min(READ_BYTES_MAX);
            let entries = self
                .log
                .read(low..=high.saturating_sub(1), bytes_max)
                .map_err(|error| self.read_error(low, error))?;
            return Ok(entries.into_iter().map(convert::entry_to_raft).collect());
        }
        let mut bytes = 0_usize;
        let fits = |entry: &&Entry| {
            bytes = bytes.saturating_add(entry.payload.len());
            bytes <= bytes_max || entry.index.0 == low
        };
        let entries = (low..high).map_while(|index| self.recent(index)).take_while(fits);
        Ok(entries.cloned().map(convert::entry_to_raft).collect())
    }
}

fn conf_state(membership: &Membership) -> ConfState {
    let mut state = ConfState::default();
    let list = |ids: &mut dyn Iterator<Item = u64>| ids.collect::<Vec<u64>>();
    let (voters, outgoing) = (&membership.voters, &membership.outgoing);
    let learners = &membership.learners;
    state.voters = list(&mut voters.iter().copied());
    state.voters_outgoing = list(&mut outgoing.iter().copied());
    // A demoted voter becomes a learner only when joint consensus ends.
    state.learners = list(&mut learners.difference(outgoing).copied());
    state.learners_next = list(&mut learners.intersection(outgoing).copied());
    state
}

impl Storage for LogView {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.membership.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        if low < self.log.first_index().0 {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        // The `raft` crate omits the limit only when it looks for unapplied membership changes,
        // which forbid an election. The range may exceed the memory, but all of it must be searched.
        let Some(bytes_max) = max_size.into() else {
            return Ok(Vec::from_iter(self.find_membership_change(low, high)?));
        };

        let entries = match self.read(low, high, usize::try_from(bytes_max).unwrap_or(usize::MAX)) {
            Ok(entries) => entries,
            // These entries were being read only to send them to a peer, so report the read failure
            // as temporary.
            Err(raft::Error::Store(StorageError::Other(_))) if context.can_async() => {
                return Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable));
            }
            Err(error) => return Err(error),
        };
        if entries.is_empty() && low < high {
            return Err(raft::Error::Store(StorageError::Unavailable));
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if let Some(entry) = self.recent(index) {
            return Ok(entry.term.0);
        }
        match self.log.term(LogIndex(index)) {
            Ok(Some(term)) => Ok(term.0),
            Ok(None) => Err(raft::Error::Store(StorageError::Unavailable)),
            Err(error) => Err(self.read_error(index, error)),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.log.first_index().0)
    }

    /// Returns the last log index. The `raft` crate calls this many times per entry, so the cache
    /// of recent entries answers it when possible.
    fn last_index(&self) -> raft::Result<u64> {
        let newest = self.recent.back().map(|entry| entry.index);
        Ok(newest.unwrap_or_else(|| self.log.last_index()).0)
    }

    /// Returns only the snapshot metadata. The data is transferred outside the Raft core.
    fn snapshot(&self, request_index: u64, _: u64) -> raft::Result<Snapshot> {
        if self.applied.index.0 < request_index || self.applied.index.0 == 0 {
            return Err(raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        metadata.index = self.applied.index.0;
        metadata.term = self.applied.term.0;
        metadata.set_conf_state(self.membership.clone());
        Ok(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_log::{EntryKind, MemorySegments, SegmentLog, Term};

    const LAST: u64 = 8;

    fn view_with_changes_at(changes: &[u64]) -> LogView {
        let entry = |index| Entry {
            index: LogIndex(index),
            term: Term(1),
            timestamp: Timestamp(index),
            kind: if changes.contains(&index) {
                EntryKind::Configuration
            } else {
                EntryKind::Effects
            },
            payload: vec![0].into(),
        };
        let log = SegmentLog::open(Arc::new(MemorySegments::default()), 1 << 20).unwrap();
        log.append(&Vec::from_iter((1..=LAST).map(entry)), None).unwrap();

        let membership = Membership::default();
        LogView::new(Arc::new(log), HardState::default(), &membership, AppliedPosition::default())
    }

    #[test]
    fn earlier_searches_hide_no_membership_change() {
        let changes = [3, 7];
        let view = view_with_changes_at(&changes);
        let ranges = || (1..=LAST).flat_map(|low| (low..=LAST + 1).map(move |high| low..high));

        for earlier in ranges() {
            for range in ranges() {
                view.find_membership_change(earlier.start, earlier.end).unwrap();
                let found = view.find_membership_change(range.start, range.end).unwrap();
                let expected = changes.into_iter().find(|change| range.contains(change));
                assert_eq!(found.map(|entry| entry.index), expected, "{range:?} after {earlier:?}");
            }
        }
    }

    #[test]
    fn searched_entries_are_not_read_again() {
        let view = view_with_changes_at(&[]);
        assert_eq!(view.find_membership_change(1, LAST + 1), Ok(None));

        // Reading a purged entry would fail.
        view.log.restart_after(LogIndex(LAST), Term(1)).unwrap();
        assert_eq!(view.find_membership_change(2, LAST + 1), Ok(None));
    }
}
