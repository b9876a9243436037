//! Brings a range of MongoDB documents to one consistent timestamp, without snapshot reads.
//!
//! This is a variant of DBLog's watermarks (<https://arxiv.org/abs/2010.12597>):
//!
//! 1. The follower has applied MongoDB's changes up to the *low watermark*, and pauses.
//! 2. A range of documents is read into memory. The reply's timestamp is the *high watermark*. Each
//!    document is the version from some moment between the two watermarks.
//! 3. The follower advances to the high watermark or beyond, and also replays each change on the
//!    documents in memory.
//!
//! **Invariant:** after step 3, the range equals MongoDB's data at the follower's position. A
//! change that the read missed is applied by the replay. A change that the read already saw is
//! harmless, because oplog entries are idempotent and all later changes are replayed after it. If a
//! change cannot be replayed exactly, the range is discarded and read again.

use crate::changes::{DocumentChange, Write, apply_patch};
use crate::document::{excerpt, id_document_of, id_of};
use crate::error::fatal;
use crate::remote::CursorBatch;
use quire_bson::{DocBuf, RawDoc};
use quire_documents::{Collection, Range};
use quire_errors::Result;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;

/// The memory limit for a range. If replayed writes grow it further, a shorter range is read.
const RANGE_BYTES_MAX: usize = 96 << 20;

/// The order in which a collection is read from MongoDB.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadOrder {
    /// Ascending `_id`. Each range is a separate query, so the read can resume at any `_id`.
    Id,
    /// Insertion order, which the copy of a capped collection must preserve. It has no key to
    /// resume from, so all ranges share one cursor, and the read starts over if that cursor is
    /// lost.
    Natural,
}

/// A MongoDB document, with its `_id` encoded as a sort key.
pub(crate) struct SourceDocument {
    pub(crate) key: Vec<u8>,
    pub(crate) doc: Arc<DocBuf>,
}

/// Consecutive documents of a MongoDB collection, held in memory while concurrent changes are
/// replayed on them.
pub(crate) struct SourceRange {
    pub(super) collection: Arc<Collection>,
    order: ReadOrder,
    /// The interval of encoded `_id` values that the range covers, if it was read in `_id` order.
    pub(crate) keys: Range,
    /// The `{_id}` at which the range ends, or `None` if it extends to the end of the collection.
    pub(crate) last_id: Option<DocBuf>,
    /// The range's documents, keyed by encoded `_id`.
    slots: BTreeMap<Vec<u8>, Slot>,
    /// The number of documents that were read from MongoDB or added by a replayed insert.
    pub(super) added_count: usize,
    bytes: usize,
    /// The `_id` values that MongoDB returned twice. A duplicate is an error unless a replayed
    /// delete shows that the document was moving between shards during the read.
    duplicate_ids: HashMap<Vec<u8>, DocBuf>,
    /// The encoded `_id` values of documents outside this range that changed during the read. When
    /// the next range continues on the same cursor, it may return outdated versions of them.
    pub(super) changed_outside: HashSet<Vec<u8>>,
    /// Whether the range may be incorrect or has grown too large, and must be read again.
    pub(super) needs_reread: bool,
}

struct Slot {
    /// The document's place in the order in which documents were read or inserted.
    sequence: usize,
    /// The document's current version, or `None` if a replayed write deleted it.
    doc: Option<Arc<DocBuf>>,
}

impl SourceRange {
    /// Builds a range from MongoDB's replies. `after` is the `{_id}` at which the previous range
    /// ended. Fails if MongoDB's `_id` order differs from Quire's.
    pub(super) fn from_batches(
        collection: &Arc<Collection>,
        order: ReadOrder,
        after: Option<RawDoc<'_>>,
        batches: &[CursorBatch],
    ) -> Result<SourceRange> {
        let key_of = |doc: RawDoc<'_>| id_of(doc).map(|id| collection.id_key(id));
        let after_key = after.map(key_of).transpose()?;

        let mut documents: Vec<SourceDocument> = Vec::new();
        let mut duplicate_ids = HashMap::new();
        for batch in batches {
            for doc in batch.documents()? {
                let key = key_of(doc)?;
                let previous_key = documents.last().map(|previous| &previous.key);
                if previous_key == Some(&key) {
                    duplicate_ids.insert(key.clone(), id_document_of(doc)?);
                } else if order == ReadOrder::Id && previous_key.or(after_key.as_ref()) > Some(&key)
                {
                    let id = excerpt(id_document_of(doc)?.as_raw());
                    return Err(fatal(format!(
                        "MongoDB and Quire sort {id} differently; exclude the collection and use \
                         mongodump for it"
                    )));
                }
                documents.push(SourceDocument { key, doc: Arc::new(doc.into()) });
            }
        }

        // A collection's final range has no upper bound, so that it also covers documents that are
        // appended during the read.
        let is_final = batches.last().is_some_and(CursorBatch::is_last);
        let last = documents.last().map_or(RawDoc::EMPTY, |last| last.doc.as_raw());
        let last_id = if is_final { None } else { Some(id_document_of(last)?) };
        let upper = if is_final { Bound::Unbounded } else { Bound::Included(key_of(last)?) };

        Ok(SourceRange {
            collection: collection.clone(),
            order,
            keys: Range { lower: after_key.map_or(Bound::Unbounded, Bound::Excluded), upper },
            last_id,
            added_count: documents.len(),
            bytes: documents.iter().map(|keyed| keyed.doc.as_bytes().len()).sum(),
            slots: into_slots(documents),
            duplicate_ids,
            changed_outside: HashSet::new(),
            needs_reread: false,
        })
    }

