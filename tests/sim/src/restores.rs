//! Backup invariants: a restore yields the state that the members had at that time, no object is
//! ever damaged, and the backup catches up after the faults end.

use crate::disk::RunDisk;
use crate::options::{MILLI, Micros};
use crate::world::{Event, World};
use quire_backup::{
    BackupError, BackupResult, BackupState, BackupStatus, Repository, RestorePlan, RestoreTarget,
    ScratchStore, verify,
};
use quire_documents::Documents;
use quire_log::StateMachine;
use std::sync::Arc;

/// Exceeds the longest lease that a writer with a skewed clock can leave behind.
const HEALED_WITHIN: Micros = 70_000 * MILLI;

pub fn scratch_store() -> BackupResult<ScratchStore> {
    let documents = RunDisk::empty().open_data().map_err(BackupError::Local)?;
    Ok(ScratchStore { documents, guard: Box::new(()) })
}

impl World {
    fn repository(&self) -> Repository {
        Repository::new(Arc::new(self.bucket.reliable.clone()), None).single_threaded()
    }

    fn restore(&self, target: RestoreTarget) -> BackupResult<Documents> {
        let documents = scratch_store()?.documents;
        RestorePlan::new(&self.repository(), target)?.run(&documents, &mut |_, _| Ok(()))?;
        Ok(documents)
    }

    /// The bucket never loses or corrupts an object, so any damage is a bug.
    pub fn check_undamaged(&self, error: Option<&BackupError>) {
        if let Some(error @ BackupError::Damaged { .. }) = error {
            self.fail(error.to_string());
        }
    }

    /// Restores a random one of the recorded states that the backup claims to cover.
    pub fn check_random_restore(&mut self) {
        self.after(1_000 * MILLI, Event::Restore);
        let ranges = match self.repository().summary() {
            Ok(summary) => summary.ranges,
            Err(error) => return self.check_undamaged(Some(&error)),
        };
        self.bucket.gaps.extend(ranges.iter().rev().skip(1).map(|range| range.to.cluster_time));
        let mut times = self.checks.lock().state_times();
        times.retain(|time| {
            ranges.iter().any(|it| (it.from.cluster_time..=it.to.cluster_time).contains(&time.0))
        });
        let Some(&time) = self.random.pick(&times) else { return };
        match self.restore(RestoreTarget::ClusterTime(time)) {
            Ok(documents) => self.checks.lock().restored(time, &documents),
            Err(error) => self.fail(format!("failed to restore to {time:?}: {error}")),
        }
    }

    pub fn check_backup_heals(&mut self) {
        let is_healed = self.until(self.now + HEALED_WITHIN, |world| {
            world.leader_backup().is_some_and(|(status, documents)| {
                status.state == BackupState::Archiving
                    && status.archived == Some(documents.applied().index)
            })
        });
        let outcome = match self.leader_backup() {
            Some((_, documents)) if is_healed => self.verify_backup(documents),
            other => Err(BackupError::Local(format!("{:?}", other.map(|(status, _)| status)))),
        };
        if let Err(error) = outcome {
            self.fail(format!("the backup did not heal: {error}"));
        }
    }

    fn leader_backup(&self) -> Option<(BackupStatus, &Documents)> {
        let running = self.nodes[self.leader()?].running.as_ref()?;
        Some((running.backup.as_ref()?.service.status(), &running.documents))
    }

    fn verify_backup(&self, leader: &Documents) -> BackupResult<()> {
        if self.restore(RestoreTarget::Latest)?.state_hash()? != leader.state_hash()? {
            return Err(BackupError::local("its latest state differs from the leader's"));
        }
        let report = verify(&self.repository(), &scratch_store, 0, &mut |_, _| Ok(()))?;
        report.problems.into_iter().next().map_or(Ok(()), Err)
    }
}
