//! The continuous backup service, which runs on every member of a replica set.
//!
//! One member, normally the primary, is the *writer* of the backup. The others only read the
//! manifest, to learn how much of their log is archived. [`BackupService::archive`] and
//! [`BackupService::maintain`] are each called about once a second, on separate threads so that a
//! long base backup does not delay log archiving.
//!
//! # Fencing
//!
//! After an election, the old and the new leader can both act as the writer. The
//! invariant is that neither deletes an object that the manifest references, now or later:
//!
//! 1. A new writer increments the *epoch* of the fencing token in the manifest.
//! 2. Every object's name contains the epoch in which it was uploaded.
//! 3. A commit fails unless the manifest still has the token under which its objects were uploaded.
//!    An unreferenced object of an earlier epoch can therefore never become referenced.
//! 4. Garbage collection skips objects of later epochs than its own, so a deposed writer cannot
//!    delete its successor's uploads.

mod archiver;
mod base_backup;
mod maintenance;
mod ownership;
mod segment_merge;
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
use quire_log::{LogStore, StateMachine, Term};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const DAY_MILLIS: i64 = 86_400_000;

/// The identity, Raft log and data of the member that is backed up.
pub struct BackupSource {
    /// The member's Raft id.
    pub node: u64,
    /// A non-zero id that is unique to this server process, and changes at every restart.
    pub process: u64,
    pub log: Arc<dyn LogStore>,
    pub documents: Arc<Documents>,
    /// Returns the Unix time in milliseconds.
    pub clock: Box<dyn Fn() -> i64 + Send + Sync>,
    pub scratch: Box<ScratchSpace>,
}

/// The retention period and the tuning parameters of the continuous backup.
#[derive(Clone, Copy, Debug)]
pub struct BackupOptions {
    /// How far into the past a restore must remain possible.
    pub retention_millis: i64,
    /// The mean size of a base backup's chunks, before compression.
    pub chunk_bytes: usize,
    /// The size at which a log segment is full, before compression.
    pub segment_bytes: usize,
    /// The number of adjacent log segments of the same level that triggers a merge.
    pub merge_width: usize,
    /// The minimum interval between periodic integrity checks.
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

/// The result of a Raft read barrier: this member was the leader in `term`, and has applied all
/// writes that were acknowledged before the Unix time `millis`.
#[derive(Clone, Debug)]
pub struct Leadership {
    pub term: Term,
    /// The Raft ids of the replica set's members.
    pub members: BTreeSet<u64>,
    pub millis: i64,
}

/// The exclusive right to restore into a temporary store, released when it is dropped. Allowing one
/// such store at a time limits the use of disk space and memory.
pub struct ScratchPermit {
    is_taken: Arc<AtomicBool>,
}

impl Drop for ScratchPermit {
    fn drop(&mut self) {
        self.is_taken.store(false, Ordering::Release);
    }
}

/// The resources of a temporary store. Fields are dropped in order, so the store's files are
/// deleted before another temporary store is permitted.
struct ScratchGuard {
    _files: Box<dyn Send + Sync>,
    _permit: ScratchPermit,
}

/// A temporary store that holds the database as it was at `point`.
pub struct TemporaryRestore {
    pub store: ScratchStore,
    pub point: RestorePoint,
}

/// One member's backup service, which archives the log and takes base backups while it is the
/// primary.
///
/// The lock order is `maintenance`, `archiver`, `progress`. The first two are held during requests
/// to the bucket, but `progress` is not, so reading the status never waits for the network.
pub struct BackupService {
    repository: Repository,
    source: BackupSource,
    options: BackupOptions,
    maintenance: Mutex<maintenance::MaintenanceState>,
    archiver: Mutex<archiver::ArchiverState>,
    progress: Mutex<status::ServiceProgress>,
    /// The sequence number that makes the name of this process's next upload unique.
    next_object_number: AtomicU64,
    /// The index that precedes the batch of local log entries that was corrupt, or `None` if
    /// archiving has found no corruption.
    log_corrupt_after: Mutex<Option<u64>>,
    is_stopping: AtomicBool,
    is_scratch_permit_taken: Arc<AtomicBool>,
}

impl BackupService {
    pub fn new(repository: Repository, source: BackupSource, options: BackupOptions) -> Self {
        let started_millis = (source.clock)();
        BackupService {
            repository,
            source,
            options,
            maintenance: Mutex::default(),
            archiver: Mutex::default(),
            progress: Mutex::new(status::ServiceProgress::new(started_millis)),
            next_object_number: AtomicU64::new(0),
            log_corrupt_after: Mutex::new(None),
            is_stopping: AtomicBool::new(false),
            is_scratch_permit_taken: Arc::new(AtomicBool::new(false)),
        }
    }

