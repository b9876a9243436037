//! A member's part in the continuous backup.
//!
//! The caller runs two independent loops, so that a long base backup does not delay the archive:
//! [`BackupService::archive`] and [`BackupService::maintain`], each about once a second. One member,
//! normally the primary, is the *writer*. The others only read the manifest.

mod archiver;
mod base_backup;
mod maintenance;
mod ownership;
mod status;

pub use status::{BackupState, BackupStatus};

use crate::manifest::{FencingToken, Manifest};
use crate::{
    BackupError, BackupResult, OwnershipConflict, Repository, RestorePlan, RestorePoint,
    RestoreProgress, RestoreTarget, ScratchSpace, ScratchStore,
};
use parking_lot::Mutex;
use quire_consensus::incarnation_of;
use quire_documents::Documents;
use quire_log::{LogStore, Term};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const DAY_MILLIS: i64 = 86_400_000;

/// The member that is backed up.
pub struct BackupSource {
    /// The member's Raft id.
    pub node: u64,
    /// Differs between all server processes, and is not zero.
    pub process: u64,
    pub log: Arc<dyn LogStore>,
    pub documents: Arc<Documents>,
    /// Returns the Unix time in milliseconds.
    pub clock: Box<dyn Fn() -> i64 + Send + Sync>,
    pub scratch: Box<ScratchSpace>,
}

#[derive(Clone, Copy, Debug)]
pub struct BackupOptions {
    pub retention_millis: i64,
    /// The mean size of a base backup's chunks, before compression.
    pub chunk_bytes: usize,
    /// The size at which a log segment is full, before compression.
    pub segment_bytes: usize,
    /// The segments of one level are merged when there are this many.
    pub merge_width: usize,
    /// The minimum interval between integrity checks.
    pub check_millis: i64,
}

impl Default for BackupOptions {
    fn default() -> BackupOptions {
        BackupOptions {
            retention_millis: 7 * DAY_MILLIS,
            chunk_bytes: 2 << 20,
            segment_bytes: 4 << 20,
            merge_width: 60,
            check_millis: 60_000,
        }
    }
}

/// States that this member is the leader, and has applied all writes acknowledged before `millis`.
#[derive(Clone, Debug)]
pub struct Leadership {
    pub term: Term,
    pub members: BTreeSet<u64>,
    pub millis: i64,
}

/// Limits the disk space and memory for temporary stores, by allowing one at a time.
pub struct ScratchPermit {
    _shared: Arc<()>,
}

pub struct BackupService {
    repository: Repository,
    source: BackupSource,
    options: BackupOptions,
    // Locked in this order. The first two are held during requests to the bucket.
    maintenance: Mutex<maintenance::MaintenanceState>,
    archiver: Mutex<archiver::ArchiverState>,
    progress: Mutex<status::ServiceProgress>,
    objects_written: AtomicU64,
    /// The archived index after which this member's log is corrupt.
    corrupt_after: Mutex<Option<u64>>,
    is_stopping: AtomicBool,
    scratch_permit: Mutex<Arc<()>>,
}

impl BackupService {
    pub fn new(repository: Repository, source: BackupSource, options: BackupOptions) -> Self {
        BackupService {
            repository,
            options,
            maintenance: Mutex::default(),
            archiver: Mutex::default(),
            progress: Mutex::new(status::ServiceProgress::new((source.clock)())),
            objects_written: AtomicU64::new(0),
            corrupt_after: Mutex::default(),
            is_stopping: AtomicBool::new(false),
            scratch_permit: Mutex::default(),
            source,
        }
    }

    /// Interrupts all long operations. The next call of `archive` releases the writer's lease.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Returns whether the last known manifest has a current backup of the leader's replica set.
    /// Does not block.
    pub fn can_seed(&self, leader: u64, term: Term) -> bool {
        self.repository.cached_manifest().is_some_and(|manifest| {
            // After a forced reconfiguration, the archive may still hold the discarded history.
            incarnation_of(Term(manifest.writer.term)) == incarnation_of(term)
                && manifest.writer.members.contains(&leader)
                && manifest.current_base().is_some()
        })
    }

    /// Restores the latest state into this member's store. Returns `None` until the writer lists
    /// this member, which proves that the backup belongs to its replica set and not to a clone.
    pub fn seed(&self) -> BackupResult<Option<RestorePoint>> {
        let manifest = self.repository.manifest()?;
        if !manifest.writer.members.contains(&self.source.node) {
            return Ok(None);
        }
        let (timeline, base) = manifest.current_base().ok_or(BackupError::NoBackup)?;
        let (repository, target) = (&self.repository, RestoreTarget::Latest);
        let plan =
            RestorePlan { repository, timeline: timeline.clone(), base: base.clone(), target };
        plan.run(&self.source.documents, &mut |_, _| self.check_running()).map(Some)
    }

    /// Returns `None` while another permit exists.
    pub fn scratch_permit(&self) -> Option<ScratchPermit> {
        let shared = self.scratch_permit.lock();
        (Arc::strong_count(&shared) == 1).then(|| ScratchPermit { _shared: shared.clone() })
    }

    /// Restores into a temporary store.
    pub fn restore_temporarily(
        &self,
        permit: ScratchPermit,
        target: RestoreTarget,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<(ScratchStore, RestorePoint)> {
        let manifest = self.repository.manifest()?;
        // Privileges in this cluster give no access to another cluster's data.
        if !manifest.writer.members.contains(&self.source.node) {
            return Err(BackupError::Conflict(OwnershipConflict::DifferentMembers));
        }

        let plan = RestorePlan::new(&self.repository, target)?;
        let ScratchStore { documents, guard } = (self.source.scratch)()?;
        let store = ScratchStore { documents, guard: Box::new((guard, permit)) };
        let point = plan.run(&store.documents, progress)?;
        Ok((store, point))
    }

    fn now(&self) -> i64 {
        (self.source.clock)()
    }

    fn check_running(&self) -> BackupResult<()> {
        if self.is_stopping.load(Ordering::Relaxed) {
            Err(BackupError::Interrupted)
        } else {
            Ok(())
        }
    }

    fn is_writer(&self, manifest: &Manifest) -> bool {
        manifest.writer.token.process == self.source.process
    }

    /// Writes a new object, and returns its name.
    fn upload(&self, token: FencingToken, directory: &str, content: &[u8]) -> BackupResult<String> {
        let number = self.objects_written.fetch_add(1, Ordering::Relaxed);
        let object = format!("{directory}/{:06}-{:016x}-{number:09}", token.epoch, token.process);
        self.repository.write(&object, content).map(|()| object)
    }

    /// Updates the manifest, unless the writer has changed.
    fn commit(
        &self,
        token: FencingToken,
        mut change: impl FnMut(&mut Manifest) -> BackupResult<()>,
    ) -> BackupResult<Arc<Manifest>> {
        self.repository.update(|manifest| match manifest.writer.token == token {
            true => change(manifest),
            false => Err(BackupError::NotWriter),
        })
    }
}

/// Returns the epoch of the writer that uploaded an object, or `None` if Quire did not create it.
fn epoch_of(object: &str) -> Option<u64> {
    match object.split(['/', '-']).collect::<Vec<_>>()[..] {
        [_, epoch, process, number] if process.len() == 16 && number.parse::<u64>().is_ok() => {
            epoch.parse().ok()
        }
        _ => None,
    }
}
