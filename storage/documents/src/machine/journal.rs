//! In-memory journals of changed row keys, from which search indexes are updated.
//!
//! A key is added after its change is readable, and before the applied position passes it. A reader
//! that drains the journal and then takes a snapshot therefore sees every acknowledged write.

use super::Documents;
use crate::CollectionId;
use crate::engine_keys::space;
use parking_lot::Mutex;
use quire_engine::{Batch, BatchOperation};
use quire_keys::{Key, KeySpace};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// Beyond this size a journal discards its keys, so that writers never wait for its reader.
const BYTES_MAX: usize = 8 << 20;
const KEY_OVERHEAD: usize = 32;

/// Records changes for as long as it exists.
#[derive(Default)]
pub struct RowJournal(Mutex<Backlog>);

/// The keys that one batch has changed. The journals of a collection share them.
type BatchKeys = Arc<[Vec<u8>]>;

#[derive(Default)]
struct Backlog {
    sequence: u64,
    batches: Option<Vec<BatchKeys>>,
    bytes: usize,
}

pub struct JournalContent {
    pub sequence: u64,
    /// `None` if any row may have changed, as in a new journal.
    pub keys: Option<Vec<Vec<u8>>>,
}

impl RowJournal {
    /// Returns a number that increases with every change.
    pub fn sequence(&self) -> u64 {
        self.0.lock().sequence
    }

    /// Returns the size of the keys that the journal holds.
    pub fn bytes(&self) -> usize {
        self.0.lock().bytes
    }

    pub fn drain(&self) -> JournalContent {
        let mut backlog = self.0.lock();
        let sequence = backlog.sequence;
        let batches = backlog.batches.replace(Vec::new());
        backlog.bytes = 0;
        drop(backlog);

        JournalContent { sequence, keys: batches.map(|batches| batches.concat()) }
    }

    /// Records that any row may have changed.
    pub fn invalidate(&self) {
        let mut backlog = self.0.lock();
        *backlog = Backlog { sequence: backlog.sequence + 1, batches: None, bytes: 0 };
    }

    fn append(&self, keys: &BatchKeys, bytes: usize) {
        let backlog = &mut *self.0.lock();
        backlog.sequence += 1;
        backlog.bytes += bytes;
        match &mut backlog.batches {
            Some(batches) if backlog.bytes <= BYTES_MAX => batches.push(keys.clone()),
            _ => *backlog = Backlog { sequence: backlog.sequence, batches: None, bytes: 0 },
        }
    }
}

pub(super) type ChangedKeys = BTreeMap<CollectionId, Vec<Vec<u8>>>;

#[derive(Default)]
pub(super) struct RowJournals(Mutex<BTreeMap<CollectionId, Vec<Weak<RowJournal>>>>);

impl RowJournals {
    /// Returns the keys that a batch writes in the collections that have a journal.
    pub(super) fn changed_by(&self, batch: &Batch) -> ChangedKeys {
        let (journals, mut changed) = (self.0.lock(), ChangedKeys::new());
        let count = if journals.is_empty() { 0 } else { batch.len() };
        for (written, operation) in (0..count).filter_map(|n| batch.get(n)) {
            if written == space(KeySpace::Rows)
                && let BatchOperation::Put { key, .. } | BatchOperation::Delete { key } = operation
                && let Some(Key::Row { collection, row_key }) = Key::decode(KeySpace::Rows, key)
                && journals.contains_key(&CollectionId(collection))
            {
                changed.entry(CollectionId(collection)).or_default().push(row_key.to_vec());
            }
        }
        changed
    }

    pub(super) fn append(&self, changed: ChangedKeys) {
        for (collection, keys) in changed {
            let bytes = keys.iter().map(|key| key.len() + KEY_OVERHEAD).sum();
            let keys = BatchKeys::from(keys);

            let mut all = self.0.lock();
            let journals = all.entry(collection).or_default();
            journals
                .retain(|journal| journal.upgrade().map(|it| it.append(&keys, bytes)).is_some());
            if journals.is_empty() {
                all.remove(&collection);
            }
        }
    }

    pub(super) fn invalidate(&self) {
        self.0.lock().values().flatten().filter_map(Weak::upgrade).for_each(|it| it.invalidate());
    }
}

impl Documents {
    pub fn open_journal(&self, collection: CollectionId) -> Arc<RowJournal> {
        // A batch that is being applied has already selected its journals.
        let _applying = self.counts.lock();
        let (journal, mut all) = (Arc::default(), self.journals.0.lock());
        all.retain(|_, journals| {
            journals.retain(|it| it.strong_count() > 0);
            !journals.is_empty()
        });
        all.entry(collection).or_default().push(Arc::downgrade(&journal));
        journal
    }
}
