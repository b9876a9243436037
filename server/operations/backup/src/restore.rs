//! Point-in-time restore: loads a base backup, and replays the archived log up to the target time.
//!
//! Applying log entries is deterministic, so the result equals the server's data at that time.
//!
//! A restore only reads the backup and takes no lock, so a running server may delete objects that
//! the restore was about to read. On a missing object, the restore therefore rereads the manifest.
//! If log segments were merged, it continues with the merged ones. If the object has expired, the
//! restore fails and says so. Only an object that the backup still needs is reported as damaged.

use crate::manifest::{BaseBackup, Manifest, RestoreSource, StoredChunk, Timeline};
use crate::parallel::for_each_ordered;
use crate::{BackupError, BackupResult, Repository, RestorePoint, RestoreTarget};
use quire_documents::{Documents, FORMAT_VERSION, FormatVersion};
use quire_log::{AppliedPosition, Entry, LogIndex, StateMachine};

/// The maximum number of log entries to apply at once, which bounds the memory for decoding them.
const APPLY_BATCH_ENTRIES: usize = 1024;

/// A progress callback, which receives the name of the current phase and the fraction completed. It
/// can cancel the operation by returning an error.
pub type RestoreProgress<'a> = dyn FnMut(&'static str, f64) -> BackupResult<()> + 'a;

/// A restore that is ready to run: a target time, with the base backup and log that lead to it.
pub struct RestorePlan<'a> {
    repository: &'a Repository,
    timeline: Timeline,
    base: BaseBackup,
    target: RestoreTarget,
}

impl<'a> RestorePlan<'a> {
    /// Reads the manifest, and chooses the base backup from which to restore `target`. Fails if the
    /// backup does not cover that time.
    pub fn new(repository: &'a Repository, target: RestoreTarget) -> BackupResult<RestorePlan<'a>> {
        let manifest = repository.manifest()?;
        match choose_source(&manifest, target) {
            Some(source) => Ok(RestorePlan::from_source(repository, source, target)),
            None => Err(not_restorable(&manifest, target)),
        }
    }

    /// Plans a restore from a given base backup, which must not be newer than `target`.
    pub(crate) fn from_source(
        repository: &'a Repository,
        source: RestoreSource<'_>,
        target: RestoreTarget,
    ) -> RestorePlan<'a> {
        debug_assert!(!target.is_before(source.base.position.point));
        RestorePlan {
            repository,
            timeline: source.timeline.clone(),
            base: source.base.clone(),
            target,
        }
    }

    /// Returns whether the latest state was requested, but this plan restores an older one. That
    /// happens after a gap in the archived log, until the next base backup is complete.
    pub fn is_outdated(&self) -> bool {
        let uses_last_timeline = self.repository.cached_manifest().is_some_and(|manifest| {
            manifest.timelines.last().is_some_and(|last| last.id == self.timeline.id)
        });
        self.target == RestoreTarget::Latest && !uses_last_timeline
    }