    pub(super) fn contains_any(&self, keys: &HashSet<Vec<u8>>) -> bool {
        keys.iter().any(|key| self.slots.contains_key(key))
    }

    /// Applies a write from MongoDB to the documents in memory, if it falls within the range.
    pub(super) fn replay(&mut self, change: &DocumentChange) {
        if self.needs_reread || change.namespace != self.collection.namespace {
            return;
        }

        let key = self.collection.id_key(change.id());
        if matches!(change.write, Write::Delete) {
            self.duplicate_ids.remove(&key);
        }
        if change.is_insert() && self.covers_insert(&key) {
            self.slots.insert(key.clone(), Slot { sequence: self.added_count, doc: None });
            self.added_count += 1;
        }

        let Some(slot) = self.slots.get_mut(&key) else {
            if self.order == ReadOrder::Natural && !change.is_insert() {
                self.changed_outside.insert(key);
            }
            return;
        };

        let old_bytes = slot.bytes();
        let is_exact = slot.replay(&change.write);
        self.bytes = self.bytes + slot.bytes() - old_bytes;
        self.needs_reread = !is_exact || self.bytes > RANGE_BYTES_MAX;
    }

    /// Returns whether a newly inserted document belongs to this range. In natural order, new
    /// documents always belong to the collection's final range.
    fn covers_insert(&self, key: &[u8]) -> bool {
        match self.order {
            ReadOrder::Id => self.keys.contains(key),
            ReadOrder::Natural => self.last_id.is_none(),
        }
    }

    /// Fails if two shards have a document with the same `_id`, which Quire cannot store.
    pub(super) fn check_unique_ids(&self) -> Result<()> {
        let Some(id) = self.duplicate_ids.values().next() else { return Ok(()) };
        let quoted = excerpt(id.as_raw());
        Err(fatal(format!("{quoted} occurs on two shards; make the _id values unique")))
    }

    /// Removes and returns the range's documents, in the order in which the collection is read.
    pub(crate) fn take_documents(&mut self) -> Vec<SourceDocument> {
        debug_assert!(!self.needs_reread, "the range may be incorrect");

        let mut slots = Vec::from_iter(std::mem::take(&mut self.slots));
        match self.order {
            ReadOrder::Natural => slots.sort_by_key(|(_, slot)| slot.sequence),
            // The query's lower bound is inclusive, so omit the previous range's last document.
            ReadOrder::Id => slots.retain(|(key, _)| self.keys.contains(key)),
        }

        slots
            .into_iter()
            .filter_map(|(key, slot)| Some(SourceDocument { key, doc: slot.doc? }))
            .collect()
    }
}

fn into_slots(documents: Vec<SourceDocument>) -> BTreeMap<Vec<u8>, Slot> {
    documents
        .into_iter()
        .enumerate()
        .map(|(sequence, SourceDocument { key, doc })| (key, Slot { sequence, doc: Some(doc) }))
        .collect()
}

impl Slot {
    fn bytes(&self) -> usize {
        self.doc.as_ref().map_or(0, |doc| doc.as_bytes().len())
    }

    /// Applies a write that the document may already reflect. Returns false if the result cannot be
    /// trusted to equal MongoDB's.
    fn replay(&mut self, write: &Write) -> bool {
        match write {
            Write::Insert(doc) | Write::Replace(doc) => self.doc = Some(doc.clone()),
            Write::Delete => self.doc = None,
            Write::Patch(update) => {
                let Some(doc) = &self.doc else { return true };
                self.doc = apply_patch(doc.as_raw(), update.as_raw()).ok().map(Arc::new);

                // MongoDB 4.4's update operators are not fully idempotent. On a newer version of
                // the document they can fail, and `$unset` can change the order of its fields.
                return self.doc.is_some() && update.as_raw().get("$unset").is_none();
            }
        }
        true
    }
}
