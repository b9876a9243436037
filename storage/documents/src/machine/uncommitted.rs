//! A transaction's private view of the data: its uncommitted document and catalog changes overlaid
//! on a snapshot.
//!
//! The changes are applied by the same code that applies log entries, so the transaction reads
//! exactly what others will read after the commit. Nothing is persisted. A write command
//! reads its own unapplied log entries in the same way.

use super::step::{Step, StepOutcome};
use crate::catalog::Catalog;
use crate::counts::CollectionCounts;
use crate::{CollectionId, Effect, ReadView};
use quire_engine::{EngineError, Overlay};
use quire_log::{AppliedPosition, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A snapshot with a transaction's uncommitted changes applied in memory.
#[derive(Clone)]
pub struct UncommittedState {
    rows: Overlay,
    catalog: Arc<Catalog>,
    /// The memory of the snapshot's catalog entries.
    shared_entry_bytes: usize,
    /// The memory that `catalog` does not share with the snapshot.
    own_catalog_bytes: usize,
    counts: BTreeMap<CollectionId, CollectionCounts>,
    position: AppliedPosition,
    yield_cpu: fn(),
}

impl UncommittedState {
    /// Creates an empty overlay on `view`, which must be a snapshot.
    pub fn over(view: &ReadView) -> Result<UncommittedState, EngineError> {
        Ok(UncommittedState::at_position(view.applied()?, view))
    }

    /// Creates an empty set of uncommitted changes on top of `view`. The view must include all log
    /// entries up to `position`.
    pub fn at_position(position: AppliedPosition, view: &ReadView) -> UncommittedState {
        UncommittedState {
            rows: Overlay::over(view.shared_reader()),
            catalog: Arc::clone(view.catalog()),
            shared_entry_bytes: view.catalog().entry_bytes(),
            own_catalog_bytes: 0,
            counts: BTreeMap::new(),
            position,
            yield_cpu: || (),
        }
    }

    /// Makes [`UncommittedState::apply`] call `yield_cpu` regularly. It may block, but must not unwind.
    #[must_use]
    pub fn yielding(self, yield_cpu: fn()) -> UncommittedState {
        UncommittedState { yield_cpu, ..self }
    }

    /// Returns the transaction's read timestamp. Its snapshot contains at least all writes up to
    /// this timestamp.
    pub fn read_at(&self) -> Timestamp {
        self.position.timestamp
    }

    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Returns a read view of the transaction's current state, including its uncommitted changes.
    pub fn view(&self) -> ReadView {
        ReadView::new(self.rows.reader(), Arc::clone(&self.catalog))
    }

    /// Estimates the memory of the changed rows and catalog entries.
    pub fn bytes(&self) -> usize {
        self.rows.bytes().saturating_add(self.own_catalog_bytes)
    }

    pub fn discard_rows(&mut self) {
        self.rows.clear();
    }

    /// Applies a transaction's document and catalog changes in memory. Like the changes in a log
    /// entry, they must already have been validated against the current state.
    pub fn apply(&mut self, effects: &[Effect]) -> Result<(), EngineError> {
        for id in effects.iter().filter_map(Effect::collection) {
            if !self.counts.contains_key(&id) {
                self.counts.insert(id, self.view().counts(id)?);
            }
        }
        let bytes = effects.iter().map(Effect::encoded_bytes).fold(0, usize::saturating_add);
        let mut step = Step::new(&self.rows, Arc::clone(&self.catalog), &self.counts, bytes);
        for effect in effects {
            (self.yield_cpu)();
            step.apply(effect)?;
        }
        let StepOutcome { batch, catalog, counts, .. } = step.finish(self.position);
        self.rows.write_yielding(&batch, self.yield_cpu)?;
        if let Some(changed) = catalog {
            let added_bytes = changed.entry_bytes().saturating_sub(self.shared_entry_bytes);
            self.own_catalog_bytes = changed.map_bytes() + added_bytes;
            self.catalog = changed;
        }
        for (collection, changed) in counts {
            match changed {
                Some(changed) => self.counts.insert(collection, changed),
                None => self.counts.remove(&collection),
            };
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::UncommittedState;
    use crate::{
        CollectionId, Direction, Documents, Effect, Effects, IndexId, Layout, Namespace, Range,
        ReadView, id_row_key,
    };
    use quire_bson::{DocBuf, Document, RawValue, doc};
    use quire_engine::MemoryEngine;
    use quire_keys::KeySpace;
    use quire_log::{Entry, EntryKind, LogIndex, StateMachine, Term, Timestamp};
    use std::ops::ControlFlow;
    use std::sync::Arc;

    const COLLECTION: CollectionId = CollectionId(1);

    fn created() -> Vec<Effect> {
        let spec = DocBuf::from(&doc! {"v": 2, "name": "n_1", "key": {"n": 1}});
        vec![
            Effect::CreateCollection {
                id: COLLECTION,
                namespace: Namespace::new("db", "c").unwrap(),
                uuid: [1; 16],
                options: DocBuf::new(),
                layout: Layout::ById,
                id_index: IndexId(1),
            },
            Effect::CreateIndex { collection: COLLECTION, id: IndexId(2), spec },
            Effect::IndexReady { collection: COLLECTION, index: IndexId(2) },
        ]
    }

    fn insert(revision: u64, doc: &Document) -> Effect {
        Effect::InsertRow {
            collection: COLLECTION,
            revision: Timestamp(revision),
            doc: DocBuf::from(doc).into(),
            partial: Vec::new(),
        }
    }

    fn apply(documents: &Documents, index: u64, effects: Vec<Effect>) {
        let payload = Effects { effects, ..Effects::default() }.encode();
        let (term, kind) = (Term(1), EntryKind::Effects);
        let timestamp = Timestamp(index * 100);
        let entry = Entry { index: LogIndex(index), term, timestamp, kind, payload };
        documents.apply(&[entry]).unwrap();
    }

    fn seen(view: &ReadView) -> (usize, u64) {
        let collection = view.catalog().collection(COLLECTION).unwrap();
        let (mut entries, index) = (0, collection.index_by_name("n_1").unwrap());
        view.scan_index(index, &Range::ALL, Direction::Forward, &mut |_| {
            entries += 1;
            ControlFlow::Continue(())
        })
        .unwrap();
        (entries, view.counts(COLLECTION).unwrap().documents)
    }

    #[test]
    fn uncommitted_effects_are_visible_only_to_owner() {
        let engine = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
        let documents = Documents::open(engine).unwrap();
        apply(&documents, 1, created());
        apply(&documents, 2, vec![insert(200, &doc! {"_id": 1, "n": 1})]);
        let mut own = UncommittedState::over(&documents.view()).unwrap();
        assert_eq!(own.read_at(), Timestamp(200));
        let before = own.view();
        let row_key = id_row_key(RawValue::Int32(1));
        let delete = |row_key| Effect::DeleteRow {
            collection: COLLECTION,
            row_key,
            revision: Timestamp(302),
            id: None,
            before: None,
        };
        own.apply(&[insert(301, &doc! {"_id": 2, "n": [2, 3]})]).unwrap();
        assert_eq!(seen(&own.view()), (3, 2));
        own.apply(&[delete(row_key.clone())]).unwrap();
        assert_eq!(seen(&own.view()), (2, 1));
        assert!(!own.view().get_row(COLLECTION, &row_key, &mut |_| ()).unwrap());
        let index = own.catalog().collection(COLLECTION).unwrap().index_by_name("n_1").unwrap();
        assert!(index.is_multikey());
        assert_eq!((seen(&before), seen(&documents.view())), ((1, 1), (1, 1)));
        assert!(own.apply(&[delete(row_key)]).is_err(), "an invalid effect must be rejected");
    }
}