    /// Replaces the content of `documents` with the restored data, and returns the point in time
    /// that was reached. The caller must flush the store to make the result durable.
    ///
    /// After an error, the store is either marked as incomplete or holds a consistent earlier
    /// state.
    pub fn run(
        self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<RestorePoint> {
        self.load_base(documents, progress)?;
        self.replay_to_target(documents, progress)
    }

    /// Returns the position of the last log entry that the base backup includes.
    pub(crate) fn base_position(&self) -> AppliedPosition {
        self.base.position.applied()
    }

    /// Downloads the base backup's list of chunks. Fails if this version of Quire cannot read the
    /// format of their data.
    pub(crate) fn read_chunk_list(&self) -> BackupResult<Vec<StoredChunk>> {
        let version = self.base.data_format;
        let supported = FORMAT_VERSION..=FormatVersion::newest().0.into();
        if !supported.contains(&version) {
            return Err(BackupError::UnsupportedFormat { kind: "data", version });
        }

        self.repository.read_list(&self.base.object)
    }

    /// Replaces the content of `documents` with the base backup.
    pub(crate) fn load_base(
        &self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<()> {
        let outcome = self.load_chunks(documents, progress);

        // A missing chunk is not damage if the base backup has expired since the restore began.
        if let Err(BackupError::Damaged { .. }) = outcome {
            let manifest = self.repository.manifest()?;
            if !manifest.all_bases().any(|base| base.object == self.base.object) {
                return Err(expired());
            }
        }
        outcome
    }

    fn load_chunks(
        &self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<()> {
        let chunks = self.read_chunk_list()?;
        documents.begin_install()?;

        let mut loaded = 0;
        let download = |chunk: &StoredChunk| self.repository.read_chunk(&chunk.object);
        for_each_ordered(self.repository.threads, chunks.iter(), download, |chunk| {
            documents.load_base_chunk(&chunk)?;
            loaded += 1;
            progress("Loading the base backup", f64::from(loaded) / chunks.len() as f64)
        })?;

        Ok(documents.finish_base(self.base_position())?)
    }

    /// Replays the log on a store that holds the base backup. Returns the restored point in time.
    pub(crate) fn replay_to_target(
        mut self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<RestorePoint> {
        let head = self.timeline.head;
        let reached = self.replay(documents, head.index, progress)?;

        // No write happened between the last replayed entry and the requested wall-clock time, so
        // report the requested time.
        Ok(match self.target {
            RestoreTarget::Latest => head.point,
            RestoreTarget::Millis(millis) => RestorePoint { millis, ..reached },
            RestoreTarget::ClusterTime(_) => reached,
        })
    }

    /// Applies the archived log up to the target time or up to `last_index`, whichever comes first.
    /// Returns the time of the last applied entry.
    pub(crate) fn replay(
        &mut self,
        documents: &Documents,
        last_index: u64,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<RestorePoint> {
        let mut reached = self.base.position.point;
        let mut last_failed = None;
        loop {
            match self.replay_segments(documents, last_index, &mut reached, progress) {
                Ok(()) => return Ok(reached),
                // The server may have merged the unreadable segment into a larger one. Continue
                // with the current list of segments, unless the same object fails twice in a row.
                Err(BackupError::Damaged { object, .. })
                    if last_failed.as_ref() != Some(&object) =>
                {
                    last_failed = Some(object);
                    self.reload_segments(documents.applied().index)?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Updates the plan's log segments from the current manifest. Fails if entries after `applied`
    /// have expired.
    fn reload_segments(&mut self, applied: LogIndex) -> BackupResult<()> {
        let manifest = self.repository.manifest()?;
        let timeline = manifest
            .timelines
            .iter()
            .find(|timeline| timeline.id == self.timeline.id && timeline.start <= applied.0)
            .ok_or_else(expired)?;

        self.timeline.segments.clone_from(&timeline.segments);
        Ok(())
    }

    /// Downloads and applies the log segments that the store still needs. Keeps `reached` at the
    /// time of the last applied entry, so that the caller can resume after a failed download.
    fn replay_segments(
        &self,
        documents: &Documents,
        last_index: u64,
        reached: &mut RestorePoint,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<()> {
        let applied = documents.applied().index.0;
        let segments = self.repository.leaf_segments(&self.timeline.segments, &mut |segment| {
            let is_in_range = segment.last > applied && segment.first <= last_index;
            Ok(is_in_range && self.target.is_after(segment.before))
        })?;

        let mut replayed = 0;
        let download = |segment| self.repository.read_entries(segment);
        for_each_ordered(self.repository.threads, segments.iter(), download, |entries| {
            *reached = self.apply_entries(documents, entries, last_index, *reached)?;
            replayed += 1;
            progress("Replaying the log", f64::from(replayed) / segments.len() as f64)
        })
    }

    /// Applies one segment's entries, except those that are already applied or lie beyond the
    /// target time or `last_index`. Takes the point in time reached so far, and returns the new
    /// one.
    fn apply_entries(
        &self,
        documents: &Documents,
        entries: Vec<Entry>,
        last_index: u64,
        mut reached: RestorePoint,
    ) -> BackupResult<RestorePoint> {
        let applied = documents.applied().index;
        let mut selected = Vec::new();
        for entry in entries.into_iter().filter(|entry| entry.index > applied) {
            let point = reached.after(&entry)?;
            if entry.index.0 > last_index || self.target.is_before(point) {
                break;
            }
            reached = point;
            selected.push(entry);
        }

        for batch in selected.chunks(APPLY_BATCH_ENTRIES) {
            documents.apply(batch)?;
        }
        Ok(reached)
    }
}

/// Chooses the timeline and base backup for restoring `target`, or `None` if no timeline covers it.
fn choose_source(manifest: &Manifest, target: RestoreTarget) -> Option<RestoreSource<'_>> {
    let mut candidates = manifest.timelines.iter().filter_map(|timeline| {
        let base = choose_base(manifest, timeline, target)?;
        Some(RestoreSource { timeline, base })
    });
    let reaches_target = |source: &RestoreSource<'_>| !target.is_after(source.timeline.head.point);

    match target {
        RestoreTarget::Latest => candidates.next_back(),

        // If the clock jumped ahead and was then set back, two timelines cover the same wall-clock
        // times. Prefer the timeline that starts later, which was written with the corrected clock.
        RestoreTarget::Millis(_) => candidates.filter(reaches_target).max_by_key(|source| {
            source.timeline.bases.first().map(|base| base.position.point.millis)
        }),

        // A cluster that was restored and then took over the backup lacks the original cluster's
        // writes between the restored time and the takeover. Skip its timeline for those times.
        RestoreTarget::ClusterTime(time) => candidates.find(|source| {
            let lacks_writes = target.is_after(source.base.position.point)
                && time.0 < source.timeline.takeover_time;
            reaches_target(source) && !lacks_writes
        }),
    }
}

/// Returns the timeline's newest intact base backup at or before `target`. Falls back to one that
/// is recorded as damaged, since an operator may have repaired it.
fn choose_base<'a>(
    manifest: &'a Manifest,
    timeline: &'a Timeline,
    target: RestoreTarget,
) -> Option<&'a BaseBackup> {
    let is_old_enough = |base: &&BaseBackup| !target.is_before(base.position.point);
    let intact = manifest.intact_bases(timeline).rfind(is_old_enough);
    intact.or_else(|| timeline.bases.iter().rfind(is_old_enough))
}

fn expired() -> BackupError {
    BackupError::NotRestorable("part of the backup expired while it was being read".to_owned())
}

/// Builds the error for a time that the backup does not cover, naming the nearest restorable times.
fn not_restorable(manifest: &Manifest, target: RestoreTarget) -> BackupError {
    let ranges = manifest.summary().ranges;
    if ranges.is_empty() {
        return BackupError::NoBackup;
    }

    let earlier = ranges.iter().map(|range| range.to).rfind(|end| target.is_after(*end));
    let later = ranges.iter().map(|range| range.from).find(|start| target.is_before(*start));
    let reason = match (earlier, later) {
        (None, None) => "the backup of that time, before a takeover, no longer exists".to_owned(),
        (None, Some(oldest)) => format!("the oldest restorable time is {oldest}"),
        (Some(latest), None) => format!("the latest restorable time is {latest}"),
        (Some(from), Some(to)) => format!("the backup has a gap between {from} and {to}"),
    };
    BackupError::NotRestorable(format!("cannot restore to {target}: {reason}"))
}
