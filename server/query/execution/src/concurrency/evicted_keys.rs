//! The index keys of the documents that an insert evicts from a capped collection.
//!
//! Only validation, under the sequencer's lock, knows which documents those are. It generates their keys if
//! that is cheap. Otherwise it admits nothing and returns the documents. The writer generates the keys without
//! the lock, where it can be interrupted, and submits its batch again.

use super::ENTRY_KEY_COST_TARGET;
use super::unique::{affected_indexes, is_member, is_unique, key_error, limit_releases, named};
use crate::collection_cache::rules_of;
use quire_bson::DocBuf;
use quire_documents::{Collection, IndexId, KeyError, KeyGenerator};
use quire_errors::Result;
use quire_log::Timestamp;
use quire_query::interruption::checkpoint;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The cost of the keys that one batch may generate under the sequencer's lock, where they take a few milliseconds.
const LOCKED_KEY_COST_MAX: usize = 32 << 10;

/// A batch stops evicting at this cost, which is twice that of the keys that it may add.
const EVICTED_KEY_COST_TARGET: usize = 2 * ENTRY_KEY_COST_TARGET;

/// Concurrent inserts can evict the prepared documents first. After this many preparations, a batch leaves
/// the remaining excess to the background trim.
const PREPARATIONS_MAX: usize = 3;

#[derive(Clone, Debug)]
pub(super) struct EvictedKeys {
    /// The keys in unique indexes, which may include partial ones that exclude the document.
    pub(super) unique: Vec<(IndexId, Vec<u8>)>,
    pub(super) cost: usize,
}

/// The keys that a writer has generated without the lock.
#[derive(Clone, Debug, Default)]
pub(super) struct PreparedEvictions {
    /// Found by content, because a batch can evict its own rows, whose keys change with each attempt.
    by_document: HashMap<DocumentContent, EvictedKeys>,
    preparations: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct DocumentContent(Arc<DocBuf>);

impl Hash for DocumentContent {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.as_bytes().hash(hasher);
    }
}

/// The documents whose keys the writer must generate before its batch can be admitted.
pub(super) struct Unprepared(pub(super) Vec<Arc<DocBuf>>);

impl PreparedEvictions {
    /// Generates the keys of as many of `documents` as one batch can evict. Call it without the lock.
    pub(super) fn prepare(
        &mut self,
        collection: &Collection,
        documents: Vec<Arc<DocBuf>>,
    ) -> Result<()> {
        self.preparations += 1;

        let rules = rules_of(collection)?;
        let mut cost = 0;
        for document in documents {
            checkpoint()?;
            let generator = key_generator(&document).interruptible(|| checkpoint().is_ok());
            let is_fatal = |error: &KeyError| *error == KeyError::Interrupted;
            let mut keys =
                generate(collection, generator, is_fatal).map_err(|error| key_error(&error))?;

            // Each key is released under the lock, and only those in the index were limited in number.
            let partial = rules.partial_of(document.as_raw())?;
            keys.unique.retain(|(id, _)| {
                collection.index(*id).is_some_and(|index| is_member(index, &partial))
            });
            limit_releases(collection, &mut keys.unique, &[]);

            cost += keys.cost;
            self.by_document.insert(DocumentContent(document), keys);
            if cost >= EVICTED_KEY_COST_TARGET {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn key_cost(&self) -> usize {
        self.by_document.values().map(|keys| keys.cost).sum()
    }

    /// Returns the keys of the prefix of `documents` that one batch can evict. Takes little time, so the caller
    /// may hold the lock.
    pub(super) fn keys_of(
        &self,
        collection: &Collection,
        documents: &[&Arc<DocBuf>],
    ) -> Result<Vec<EvictedKeys>, Unprepared> {
        let mut all_keys = Vec::with_capacity(documents.len());
        let mut cost = 0;
        let mut locked_cost_left = LOCKED_KEY_COST_MAX;
        for document in documents {
            let keys = if let Some(keys) = self.get(document) {
                keys.clone()
            } else if let Some(keys) = generate_within(collection, document, locked_cost_left) {
                locked_cost_left = locked_cost_left.saturating_sub(keys.cost);
                keys
            } else if self.preparations < PREPARATIONS_MAX {
                let missing = documents.iter().filter(|document| self.get(document).is_none());
                return Err(Unprepared(missing.map(|document| Arc::clone(document)).collect()));
            } else {
                break;
            };

            cost += keys.cost;
            all_keys.push(keys);
            if cost >= EVICTED_KEY_COST_TARGET {
                break;
            }
        }
        Ok(all_keys)
    }

    fn get(&self, document: &Arc<DocBuf>) -> Option<&EvictedKeys> {
        self.by_document.get(&DocumentContent(document.clone()))
    }
}

/// A capped collection's rows are keyed by a timestamp.
fn key_generator(document: &DocBuf) -> KeyGenerator<'_> {
    KeyGenerator::new(document.as_raw(), size_of::<Timestamp>())
}

fn generate_within(
    collection: &Collection,
    document: &DocBuf,
    cost_max: usize,
) -> Option<EvictedKeys> {
    let generator = key_generator(document).within(cost_max);
    generate(collection, generator, |error| *error == KeyError::TooLarge).ok()
}

/// Generates the keys for all indexes. After an error that is not fatal, the document has no entry in that index.
fn generate(
    collection: &Collection,
    mut generator: KeyGenerator<'_>,
    is_fatal: impl Fn(&KeyError) -> bool,
) -> Result<EvictedKeys, KeyError> {
    let mut unique = Vec::new();
    for index in affected_indexes(collection, false) {
        match generator.keys(index) {
            Ok(keys) if is_unique(index) => unique.extend(named(index, &keys)),
            Err(error) if is_fatal(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(EvictedKeys { unique, cost: generator.cost() })
}