    /// Begins the shutdown by interrupting base backups, checks and seeding. The next call of
    /// [`Self::archive`] releases this server's lease, so that its successor need not wait for it.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Returns whether a new member can get its initial data from the backup: the backup must
    /// belong to the leader's replica set, and be restorable. Uses the cached manifest, so it does
    /// not block.
    pub fn can_seed(&self, leader: u64, term: Term) -> bool {
        let Some(manifest) = self.repository.cached_manifest() else { return false };

        // A backup from before a forced reconfiguration can contain writes that were discarded.
        let has_same_history = incarnation_of(Term(manifest.writer.term)) == incarnation_of(term);
        has_same_history
            && manifest.writer.members.contains(&leader)
            && manifest.can_restore_latest()
    }

    /// Seeds this new member by restoring the latest state into its store.
    ///
    /// Returns `None` until the primary has added this member to the manifest. That proves that the
    /// backup belongs to this replica set, and not to a clone of it.
    pub fn seed(&self) -> BackupResult<Option<RestorePoint>> {
        let manifest = self.repository.manifest()?;
        if !self.is_listed_member(&manifest) {
            return Ok(None);
        }

        let source = manifest.latest_source().ok_or(BackupError::NoBackup)?;
        let plan = RestorePlan::from_source(&self.repository, source, RestoreTarget::Latest);
        let point = plan.run(&self.source.documents, &mut |_, _| self.check_running())?;
        Ok(Some(point))
    }

    /// Tries to acquire the permit for a temporary restore. Returns `None` while it is in use.
    pub fn scratch_permit(&self) -> Option<ScratchPermit> {
        let was_taken = self.is_scratch_permit_taken.swap(true, Ordering::Acquire);
        if was_taken {
            return None;
        }
        Some(ScratchPermit { is_taken: self.is_scratch_permit_taken.clone() })
    }

    /// Restores the state at `target` into a temporary store, which holds `permit` until it is
    /// dropped.
    pub fn restore_temporarily(
        &self,
        permit: ScratchPermit,
        target: RestoreTarget,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<TemporaryRestore> {
        // Reject another cluster's backup, since the user's privileges apply only to this cluster.
        let manifest = self.repository.manifest()?;
        if !self.is_listed_member(&manifest) {
            return Err(BackupError::Conflict(OwnershipConflict::DifferentMembers));
        }

        let plan = RestorePlan::new(&self.repository, target)?;
        let mut store = (self.source.scratch)()?;
        store.guard = Box::new(ScratchGuard { _files: store.guard, _permit: permit });

        let point = plan.run(&store.documents, progress)?;
        Ok(TemporaryRestore { store, point })
    }

    /// Returns the Unix time in milliseconds.
    pub(crate) fn now(&self) -> i64 {
        (self.source.clock)()
    }

    fn applied_index(&self) -> u64 {
        self.source.documents.applied().index.0
    }

    fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Fails with `Interrupted` if the service is shutting down.
    fn check_running(&self) -> BackupResult<()> {
        if self.is_stopping() { Err(BackupError::Interrupted) } else { Ok(()) }
    }

    /// Returns whether `manifest` names this process as the writer of the backup.
    fn is_writer(&self, manifest: &Manifest) -> bool {
        manifest.writer.token.process == self.source.process
    }

    /// Returns whether `manifest` lists this server as a member of the backed-up replica set.
    fn is_listed_member(&self, manifest: &Manifest) -> bool {
        manifest.writer.members.contains(&self.source.node)
    }

    /// Uploads a new object, and returns its unique name: `<directory>/<epoch>-<process>-<number>`.
    fn upload(&self, token: FencingToken, directory: &str, content: &[u8]) -> BackupResult<String> {
        debug_assert_eq!(token.process, self.source.process);

        let number = self.next_object_number.fetch_add(1, Ordering::Relaxed);
        let object = format!("{directory}/{:06}-{:016x}-{number:09}", token.epoch, token.process);
        debug_assert_eq!(epoch_of(&object), Some(token.epoch));

        self.repository.write(&object, content)?;
        Ok(object)
    }

    /// Atomically applies `change` to the manifest, and returns the new manifest. Fails with
    /// `NotWriter` if the manifest's fencing token is no longer `token`.
    fn commit(
        &self,
        token: FencingToken,
        mut change: impl FnMut(&mut Manifest) -> BackupResult<()>,
    ) -> BackupResult<Arc<Manifest>> {
        self.repository.update(|manifest| {
            if manifest.writer.token != token {
                return Err(BackupError::NotWriter);
            }
            change(manifest)
        })
    }
}

/// Parses the fencing epoch from an object's name. Returns `None` if the name is not in Quire's
/// format.
fn epoch_of(object: &str) -> Option<u64> {
    let fields: Vec<&str> = object.split(['/', '-']).collect();
    let [_directory, epoch, process, number] = fields[..] else { return None };
    if process.len() != 16 || number.parse::<u64>().is_err() {
        return None;
    }
    epoch.parse().ok()
}
