//! Queryable backups: a storage engine that reads a backup in place, without restoring it first.
//!
//! The engine resembles a two-level LSM tree. The lower level is the base backup, which stays in
//! the bucket and is downloaded chunk by chunk on demand. The upper level is a temporary local
//! store with the changes from replaying the archived log. Reads merge the two levels.

mod chunks;
mod view;

use crate::manifest::QualifiedKey;
use crate::{BackupError, BackupResult, Repository, RestorePlan, RestorePoint, RestoreTarget};
use chunks::BaseReader;
use parking_lot::Mutex;
use quire_documents::Documents;
use quire_engine::{
    Batch, BatchOperation, Direction, DiskScheduler, Durability, Engine, EngineResult, EngineStats,
    EntryVisitor, KeyRange, Read, Space,
};
use std::sync::Arc;
use view::{MergedView, TOMBSTONE, encode_put};

/// A backup that has been opened for queries as of one point in time.
pub struct QueryableBackup {
    pub engine: Arc<dyn Engine>,
    /// The point in time whose data the engine returns.
    pub point: RestorePoint,
    /// Whether the latest state was requested, but only an older one could be opened. See
    /// [`RestorePlan::is_outdated`].
    pub is_outdated: bool,
}

impl QueryableBackup {
    /// Opens the backup as of `target`. Never writes to the backup.
    ///
    /// `changes` must be an empty store, which receives the changes of the replayed log and must be
    /// discarded afterwards. `cache_bytes` limits the memory for downloaded chunks.
    pub fn open(
        repository: Repository,
        target: RestoreTarget,
        changes: Arc<dyn Engine>,
        scheduler: Arc<dyn DiskScheduler>,
        cache_bytes: usize,
    ) -> BackupResult<QueryableBackup> {
        let repository = Arc::new(repository);
        let plan = RestorePlan::new(&repository, target)?;
        let base_reader = |chunks| {
            Arc::new(BaseReader::new(repository.clone(), chunks, scheduler.clone(), cache_bytes))
        };

        // Initialise the document store on an empty engine, as an ordinary restore does.
        let empty = MergedView::new(base_reader(Vec::new()), changes.snapshot());
        let engine = Arc::new(BackupEngine { changes, view: Mutex::new(Arc::new(empty)) });
        let documents = Documents::open(engine.clone()).map_err(BackupError::local)?;

        // Instead of loading the base backup, make the engine read it from the bucket on demand.
        engine.set_base(base_reader(plan.read_chunk_list()?));
        documents.finish_base(plan.base_position())?;

        let is_outdated = plan.is_outdated();
        let point = plan.replay_to_target(&documents, &mut |_, _| Ok(()))?;
        Ok(QueryableBackup { engine, point, is_outdated })
    }
}

/// A storage engine that overlays local changes on a base backup. Its writes are never durable.
struct BackupEngine {
    changes: Arc<dyn Engine>,
    /// The current snapshot. Every write replaces it, while holding this lock.
    view: Mutex<Arc<MergedView>>,
}

impl BackupEngine {
    fn set_base(&self, base: Arc<BaseReader>) {
        Arc::make_mut(&mut self.view.lock()).base = base;
    }
}

impl Read for BackupEngine {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        self.snapshot().get_with(space, key, visit)
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        self.snapshot().get_many(space, keys, visit)
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.snapshot().scan(space, range, direction, visit)
    }
}

impl Engine for BackupEngine {
    fn snapshot(&self) -> Arc<dyn Read> {
        self.view.lock().clone()
    }

    fn write(&self, batch: &Batch, _: Durability) -> EngineResult<()> {
        let mut current_view = self.view.lock();
        let mut next_view = MergedView::clone(&current_view);

        // The base backup is immutable, so deletions become tombstones that hide its keys.
        let mut encoded = Batch::new();
        for (space, operation) in batch.iter() {
            match operation {
                BatchOperation::Put { key, value } => encoded.put(space, key, &encode_put(value)),
                BatchOperation::Delete { key } => encoded.put(space, key, TOMBSTONE),
                BatchOperation::DeleteRange { from, to } => {
                    encoded.delete_range(space, from, to);
                    next_view.add_range_tombstone(
                        QualifiedKey::new(space, from),
                        QualifiedKey::new(space, to),
                    );
                }
            }
        }
        self.changes.write(&encoded, Durability::Unsynced)?;

        next_view.changes = self.changes.snapshot();
        *current_view = Arc::new(next_view);
        Ok(())
    }

    fn flush(&self) -> EngineResult<()> {
        self.changes.flush()
    }

    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        self.get(space, key)
    }

    fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64 {
        self.changes.approximate_bytes(space, range)
    }

    fn compact(&self, space: Space, range: KeyRange<'_>) -> EngineResult<()> {
        self.changes.compact(space, range)
    }

    /// Verifies only the local files. Chunks of the base backup are verified on every download.
    fn verify_checksums(&self) -> EngineResult<()> {
        self.changes.verify_checksums()
    }

    fn limit_caches(&self, bytes: usize) {
        self.changes.limit_caches(bytes);
    }

    fn stats(&self) -> EngineStats {
        self.changes.stats()
    }
}
