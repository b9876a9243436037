//! An in-memory overlay of pending writes: those proposed to the Raft log but not yet applied.
//!
//! Writers read through this overlay. It holds the versions of each pending row, and which row owns
//! each affected unique index value. Versions are kept in order, because the oldest are removed
//! when applied and the newest when the log rejects them.

use super::CurrentRow;
use super::key_names::{KeyName, KeyNameRef, RowName, ValueName};
use super::recent_writes::RecentWrites;
use super::unique::PreparedChange;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use quire_bson::DocBuf;
use quire_documents::{CollectionId, IndexId};
use quire_log::Timestamp;
use std::collections::VecDeque;
use std::hash::Hash;
use std::sync::Arc;

/// A pending row's insertion timestamp and document, or `None` for a pending delete.
pub(super) type PendingRow = Option<(Timestamp, Arc<DocBuf>)>;

/// Key of the row that owns a unique index value, or `None` if the value was released.
type Holder = Option<Arc<[u8]>>;

/// A validated row change, to be recorded as pending until its log entry is applied.
#[derive(Clone, Debug)]
pub(super) struct AcceptedChange {
    pub(super) collection: CollectionId,
    pub(super) row_key: Arc<[u8]>,
    /// True if the change inserts a row under a new record id, which no writer can have read.
    pub(super) is_new_record: bool,
    pub(super) revision: Timestamp,
    pub(super) row: PendingRow,
    pub(super) released: Vec<(IndexId, Vec<u8>)>,
    pub(super) held: Vec<(IndexId, Vec<u8>)>,
    /// Change in the collection's (document count, bytes).
    pub(super) growth: (i64, i64),
}

/// The row and unique keys that one pending write touched. Used to remove them from the overlay
/// once the write is applied or rejected.
#[derive(Debug)]
struct Trace {
    revision: Timestamp,
    row: RowName,
    is_new_record: bool,
    released: Vec<ValueName>,
    held: Vec<ValueName>,
    growth: (i64, i64),
}

/// Net change in a collection's size from its pending writes.
#[derive(Debug, Default)]
struct Growth {
    documents: i64,
    bytes: i64,
    /// Number of pending changes. Needed because the size changes can sum to zero.
    changes: u64,
}

#[derive(Debug)]
pub(super) struct Pending {
    rows: HashMap<RowName, Versions<PendingRow>>,
    values: HashMap<ValueName, Versions<Holder>>,
    growth: HashMap<CollectionId, Growth>,
    order: VecDeque<Trace>,
    recent: RecentWrites,
}

/// The pending versions of one row or unique value. There is rarely more than one.
#[derive(Debug)]
struct Versions<T> {
    /// The earlier pending versions, oldest first.
    older: VecDeque<(Timestamp, T)>,
    newest: (Timestamp, T),
}

/// The outcome of a pending write.
#[derive(Clone, Copy)]
enum End {
    Applied,
    Rejected,
}

impl<T> Versions<T> {
    fn add(&mut self, version: Timestamp, state: T) {
        self.older.push_back(std::mem::replace(&mut self.newest, (version, state)));
    }

    /// Removes the version written at `revision`, along with all older versions (if applied) or all
    /// newer ones (if rejected). Returns whether any version remains.
    fn outlives(&mut self, revision: Timestamp, end: End) -> bool {
        match end {
            End::Applied => {
                while self.older.front().is_some_and(|(version, _)| *version <= revision) {
                    self.older.pop_front();
                }
                self.newest.0 > revision
            }
            End::Rejected => {
                while self.newest.0 >= revision {
                    let Some(before) = self.older.pop_back() else { return false };
                    self.newest = before;
                }
                true
            }
        }
    }
}

impl Growth {
    fn add(&mut self, (documents, bytes): (i64, i64)) {
        self.documents = self.documents.saturating_add(documents);
        self.bytes = self.bytes.saturating_add(bytes);
        self.changes = self.changes.saturating_add(1);
    }

    fn subtract(&mut self, (documents, bytes): (i64, i64)) {
        self.documents = self.documents.saturating_sub(documents);
        self.bytes = self.bytes.saturating_sub(bytes);
        self.changes = self.changes.saturating_sub(1);
    }
}

