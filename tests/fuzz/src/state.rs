//! Helpers for an in-memory document store and log entries to apply to it.

use quire_bson::DocBuf;
use quire_documents::{CollectionId, Documents, Effect, Effects, IndexId, Layout, Namespace};
use quire_engine::{Engine, MemoryEngine};
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, LogIndex, StateMachine, Term, Timestamp};
use std::sync::Arc;

pub(crate) const COLLECTION: CollectionId = CollectionId(1);

pub(crate) fn engine() -> Arc<dyn Engine> {
    Arc::new(MemoryEngine::new(KeySpace::ALL.len()))
}

pub(crate) fn open(engine: &Arc<dyn Engine>) -> Documents {
    Documents::open(engine.clone())
        .unwrap_or_else(|error| panic!("failed to open the document store: {error}"))
}

pub(crate) fn entry(index: u64, effects: Vec<Effect>) -> Entry {
    let payload = Effects { effects, ..Effects::default() }.encode();
    Entry {
        index: LogIndex(index),
        term: Term(1),
        timestamp: Timestamp::new(1, index as u32),
        kind: EntryKind::Effects,
        payload,
    }
}

pub(crate) fn next_entry(documents: &Documents, effects: Vec<Effect>) -> Entry {
    entry(documents.applied().index.0 + 1, effects)
}

pub(crate) fn create_collection(layout: Layout) -> Effect {
    Effect::CreateCollection {
        id: COLLECTION,
        namespace: Namespace::new("d", "c").expect("a name"),
        uuid: [1; 16],
        options: DocBuf::new(),
        layout,
        id_index: IndexId(1),
    }
}
