//! Sequencer support for trimming capped collections that exceed their limits.

use super::Sequencer;
use crate::concurrency::RowChange;
use crate::wait::Signal;
use quire_documents::{Collection, CollectionId};
use quire_errors::Result;

impl Sequencer {
    /// Returns deletes for a capped collection's oldest documents, and the last deleted key. Scans
    /// without the sequencer's lock. Never deletes the newest document.
    pub(crate) fn surplus_of(
        &self,
        collection: &Collection,
    ) -> Result<(Vec<RowChange>, Option<Vec<u8>>)> {
        let (view, surplus) = {
            let mut state = self.lock();
            let view = self.documents.view();
            let surplus = state.control.surplus(&view, collection)?;
            (view, surplus)
        };
        surplus.map_or(Ok((Vec::new(), None)), |surplus| surplus.read(&view, collection.id))
    }

    /// Records that all of a capped collection's rows up to this key are evicted.
    pub(crate) fn note_evicted(&self, collection: CollectionId, through: &[u8]) {
        self.lock().control.note_evicted(collection, through);
    }

    pub fn surplus_signal(&self) -> &Signal {
        &self.surplus
    }
}