impl Pending {
    pub(super) fn over(since: Timestamp) -> Pending {
        Pending {
            rows: HashMap::new(),
            values: HashMap::new(),
            growth: HashMap::new(),
            order: VecDeque::new(),
            recent: RecentWrites::since(since),
        }
    }

    pub(super) fn key_count(&self) -> usize {
        self.rows.len() + self.values.len()
    }

    /// Records that untracked writes, such as another leader's, may have changed any row up to
    /// `applied`.
    pub(super) fn note_external_writes(&mut self, applied: Timestamp) {
        self.recent.restart_at(applied);
    }

    /// Returns true if no write after `read_at` can have changed the row. Otherwise the caller must
    /// look it up.
    pub(super) fn is_untouched_since(
        &self,
        read_at: Timestamp,
        collection: CollectionId,
        row_key: &[u8],
    ) -> bool {
        let versions = self.rows.get(&KeyNameRef(collection, row_key));
        versions.is_none_or(|versions| versions.newest.0 <= read_at)
            && self.recent.unchanged_since(collection, row_key, read_at)
    }

    /// Returns true if an applied write may have acquired the unique value after `read_at`. For
    /// pending writes, see [`Pending::holder`].
    pub(super) fn may_be_stored_since(
        &self,
        read_at: Timestamp,
        collection: CollectionId,
        value: &[u8],
    ) -> bool {
        !self.recent.unchanged_since(collection, value, read_at)
    }

    /// The newest pending version of a row: `Some(None)` when it is being deleted.
    pub(super) fn row(
        &self,
        collection: CollectionId,
        row_key: &[u8],
    ) -> Option<Option<CurrentRow>> {
        self.last_write(collection, row_key).map(|(_, row)| row)
    }

    /// Returns the timestamp of a row's newest pending write, and the resulting row.
    pub(super) fn last_write(
        &self,
        collection: CollectionId,
        row_key: &[u8],
    ) -> Option<(Timestamp, Option<CurrentRow>)> {
        if self.rows.is_empty() {
            return None;
        }
        let (revision, row) = &self.rows.get(&KeyNameRef(collection, row_key))?.newest;
        let row = row.clone();
        Some((*revision, row.map(|(arrival, doc)| CurrentRow::found(*revision, arrival, doc))))
    }

    /// Returns the key of the pending row that owns a unique index value.
    pub(super) fn holder(&self, index: IndexId, value: &[u8]) -> Option<&[u8]> {
        self.last_holder(index, value)?.1
    }

    /// Returns the timestamp of the newest pending write that acquires or releases a unique value,
    /// and the row that then owns the value.
    pub(super) fn last_holder(
        &self,
        index: IndexId,
        value: &[u8],
    ) -> Option<(Timestamp, Option<&[u8]>)> {
        if self.values.is_empty() {
            return None;
        }
        let (revision, holder) = &self.values.get(&KeyNameRef(index, value))?.newest;
        Some((*revision, holder.as_deref()))
    }

    /// Returns the timestamps of the newest pending writes to a change's row and to the unique
    /// index values that it acquires.
    pub(super) fn writes_before(
        &self,
        collection: CollectionId,
        change: &PreparedChange,
    ) -> impl Iterator<Item = Timestamp> {
        let row = change.row_key.as_deref();
        let row = row.and_then(|row_key| self.rows.get(&KeyNameRef(collection, row_key)));
        let values = change.new_values().filter_map(|(index, value)| {
            Some(self.values.get(&KeyNameRef(*index, value.as_slice()))?.newest.0)
        });
        row.map(|versions| versions.newest.0).into_iter().chain(values)
    }

    /// Returns the change in a collection's (document count, bytes) from pending writes.
    pub(super) fn growth(&self, collection: CollectionId) -> (i64, i64) {
        self.growth.get(&collection).map_or((0, 0), |grown| (grown.documents, grown.bytes))
    }

    /// Returns the rows inserted by pending writes, in insertion order and in their newest
    /// versions. Skips rows that a later pending write deletes.
    pub(super) fn inserted(
        &self,
        collection: CollectionId,
    ) -> impl Iterator<Item = (&[u8], CurrentRow)> {
        let inserts = self.order.iter().filter(move |t| t.row.0 == collection && t.growth.0 > 0);
        inserts.filter_map(move |trace| {
            let row = self.row(collection, &trace.row.1)??;
            Some((&*trace.row.1, row))
        })
    }

