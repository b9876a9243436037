//! Queryable backups: a storage engine that reads a backup in place.
//!
//! The base backup stays in the bucket. The archived log is replayed on top of it, and only the
//! resulting changes are stored locally.

mod chunks;
mod view;

use crate::{BackupError, BackupResult, Repository, RestorePlan, RestorePoint, RestoreTarget};
use chunks::BaseReader;
use parking_lot::Mutex;
use quire_documents::Documents;
use quire_engine::{
    Batch, BatchOperation, Direction, DiskScheduler, Durability, Engine, EngineResult, EngineStats,
    EntryVisitor, KeyRange, Read, Space,
};
use rpds::RedBlackTreeMapSync;
use std::sync::Arc;
use view::MergedView;

pub struct QueryableBackup {
    pub engine: Arc<dyn Engine>,
    pub point: RestorePoint,
    /// See [`RestorePlan::is_outdated`].
    pub is_outdated: bool,
}

impl QueryableBackup {
    /// Opens the state at `target`, and never writes to `repository`. `changes` must be an empty
    /// store, and cannot be reused afterwards. `cache_bytes` limits the memory for chunks.
    pub fn open(
        repository: Repository,
        target: RestoreTarget,
        changes: Arc<dyn Engine>,
        scheduler: Arc<dyn DiskScheduler>,
        cache_bytes: usize,
    ) -> BackupResult<QueryableBackup> {
        let repository = Arc::new(repository);
        let plan = RestorePlan::new(&repository, target)?;
        let reader = |chunks| {
            Arc::new(BaseReader::new(repository.clone(), chunks, scheduler.clone(), cache_bytes))
        };
        // As in a restore, the store is initialised while it is empty, and then receives the chunks.
        let deleted = RedBlackTreeMapSync::default();
        let empty = MergedView { base: reader(Vec::new()), changes: changes.snapshot(), deleted };
        let engine = Arc::new(BackupEngine { changes, view: Mutex::new(Arc::new(empty)) });
        let documents = Documents::open(engine.clone()).map_err(BackupError::local)?;
        Arc::make_mut(&mut engine.view.lock()).base = reader(plan.chunks()?);
        documents.finish_base(plan.base.position.applied())?;
        let is_outdated = plan.is_outdated();
        let point = plan.replay_to_target(&documents, &mut |_, _| Ok(()))?;
        Ok(QueryableBackup { engine, point, is_outdated })
    }
}

/// A temporary engine: no write is durable.
struct BackupEngine {
    changes: Arc<dyn Engine>,
    view: Mutex<Arc<MergedView>>,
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
        let mut view = self.view.lock();
        let (mut next, mut encoded) = (MergedView::clone(&view), Batch::new());
        for (space, operation) in batch.iter() {
            match operation {
                BatchOperation::Put { key, value } => {
                    encoded.put(space, key, &[&[1], value].concat());
                }
                BatchOperation::Delete { key } => encoded.put(space, key, &[]),
                BatchOperation::DeleteRange { from, to } => {
                    encoded.delete_range(space, from, to);
                    next.delete_range((space, from.to_vec()), (space, to.to_vec()));
                }
            }
        }
        self.changes.write(&encoded, Durability::Unsynced)?;
        *view = Arc::new(MergedView { changes: self.changes.snapshot(), ..next });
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

    /// Covers the local files. A chunk is verified whenever it is downloaded.
    fn verify_checksums(&self) -> EngineResult<()> {
        self.changes.verify_checksums()
    }

    fn stats(&self) -> EngineStats {
        self.changes.stats()
    }
}
