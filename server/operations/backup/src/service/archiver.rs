//! Log archiving: appends the applied log entries to the current timeline.

use super::ownership::{ArchiveHead, CloneEvidence};
use super::{BackupService, Leadership};
use crate::manifest::{ArchivedPosition, LogSegment, Manifest, Timeline};
use crate::parallel::for_each_ordered;
use crate::repository::LOG;
use crate::{BackupError, BackupResult};
use quire_log::{Entry, LogError, StateMachine, encode_entries};
use std::sync::Arc;

/// Without new entries, the writer still updates the manifest to extend the restorable range and
/// its lease. After a minute without entries it does so less often, because requests cost money.
const IDLE_AFTER_MILLIS: u64 = 60_000;
const IDLE_INTERVAL_MILLIS: i64 = 10_000;

/// How long a lease lasts beyond the time at which the next update is due.
pub(super) const LEASE_MARGIN_MILLIS: i64 = 3_000;

const CLOCK_SKEW_MILLIS_MAX: i64 = 5_000;

#[derive(Default)]
pub(super) struct ArchiverState {
    evidence: CloneEvidence,
    appended_millis: i64,
}

impl BackupService {
    /// Archives all entries applied so far, if this member is the leader or still the writer.
    /// Otherwise only refreshes the status.
    pub fn archive(&self, leadership: Option<&Leadership>) {
        let mut state = self.archiver.lock();
        let (started, applied) = (self.now(), self.source.documents.applied().index);
        let request = self.progress.lock().take_request();
        let takes_over = request.as_ref().is_some_and(|request| request.takes_over);
        let outcome = self.prepare(leadership, takes_over, &mut state);
        let outcome = outcome.and_then(|manifest| self.append(manifest, leadership, &mut state));
        let outcome =
            outcome.and_then(|()| leadership.map_or(Ok(()), |_| self.follow_clock_step()));
        self.note_archived(outcome, leadership.is_some(), (started, applied), request);
    }

    /// Times within a timeline never decrease, so a clock that was set back needs a new one.
    fn follow_clock_step(&self) -> BackupResult<()> {
        let (manifest, now) = (self.repository.cached_manifest().unwrap_or_default(), self.now());
        let is_ahead = |it: &&Timeline| it.head.point.millis > now + CLOCK_SKEW_MILLIS_MAX;
        let Some(old) = manifest.timelines.last().filter(is_ahead) else { return Ok(()) };
        self.commit(manifest.writer.token, |manifest| {
            manifest.start_timeline(
                ArchivedPosition::new(old.head.applied(), now),
                old.head_checksum,
                0,
            );
            Ok(())
        })?;
        tracing::warn!(
            target: "STORAGE",
            id = 7_300_007,
            archivedUntil = %old.head.point,
            "The clock is behind the backup; use cluster times to restore the period in which a \
             clock was wrong"
        );
        Ok(())
    }

    /// Returns the manifest, after creating, repairing or claiming it as needed.
    fn prepare(
        &self,
        leadership: Option<&Leadership>,
        takes_over: bool,
        state: &mut ArchiverState,
    ) -> BackupResult<Arc<Manifest>> {
        let repository = &self.repository;
        let Some(leadership) = leadership else { return repository.manifest() };
        let was_writer = repository.cached_manifest().is_some_and(|it| self.is_writer(&it));
        match repository.manifest() {
            Ok(manifest) => {
                if manifest.writer.term == leadership.term.0 && self.can_append(&manifest)? {
                    return Ok(manifest);
                }
            }
            Err(BackupError::NoBackup) => {
                repository.create()?;
                if repository.cached_manifest().is_some_and(|it| it.current_base().is_some()) {
                    tracing::error!(target: "STORAGE", id = 7_300_008, "The backup has been deleted; starting a new one");
                }
            }
            Err(error @ BackupError::Damaged { .. }) if was_writer => {
                repository.repair_manifest()?;
                tracing::error!(target: "STORAGE", id = 7_300_002, error = %error, "Rewrote the damaged backup manifest");
            }
            Err(error) => return Err(error),
        }
        self.claim(leadership, takes_over, &mut state.evidence)
    }

