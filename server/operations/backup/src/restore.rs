//! Point-in-time restore: loads a base backup, and replays the archived log up to the target.

use crate::manifest::{BaseBackup, LogSegment, Manifest, StoredChunk, Timeline};
use crate::parallel::for_each_ordered;
use crate::{BackupError, BackupResult, Repository, RestorePoint, RestoreTarget};
use quire_documents::{BaseChunk, Documents, FORMAT_VERSION, FormatVersion};
use quire_log::{Entry, LogIndex, StateMachine, decode_entries};

/// Limits the memory for decoded entries.
const APPLY_BATCH_ENTRIES: usize = 1024;

/// Receives the name of the current phase and its completed fraction. An error stops the operation.
pub type RestoreProgress<'a> = dyn FnMut(&'static str, f64) -> BackupResult<()> + 'a;

pub struct RestorePlan<'a> {
    pub(crate) repository: &'a Repository,
    pub(crate) timeline: Timeline,
    pub(crate) base: BaseBackup,
    pub(crate) target: RestoreTarget,
}

impl<'a> RestorePlan<'a> {
    /// Chooses the base backup. Fails if the archive does not cover the target.
    pub fn new(repository: &'a Repository, target: RestoreTarget) -> BackupResult<RestorePlan<'a>> {
        let manifest = repository.manifest()?;
        let mut candidates = manifest.timelines.iter().filter_map(|timeline| {
            let is_early = |base: &&BaseBackup| !target.is_before(base.position.point);
            // Try a damaged base backup as a last resort, since it may have been repaired.
            let intact = manifest.intact_bases(timeline).rfind(is_early);
            Some((timeline, intact.or_else(|| timeline.bases.iter().rfind(is_early))?))
        });
        let chosen = match target {
            RestoreTarget::Latest => candidates.next_back(),
            // Timelines overlap after a clock step. The one that starts earlier spans the step.
            RestoreTarget::Millis(_) => {
                candidates.filter(|(timeline, _)| !target.is_after(timeline.head.point)).max_by_key(
                    |(timeline, _)| timeline.bases.first().map(|it| it.position.point.millis),
                )
            }
            RestoreTarget::ClusterTime(time) => candidates.find(|(timeline, base)| {
                let is_skipped =
                    target.is_after(base.position.point) && time.0 < timeline.takeover_time;
                !target.is_after(timeline.head.point) && !is_skipped
            }),
        };
        let (timeline, base) = chosen.ok_or_else(|| not_restorable(&manifest, target))?;
        Ok(RestorePlan { repository, timeline: timeline.clone(), base: base.clone(), target })
    }

    /// Returns whether the target is the latest state, but there are later writes that cannot be
    /// restored because their first base backup is incomplete.
    pub fn is_outdated(&self) -> bool {
        let newest = self.repository.cached_manifest().and_then(|it| Some(it.timelines.last()?.id));
        self.target == RestoreTarget::Latest && newest != Some(self.timeline.id)
    }

    /// Replaces the content of `documents`, and returns the point reached. The caller must flush.
    /// After an error the store is either marked as incomplete, or holds an earlier state.
    pub fn run(
        self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<RestorePoint> {
        self.load_base(documents, progress)?;
        self.replay_to_target(documents, progress)
    }

    pub(crate) fn replay_to_target(
        mut self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<RestorePoint> {
        let end = self.timeline.head;
        let reached = self.replay(documents, end.index, progress)?;
        Ok(match self.target {
            RestoreTarget::Latest => end.point,
            RestoreTarget::Millis(millis) => RestorePoint { millis, ..reached },
            RestoreTarget::ClusterTime(_) => reached,
        })
    }

    pub(crate) fn load_base(
        &self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<()> {
        let loaded = self.load_chunks(documents, progress);
        if let Err(BackupError::Damaged { .. }) = loaded {
            let manifest = self.repository.manifest()?;
            let mut bases = manifest.timelines.iter().flat_map(|timeline| &timeline.bases);
            bases.find(|base| base.object == self.base.object).ok_or_else(expired)?;
        }
        loaded
    }

    pub(crate) fn chunks(&self) -> BackupResult<Vec<StoredChunk>> {
        if !(FORMAT_VERSION..=FormatVersion::newest().0.into()).contains(&self.base.data_format) {
            return Err(BackupError::UnsupportedFormat("data", self.base.data_format));
        }
        self.repository.read_list(&self.base.object)
    }

    fn load_chunks(
        &self,
        documents: &Documents,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<()> {
        let chunks = self.chunks()?;
        documents.begin_install()?;
        let fetch = |(at, StoredChunk { object, .. }): (u32, &StoredChunk)| {
            let chunk = BaseChunk::decode(&self.repository.read(object)?);
            Ok((at, chunk.map_err(|why| BackupError::corrupt(object, why))?))
        };
        for_each_ordered(self.repository.threads, (1..).zip(&chunks), fetch, |(at, chunk)| {
            documents.load_base_chunk(&chunk)?;
            progress("Loading the base backup", f64::from(at) / chunks.len() as f64)
        })?;
        Ok(documents.finish_base(self.base.position.applied())?)
    }

    /// Applies the entries up to the target, but none after the index `last`.
    pub(crate) fn replay(
        &mut self,
        documents: &Documents,
        last: u64,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<RestorePoint> {
        let (mut reached, mut failed_object) = (self.base.position.point, None);
        loop {
            let replayed = self.replay_segments(documents, last, &mut reached, progress);
            // The writer may have merged the segment into another one and deleted it.
            if let Err(BackupError::Damaged { object, .. }) = &replayed
                && failed_object.replace(object.clone()).as_ref() != Some(object)
            {
                let (manifest, applied) = (self.repository.manifest()?, documents.applied().index);
                let continues = |it: &&Timeline| it.id == self.timeline.id && it.start <= applied.0;
                let timeline = manifest.timelines.iter().find(continues).ok_or_else(expired)?;
                self.timeline.segments.clone_from(&timeline.segments);
                continue;
            }
            return replayed.map(|()| reached);
        }
    }

    fn replay_segments(
        &self,
        documents: &Documents,
        last: u64,
        reached: &mut RestorePoint,
        progress: &mut RestoreProgress<'_>,
    ) -> BackupResult<()> {
        let (repository, applied) = (self.repository, documents.applied().index.0);
        let segments = repository.leaf_segments(&self.timeline.segments, &mut |it| {
            Ok(it.last > applied && it.first <= last && self.target.is_after(it.before))
        })?;
        let fetch = |(at, segment)| Ok((at, read_entries(repository, segment)?));
        for_each_ordered(repository.threads, (1..).zip(&segments), fetch, |(at, entries)| {
            let (applied, mut wanted) = (documents.applied().index, Vec::new());
            for entry in entries.into_iter().filter(|entry| entry.index > applied) {
                let point = reached.after(&entry)?;
                if entry.index.0 > last || self.target.is_before(point) {
                    break;
                }
                *reached = point;
                wanted.push(entry);
            }
            wanted.chunks(APPLY_BATCH_ENTRIES).try_for_each(|batch| documents.apply(batch))?;
            progress("Replaying the log", f64::from(at) / segments.len() as f64)
        })
    }
}

fn read_entries(repository: &Repository, segment: &LogSegment) -> BackupResult<Vec<Entry>> {
    decode_entries(LogIndex(segment.first), &repository.read(&segment.object)?.into())
        .filter(|entries| entries.last().is_some_and(|last| last.index.0 == segment.last))
        .ok_or_else(|| BackupError::corrupt(&segment.object, "unexpected log entries"))
}

fn expired() -> BackupError {
    BackupError::NotRestorable("part of the backup expired while it was being read".to_owned())
}

fn not_restorable(manifest: &Manifest, target: RestoreTarget) -> BackupError {
    let ranges = manifest.summary().ranges;
    let before = ranges.iter().map(|range| range.to).rfind(|end| target.is_after(*end));
    let after = ranges.iter().map(|range| range.from).find(|start| target.is_before(*start));
    let reason = match (before, after) {
        (None, None) if ranges.is_empty() => return BackupError::NoBackup,
        (None, None) => "the backup of that time, before a takeover, no longer exists".to_owned(),
        (None, Some(oldest)) => format!("the oldest restorable time is {oldest}"),
        (Some(latest), None) => format!("the latest restorable time is {latest}"),
        (Some(from), Some(to)) => format!("the backup has a gap between {from} and {to}"),
    };
    BackupError::NotRestorable(format!("cannot restore to {target}: {reason}"))
}