    /// Returns the key of the collection's most recently written pending row.
    pub(super) fn newest_row(&self, collection: CollectionId) -> Option<&[u8]> {
        let newest = self.order.iter().rfind(|trace| trace.row.0 == collection)?;
        Some(&newest.row.1)
    }

    pub(super) fn add(&mut self, written: AcceptedChange) {
        let AcceptedChange { collection, row_key, is_new_record, revision, growth, .. } = written;
        let released = self.add_values(written.released, revision, None);
        let held = self.add_values(written.held, revision, Some(&row_key));
        self.growth.entry(collection).or_default().add(growth);

        let row = (collection, row_key);
        add_version(&mut self.rows, row.clone(), revision, written.row);
        self.order.push_back(Trace { revision, row, is_new_record, released, held, growth });
    }

    fn add_values(
        &mut self,
        values: Vec<(IndexId, Vec<u8>)>,
        revision: Timestamp,
        holder: Option<&Arc<[u8]>>,
    ) -> Vec<ValueName> {
        let mut names = Vec::with_capacity(values.len());
        for (index, value) in values {
            let name: ValueName = (index, value.into());
            add_version(&mut self.values, name.clone(), revision, holder.cloned());
            names.push(name);
        }
        names
    }

    /// Removes the pending writes that have been applied.
    pub(super) fn discard_through(&mut self, applied: Timestamp) {
        while self.order.front().is_some_and(|oldest| oldest.revision <= applied) {
            if let Some(trace) = self.order.pop_front() {
                self.record_applied(&trace);
                self.discard(trace, End::Applied);
            }
        }
    }

    fn record_applied(&mut self, trace: &Trace) {
        let (collection, row_key) = &trace.row;
        if !trace.is_new_record {
            self.recent.record(*collection, row_key, trace.revision);
        }
        for (_, value) in &trace.held {
            self.recent.record(*collection, value, trace.revision);
        }
    }

    /// Rolls back the pending writes after timestamp `proposed`, because the log rejected them.
    pub(super) fn discard_above(&mut self, proposed: Timestamp) {
        while self.order.back().is_some_and(|newest| newest.revision > proposed) {
            if let Some(trace) = self.order.pop_back() {
                self.discard(trace, End::Rejected);
            }
        }
    }

    fn discard(&mut self, trace: Trace, end: End) {
        let Trace { revision, row, released, held, growth, .. } = trace;
        if let Some(grown) = self.growth.get_mut(&row.0) {
            grown.subtract(growth);
            if grown.changes == 0 {
                self.growth.remove(&row.0);
            }
        }
        for value in released.into_iter().chain(held) {
            discard_version(&mut self.values, value, revision, end);
        }
        discard_version(&mut self.rows, row, revision, end);
    }
}

fn add_version<Id: Eq + Hash, T>(
    map: &mut HashMap<KeyName<Id>, Versions<T>>,
    name: KeyName<Id>,
    version: Timestamp,
    state: T,
) {
    match map.entry(name) {
        Entry::Occupied(mut known) => known.get_mut().add(version, state),
        Entry::Vacant(unknown) => {
            unknown.insert(Versions { older: VecDeque::new(), newest: (version, state) });
        }
    }
}

fn discard_version<Id: Eq + Hash, T>(
    map: &mut HashMap<KeyName<Id>, Versions<T>>,
    name: KeyName<Id>,
    revision: Timestamp,
    end: End,
) {
    if let Entry::Occupied(mut known) = map.entry(name)
        && !known.get_mut().outlives(revision, end)
    {
        known.remove();
    }
}

#[cfg(test)]
mod tests {
    use super::{AcceptedChange, Pending};
    use quire_bson::{DocBuf, doc};
    use quire_documents::{CollectionId, IndexId};
    use quire_log::Timestamp;
    use std::sync::Arc;

    const COLLECTION: CollectionId = CollectionId(1);
    const INDEX: IndexId = IndexId(2);