    fn can_append(&self, manifest: &Manifest) -> BackupResult<bool> {
        match manifest.timelines.last().filter(|_| self.is_writer(manifest)) {
            Some(timeline) => Ok(self.compare_head(timeline)? == ArchiveHead::Matches),
            None => Ok(false),
        }
    }

    /// A former leader may append too: applied entries are committed, so they are the same on
    /// every member.
    pub(super) fn append(
        &self,
        manifest: Arc<Manifest>,
        leadership: Option<&Leadership>,
        state: &mut ArchiverState,
    ) -> BackupResult<()> {
        let (Some(timeline), true) = (manifest.timelines.last(), self.can_append(&manifest)?)
        else {
            return Err(BackupError::NotWriter);
        };
        let (token, last) = (manifest.writer.token, self.source.documents.applied().index.0);
        let (mut next, now) = (timeline.head.index + 1, self.now());
        if next <= last {
            state.appended_millis = now;
        }
        let is_idle = now.abs_diff(state.appended_millis) >= IDLE_AFTER_MILLIS;
        let interval = if is_idle { IDLE_INTERVAL_MILLIS } else { 0 };
        let is_stopping = self.check_running().is_err();
        let renew = |manifest: &mut Manifest| {
            let lease = self.now().saturating_add(interval + LEASE_MARGIN_MILLIS);
            manifest.writer.lease_millis = if is_stopping { 0 } else { lease };
            if let (Some(leadership), Some(timeline)) = (leadership, manifest.timelines.last_mut())
                && timeline.head.index >= last
            {
                timeline.head.point.millis = timeline.head.point.millis.max(leadership.millis);
                manifest.writer.members.clone_from(&leadership.members);
            }
            Ok(())
        };
        if next > last {
            let left = manifest.writer.lease_millis.saturating_sub(now + LEASE_MARGIN_MILLIS);
            let is_due = leadership.is_some() && !(1..=interval).contains(&left);
            return if is_due || is_stopping {
                self.commit(token, renew).map(drop)
            } else {
                Ok(())
            };
        }
        let batches = std::iter::from_fn(|| {
            let read = (next <= last)
                .then(|| self.source.log.read(next..=last, self.options.segment_bytes))?;
            if let Err(LogError::Corruption(_)) = read {
                *self.corrupt_after.lock() = Some(next - 1);
            }
            let end = read.as_ref().ok().and_then(|entries| entries.last());
            next = end.map_or(last, |entry| entry.index.0) + 1;
            Some(read)
        });
        let upload = |entries: Result<Vec<Entry>, _>| {
            let entries = entries?;
            let content = encode_entries(&entries);
            Ok((self.upload(token, LOG, &content)?, content.len() as u64, entries))
        };
        for_each_ordered(self.repository.threads, batches, upload, |(object, bytes, entries)| {
            let add = |manifest: &mut Manifest| {
                add_segment(manifest, object.clone(), bytes, &entries)?;
                renew(manifest)
            };
            self.commit(token, add).map(drop)
        })
    }
}

fn add_segment(
    manifest: &mut Manifest,
    object: String,
    bytes: u64,
    entries: &[Entry],
) -> BackupResult<()> {
    let (Some(timeline), Some(first), Some(end)) =
        (manifest.timelines.last_mut(), entries.first(), entries.last())
    else {
        return Err(BackupError::local("the log lacks applied entries"));
    };
    let (first, last, before) = (first.index.0, end.index.0, timeline.head.point);
    if first != timeline.head.index + 1 {
        return Err(BackupError::NotWriter);
    }
    let point = entries.iter().try_fold(before, |point, entry| point.after(entry))?;
    timeline.head = ArchivedPosition { index: last, term: end.term.0, point };
    timeline.head_checksum = Some(crc32c::crc32c(&end.payload));
    timeline.segments.push(LogSegment { object, first, last, before, bytes, level: 0 });
    Ok(())
}
