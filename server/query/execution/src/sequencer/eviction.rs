//! Sequences writes to capped collections, whose evictions may need index keys that are too expensive to
//! generate under the sequencer's lock.

use super::{BatchOptions, RetryableWriteRecord, Sequenced, Sequencer};
use crate::concurrency::{BatchRejection, PreparedWrites};
use parking_lot::Mutex;
use quire_documents::{CollectionId, ReadView};
use quire_memory::{FairSemaphore, PermitDuration, Tenant};
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// For each collection, the queue of the writers that must generate keys. Otherwise they would all prepare
/// the same oldest documents, which only one of them can evict. Correctness does not depend on it.
#[derive(Default)]
pub(super) struct EvictionQueues(Mutex<HashMap<CollectionId, Weak<FairSemaphore>>>);

impl EvictionQueues {
    /// Returns the collection's queue, which exists as long as a writer keeps it.
    fn of(&self, collection: CollectionId) -> Arc<FairSemaphore> {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.get(&collection).and_then(Weak::upgrade) {
            return queue;
        }

        let queue = Arc::new(FairSemaphore::new(1, PermitDuration::TimeSlice));
        queues.retain(|_, other| other.strong_count() > 0);
        queues.insert(collection, Arc::downgrade(&queue));
        queue
    }
}

impl Sequencer {
    /// Like [`Sequencer::sequence_prepared`], but generates the keys that validation asks for and tries again.
    pub(super) async fn sequence_evicting(
        &self,
        live: &ReadView,
        mut prepared: PreparedWrites<'_>,
        options: BatchOptions<'_>,
        recording: Option<RetryableWriteRecord<'_>>,
    ) -> Result<Sequenced, BatchRejection> {
        let attempt = |prepared| self.sequence_prepared(live, prepared, options, recording.clone());

        let mut sequenced = attempt(prepared.clone()).await?;
        if sequenced.unprepared_evictions.is_empty() {
            return Ok(sequenced);
        }

        let queue = self.eviction_queues.of(prepared.collection().id);
        let tenant = Tenant::current();
        let mut permit = queue.try_acquire(tenant);
        if permit.is_none() {
            // The writers ahead evict these documents. They may wait for the log for longer than `wtimeout`.
            drop(sequenced);
            permit = options.deadline.wait(queue.acquire(tenant)).await;
            sequenced = attempt(prepared.clone()).await?;
        }

        while !sequenced.unprepared_evictions.is_empty() {
            prepared.prepare_evictions(sequenced.unprepared_evictions)?;
            sequenced = attempt(prepared.clone()).await?;
        }
        drop(permit);
        Ok(sequenced)
    }
}