    fn write(revision: u64, n: Option<i32>) -> AcceptedChange {
        AcceptedChange {
            collection: COLLECTION,
            row_key: Arc::from(&b"row"[..]),
            is_new_record: false,
            revision: Timestamp(revision),
            row: n.map(|n| (Timestamp(revision), Arc::new(DocBuf::from(&doc! {"n": n})))),
            released: vec![(INDEX, b"old".to_vec())],
            held: vec![(INDEX, b"new".to_vec())],
            growth: (1, 10),
        }
    }

    fn newest(pending: &Pending) -> Option<Option<Timestamp>> {
        Some(pending.row(COLLECTION, b"row")?.map(|row| row.revision))
    }

    #[test]
    fn rejected_version_restores_previous_version() {
        let mut pending = Pending::over(Timestamp::ZERO);
        pending.add(write(1, Some(1)));
        pending.add(write(2, None));
        assert_eq!(newest(&pending), Some(None));
        pending.discard_above(Timestamp(1));
        assert_eq!(newest(&pending), Some(Some(Timestamp(1))));
        assert_eq!(pending.holder(INDEX, b"new"), Some(&b"row"[..]));
        assert_eq!(pending.growth(COLLECTION), (1, 10));
    }

    #[test]
    fn applying_version_keeps_newer_versions() {
        let mut pending = Pending::over(Timestamp::ZERO);
        pending.add(write(1, Some(1)));
        pending.add(write(2, Some(2)));
        pending.discard_through(Timestamp(1));
        assert_eq!(newest(&pending), Some(Some(Timestamp(2))));
        pending.discard_through(Timestamp(2));
        assert_eq!(newest(&pending), None);
        assert_eq!(pending.holder(INDEX, b"new"), None);
        assert_eq!(pending.growth(COLLECTION), (0, 0));
    }

    #[test]
    fn released_unique_value_has_no_owner() {
        let mut pending = Pending::over(Timestamp::ZERO);
        let mut first = write(1, Some(1));
        first.held = vec![(INDEX, b"old".to_vec())];
        first.released.clear();
        pending.add(first);
        assert_eq!(pending.holder(INDEX, b"old"), Some(&b"row"[..]));
        pending.add(write(2, Some(2)));
        assert_eq!(pending.holder(INDEX, b"old"), None);
        pending.discard_above(Timestamp(1));
        assert_eq!(pending.holder(INDEX, b"old"), Some(&b"row"[..]));
    }

    #[test]
    fn write_invalidates_reads_until_it_is_rejected() {
        let is_untouched =
            |pending: &Pending, at| pending.is_untouched_since(Timestamp(at), COLLECTION, b"row");
        let may_be_stored =
            |pending: &Pending| pending.may_be_stored_since(Timestamp(1), COLLECTION, b"new");
        let mut pending = Pending::over(Timestamp::ZERO);

        pending.add(write(2, Some(1)));
        assert!(!is_untouched(&pending, 1) && is_untouched(&pending, 2));

        pending.discard_above(Timestamp(1));
        assert!(is_untouched(&pending, 1) && !may_be_stored(&pending));

        pending.add(write(3, Some(1)));
        pending.discard_through(Timestamp(3));
        assert!(!is_untouched(&pending, 2) && is_untouched(&pending, 3));
        assert!(may_be_stored(&pending));
    }

    #[test]
    fn growth_stays_correct_after_summing_to_zero() {
        let growing = |revision, growth| AcceptedChange { growth, ..write(revision, Some(1)) };
        let mut pending = Pending::over(Timestamp::ZERO);
        // Simulate a capped collection: insert, evict, then insert again before any change is
        // applied.
        pending.add(growing(1, (1, 10)));
        pending.add(growing(2, (-1, -10)));
        pending.add(growing(3, (1, 10)));
        pending.discard_through(Timestamp(2));
        assert_eq!(pending.growth(COLLECTION), (1, 10));
        pending.add(growing(4, (-1, -10)));
        pending.add(growing(5, (1, 10)));
        pending.add(growing(6, (-2, -20)));
        pending.discard_above(Timestamp(3));
        assert_eq!(pending.growth(COLLECTION), (1, 10));
        pending.discard_through(Timestamp(3));
        assert_eq!(pending.growth(COLLECTION), (0, 0));
        assert!(pending.growth.is_empty(), "no growth entries should remain");
    }
}
