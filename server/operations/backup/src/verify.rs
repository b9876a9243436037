//! Full verification of a backup, as run by `quired backup verify`.
//!
//! 1. Every object is downloaded, and its checksum is verified.
//! 2. Every base backup is restored into a temporary store. The store's hash must equal the *state
//!    hash* that the server computed from its own data when it took the base backup.
//! 3. The log is replayed from each base backup to the next, and must produce that one's state
//!    hash.

use crate::integrity::Inventory;
use crate::manifest::{BackupDamage, BaseBackup, Manifest, RestoreSource};
use crate::{
    BackupError, BackupResult, Repository, RestorePlan, RestoreProgress, RestoreTarget,
    Verification,
};
use quire_documents::Documents;

/// A function that creates an empty temporary store to restore into.
pub type ScratchSpace = dyn Fn() -> BackupResult<ScratchStore> + Send + Sync;

/// A temporary store whose files are deleted when it is dropped.
pub struct ScratchStore {
    pub documents: Documents,
    /// A guard that deletes the store's files when it is dropped. It must be the last field, so
    /// that the store is closed first.
    pub guard: Box<dyn Send + Sync>,
}

/// The result of verifying a backup.
#[derive(Clone, Debug, Default)]
pub struct VerifyReport {
    /// The number of objects that were checked.
    pub objects: usize,
    /// The number of base backups that were restored.
    pub bases: usize,
    /// The number of log entries that were replayed.
    pub entries: u64,
    /// One error for each missing or corrupt object. Empty if the verification passed.
    pub problems: Vec<BackupError>,
    /// The error that prevented saving this result in the manifest, such as read-only credentials.
    pub unrecorded: Option<BackupError>,
}

/// Verifies the whole backup, and saves the result in the manifest. Running servers show that
/// result in their status, and take a new base backup if the verification failed.
pub fn verify(
    repository: &Repository,
    scratch: &ScratchSpace,
    now_millis: i64,
    progress: &mut RestoreProgress<'_>,
) -> BackupResult<VerifyReport> {
    let first_pass = read_all_objects(repository, progress)?;

    // A running server may have merged or expired objects while they were being read. Count an
    // object as damaged only if the current manifest still references it, and it fails again.
    let manifest = repository.manifest()?;
    let is_suspect = |object: &str| Ok(first_pass.damage.includes(object));
    let damage = Inventory::take(repository, &manifest, is_suspect)?.damage;

    let mut report = VerifyReport { objects: first_pass.objects.len(), ..VerifyReport::default() };
    for (object, problem) in damage.objects.clone() {
        report.problems.push(BackupError::Damaged { object, problem });
    }

    if report.problems.is_empty() {
        let outcome = repository
            .check_spare()
            .and_then(|()| restore_all(repository, &manifest, scratch, &mut report, progress));
        match outcome {
            Ok(()) => {}
            Err(problem @ BackupError::Damaged { .. }) => report.problems.push(problem),
            Err(error) => return Err(error),
        }
    }

    let error = report.problems.first().map(ToString::to_string);
    let verification = Verification { millis: now_millis, error };
    report.unrecorded = save_result(repository, &verification, &damage).err();
    Ok(report)
}

/// Downloads every object that the manifest references, and verifies its checksum.
fn read_all_objects(
    repository: &Repository,
    progress: &mut RestoreProgress<'_>,
) -> BackupResult<Inventory> {
    let manifest = repository.manifest()?;
    let total = repository.list()?.len().max(1);
    if manifest.all_bases().next().is_none() {
        return Err(BackupError::NoBackup);
    }

    let mut checked = 0;
    Inventory::take(repository, &manifest, |_| {
        checked += 1;
        progress("Checking objects", f64::from(checked) / total as f64)?;
        Ok(true)
    })
}

/// Restores each base backup into a temporary store, and replays the log up to the next base
/// backup. Checks the data against the recorded state hashes, and counts the work in `report`.
fn restore_all(
    repository: &Repository,
    manifest: &Manifest,
    scratch: &ScratchSpace,
    report: &mut VerifyReport,
    progress: &mut RestoreProgress<'_>,
) -> BackupResult<()> {
    for timeline in &manifest.timelines {
        for (number, base) in timeline.bases.iter().enumerate() {
            let store = scratch()?;
            let source = RestoreSource { timeline, base };
            let mut plan = RestorePlan::from_source(repository, source, RestoreTarget::Latest);

            plan.load_base(&store.documents, progress)?;
            check_state_hash(&store.documents, base, "its chunks", progress)?;

            let next_base = timeline.bases.get(number + 1);
            let last_index = next_base.map_or(timeline.head.index, |next| next.position.index);
            plan.replay(&store.documents, last_index, progress)?;
            if let Some(next_base) = next_base {
                check_state_hash(&store.documents, next_base, "the replayed log", progress)?;
            }

            report.bases += 1;
            report.entries += last_index.saturating_sub(base.position.index);
        }
    }
    Ok(())
}

/// Checks that the restored `documents` have the state hash that is recorded for `base`. `origin`
/// says where the restored data came from, for the error message.
fn check_state_hash(
    documents: &Documents,
    base: &BaseBackup,
    origin: &str,
    progress: &mut RestoreProgress<'_>,
) -> BackupResult<()> {
    let state_hash = documents.view().interruptible_state_hash(|hashed_bytes| {
        progress("Comparing state hashes", hashed_bytes as f64 / base.bytes.max(1) as f64)
    })?;

    if state_hash != base.state_hash {
        let reason = format!("its state hash differs from that of {origin}");
        return Err(BackupError::corrupt(&base.object, reason));
    }
    Ok(())
}

fn save_result(
    repository: &Repository,
    verification: &Verification,
    damage: &BackupDamage,
) -> BackupResult<()> {
    repository.update(|manifest| {
        manifest.verification = Some(verification.clone());
        manifest.damage = damage.clone();
        Ok(())
    })?;
    Ok(())
}
