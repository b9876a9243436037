//! Verification: reads every object, restores every base backup, and replays the whole log.
//!
//! Each base backup has the state hash that the server computed from its own data. Loading that base
//! backup must produce the hash, and so must replaying the log from the previous one.

use crate::integrity::Inventory;
use crate::manifest::{BaseBackup, Manifest};

use crate::{
    BackupError, BackupResult, Repository, RestorePlan, RestoreProgress, RestoreTarget,
    Verification,
};
use quire_documents::Documents;

/// Creates empty temporary stores.
pub type ScratchSpace = dyn Fn() -> BackupResult<ScratchStore> + Send + Sync;

pub struct ScratchStore {
    pub documents: Documents,
    /// Dropped after `documents`, to delete its files.
    pub guard: Box<dyn Send + Sync>,
}

#[derive(Clone, Debug, Default)]
pub struct VerifyReport {
    pub objects: usize,
    pub bases: usize,
    pub entries: u64,
    /// The missing and corrupt objects. Empty if the verification passed.
    pub problems: Vec<BackupError>,
    /// Why the outcome could not be stored in the manifest, as with read-only credentials.
    pub unrecorded: Option<BackupError>,
}

/// Verifies the backup, and records the outcome for the servers to report and act on.
pub fn verify(
    repository: &Repository,
    scratch: &ScratchSpace,
    now_millis: i64,
    progress: &mut RestoreProgress<'_>,
) -> BackupResult<VerifyReport> {
    let mut report = VerifyReport::default();
    let (manifest, total) = (repository.manifest()?, repository.list()?.len().max(1));
    if manifest.timelines.iter().all(|timeline| timeline.bases.is_empty()) {
        return Err(BackupError::NoBackup);
    }
    let mut read = 0.0;
    let first = Inventory::take(repository, &manifest, |_| {
        read += 1.0;
        progress("Checking objects", read / total as f64).map(|()| true)
    })?;
    report.objects = first.objects.len();
    // Check again, to disregard the objects that the writer has merged or expired in the meantime.
    let manifest = repository.manifest()?;
    let is_suspect = |object: &str| Ok(first.damage.objects.contains_key(object));
    let damage = Inventory::take(repository, &manifest, is_suspect)?.damage;
    let problems = damage.objects.clone().into_iter();
    report
        .problems
        .extend(problems.map(|(object, problem)| BackupError::Damaged { object, problem }));
    if report.problems.is_empty() {
        let spare = repository.check_spare();
        match spare
            .and_then(|()| restore_all(repository, &manifest, scratch, &mut report, progress))
        {
            Err(problem @ BackupError::Damaged { .. }) => report.problems.push(problem),
            other => other?,
        }
    }
    let error = report.problems.first().map(ToString::to_string);
    let recorded = repository.update(|manifest| {
        manifest.verification = Some(Verification { millis: now_millis, error: error.clone() });
        manifest.damage = damage.clone();
        Ok(())
    });
    Ok(VerifyReport { unrecorded: recorded.err(), ..report })
}

fn restore_all(
    repository: &Repository,
    manifest: &Manifest,
    scratch: &ScratchSpace,
    report: &mut VerifyReport,
    progress: &mut RestoreProgress<'_>,
) -> BackupResult<()> {
    for timeline in &manifest.timelines {
        for (at, base) in timeline.bases.iter().enumerate() {
            let (store, next, target) =
                (scratch()?, timeline.bases.get(at + 1), RestoreTarget::Latest);
            let last = next.map_or(timeline.head, |next| next.position).index;
            let mut plan =
                RestorePlan { repository, timeline: timeline.clone(), base: base.clone(), target };
            plan.load_base(&store.documents, progress)?;
            compare(&store.documents, base, "its chunks", progress)?;
            plan.replay(&store.documents, last, progress)?;
            if let Some(next) = next {
                compare(&store.documents, next, "the replayed log", progress)?;
            }
            report.bases += 1;
            report.entries += last.saturating_sub(base.position.index);
        }
    }
    Ok(())
}

fn compare(
    documents: &Documents,
    base: &BaseBackup,
    source: &str,
    progress: &mut RestoreProgress<'_>,
) -> BackupResult<()> {
    let report =
        |bytes| progress("Comparing state hashes", bytes as f64 / base.bytes.max(1) as f64);
    if documents.view().interruptible_state_hash(report)? == base.state_hash {
        return Ok(());
    }
    Err(BackupError::corrupt(&base.object, format!("its state hash differs from that of {source}")))
}
