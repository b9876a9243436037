//! Log archiving: copies applied Raft log entries to the backup.
//!
//! In each round, the leader makes itself the writer of the backup if necessary, uploads the new
//! entries as segments, and commits each segment to the manifest. Every commit also renews the
//! writer's lease, which shows other servers that the writer is still running.
//!
//! Invariant: a timeline is a gapless sequence of committed entries from one history.
//!
//! - Only applied entries are archived. They are committed, so no election can undo them.
//! - A member appends only if its own log matches the last archived entry.
//! - Segments are uploaded in parallel, but a segment is committed only if it directly follows the
//!   last archived entry.

use super::ownership::{ArchiveHead, CloneEvidence, LEASE_MARGIN_MILLIS};
use super::status::ArchiveRound;
use super::{BackupService, Leadership};
use crate::manifest::{ArchivedPosition, FencingToken, LogSegment, Manifest, Timeline};
use crate::parallel::for_each_ordered;
use crate::repository::LOG;
use crate::{BackupError, BackupResult};
use quire_log::{Entry, LogError, LogIndex, encode_entries};
use std::sync::Arc;

/// The time without new log entries after which the database counts as idle.
const IDLE_AFTER_MILLIS: u64 = 60_000;

/// The interval between lease renewals while the database is idle. Renewing less often than in
/// every round saves requests, which object stores charge for.
const IDLE_INTERVAL_MILLIS: i64 = 10_000;

/// The tolerated clock skew between members. If the backup's latest time is further ahead of the
/// local clock, the clock is assumed to have been set back.
const CLOCK_SKEW_MILLIS_MAX: i64 = 5_000;

/// The state that log archiving keeps between rounds.
#[derive(Default)]
pub(super) struct ArchiverState {
    evidence: CloneEvidence,
    /// The Unix time of the last archiving round that found new log entries.
    last_active_millis: i64,
}

/// The update that accompanies every commit of an archiving round: it renews the writer's lease,
/// and extends the restorable period to the present.
struct Heartbeat<'a> {
    leadership: Option<&'a Leadership>,
    /// The index of the last log entry that this round archives.
    last_index: u64,
    /// The time until the lease must be renewed again, or 0 to renew it in every round.
    interval_millis: i64,
    /// Whether to release the lease instead of renewing it, because the server is shutting down.
    releases_lease: bool,
}

impl Heartbeat<'_> {
    /// Returns whether the lease must be renewed or released now, even without new log entries.
    fn is_due(&self, manifest: &Manifest, now: i64) -> bool {
        // Also renew a lease whose renewal time is implausibly far ahead, as after the clock was
        // set back.
        let until_renewal = manifest.writer.lease_millis.saturating_sub(now + LEASE_MARGIN_MILLIS);
        let can_wait = (1..=self.interval_millis).contains(&until_renewal);
        self.releases_lease || (self.leadership.is_some() && !can_wait)
    }

    fn apply(&self, manifest: &mut Manifest, now: i64) {
        let lease_end = now.saturating_add(self.interval_millis + LEASE_MARGIN_MILLIS);
        manifest.writer.lease_millis = if self.releases_lease { 0 } else { lease_end };

        // The leader has now archived every write from before its Raft read barrier, so the time of
        // that barrier becomes restorable.
        if let Some(leadership) = self.leadership
            && let Some(timeline) = manifest.timelines.last_mut()
            && timeline.head.index >= self.last_index
        {
            timeline.extend_to(leadership.millis);
            manifest.writer.members.clone_from(&leadership.members);
        }
    }
}

/// A log segment that is in the bucket, but not yet in the manifest.
struct UploadedSegment {
    object: String,
    bytes: u64,
    entries: Vec<Entry>,
}

impl BackupService {
    /// Runs one round of log archiving. The outcome is reported through [`Self::status`].
    ///
    /// The leader passes its `leadership`, and archives all entries applied so far. A former leader
    /// keeps archiving until its successor claims the backup. Other members only read the manifest.
    pub fn archive(&self, leadership: Option<&Leadership>) {
        let mut state = self.archiver.lock();
        let round = ArchiveRound {
            started_millis: self.now(),
            applied: LogIndex(self.applied_index()),
            is_leader: leadership.is_some(),
        };

        let request = self.progress.lock().take_new_request();
        let takes_over = request.as_ref().is_some_and(|request| request.takes_over);

        let outcome = self.try_archive(leadership, takes_over, &mut state);
        self.record_archive_round(round, outcome, request);
    }

    fn try_archive(
        &self,
        leadership: Option<&Leadership>,
        takes_over: bool,
        state: &mut ArchiverState,
    ) -> BackupResult<()> {
        let Some(leadership) = leadership else {
            let manifest = self.repository.manifest()?;
            return self.append(&manifest, None, state);
        };

        let manifest = self.become_writer(leadership, takes_over, &mut state.evidence)?;
        self.append(&manifest, Some(leadership), state)?;
        self.handle_backward_clock_step()
    }

    /// Ensures that this leader is the writer of the backup, and returns the manifest. Creates the
    /// manifest in an empty destination, and repairs a damaged one if this process wrote it last.
    fn become_writer(
        &self,
        leadership: &Leadership,
        takes_over: bool,
        evidence: &mut CloneEvidence,
    ) -> BackupResult<Arc<Manifest>> {
        let was_writer =
            self.repository.cached_manifest().is_some_and(|manifest| self.is_writer(&manifest));

        match self.repository.manifest() {
            Ok(manifest) => {
                let is_same_term = manifest.writer.term == leadership.term.0;
                if is_same_term && self.appendable_timeline(&manifest)?.is_some() {
                    return Ok(manifest);
                }
            }
            Err(BackupError::NoBackup) => self.create_backup()?,
            Err(error @ BackupError::Damaged { .. }) if was_writer => {
                self.repository.repair_manifest()?;
                tracing::error!(
                    target: "STORAGE",
                    id = 7_300_002,
                    error = %error,
                    "Rewrote the damaged backup manifest"
                );
            }
            Err(error) => return Err(error),
        }

        self.claim(leadership, takes_over, evidence)
    }

    /// Initialises an empty destination. Logs an error if this process has seen a backup there
    /// before.
    fn create_backup(&self) -> BackupResult<()> {
        self.repository.create()?;

        let previous = self.repository.cached_manifest();
        if previous.is_some_and(|manifest| manifest.can_restore_latest()) {
            tracing::error!(
                target: "STORAGE",
                id = 7_300_008,
                "The backup has been deleted; starting a new one"
            );
        }
        Ok(())
    }

    /// Returns the current timeline if this process may append to it: the process must be the
    /// writer of the backup, and its log must match the last archived entry.
    fn appendable_timeline<'a>(
        &self,
        manifest: &'a Manifest,
    ) -> BackupResult<Option<&'a Timeline>> {
        let Some(timeline) = manifest.timelines.last() else { return Ok(None) };
        let can_append =
            self.is_writer(manifest) && self.compare_head(timeline)? == ArchiveHead::Matches;
        Ok(can_append.then_some(timeline))
    }

    /// Archives the applied log entries that the backup lacks, and renews the writer's lease.
    ///
    /// A member that is no longer the leader passes `None` for `leadership`. That is safe, because
    /// applied entries are the same on every member.
    pub(super) fn append(
        &self,
        manifest: &Manifest,
        leadership: Option<&Leadership>,
        state: &mut ArchiverState,
    ) -> BackupResult<()> {
        let timeline = self.appendable_timeline(manifest)?.ok_or(BackupError::NotWriter)?;
        let token = manifest.writer.token;
        let last_index = self.applied_index();
        let now = self.now();

        let has_new_entries = timeline.head.index < last_index;
        if has_new_entries {
            state.last_active_millis = now;
        }

        let is_idle = now.abs_diff(state.last_active_millis) >= IDLE_AFTER_MILLIS;
        let heartbeat = Heartbeat {
            leadership,
            last_index,
            interval_millis: if is_idle { IDLE_INTERVAL_MILLIS } else { 0 },
            releases_lease: self.is_stopping(),
        };

        if has_new_entries {
            self.append_entries(token, timeline.head.index + 1, &heartbeat)?;
        } else if heartbeat.is_due(manifest, now) {
            self.commit(token, |manifest| {
                heartbeat.apply(manifest, self.now());
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Uploads the log from `first_index` on as segments in parallel, and commits them in log
    /// order.
    fn append_entries(
        &self,
        token: FencingToken,
        first_index: u64,
        heartbeat: &Heartbeat<'_>,
    ) -> BackupResult<()> {
        debug_assert!(first_index <= heartbeat.last_index);
        let batches = self.read_batches(first_index, heartbeat.last_index);
        let upload = |batch: Result<Vec<Entry>, LogError>| self.upload_segment(token, batch?);

        for_each_ordered(self.repository.threads, batches, upload, |segment| {
            self.commit(token, |manifest| {
                add_segment(manifest, &segment)?;
                heartbeat.apply(manifest, self.now());
                Ok(())
            })?;
            Ok(())
        })
    }

    /// Reads the entries `first..=last` from the Raft log, in batches of at most one segment's
    /// size. The iterator ends after an error or an empty batch.
    fn read_batches(
        &self,
        first: u64,
        last: u64,
    ) -> impl Iterator<Item = Result<Vec<Entry>, LogError>> {
        let mut next = first;
        std::iter::from_fn(move || {
            if next > last {
                return None;
            }

            // Remember where the log is corrupt, so that a later round leaves a gap in the backup
            // instead of retrying the same entries forever.
            let batch = self.source.log.read(next..=last, self.options.segment_bytes);
            if let Err(LogError::Corruption(_)) = batch {
                *self.log_corrupt_after.lock() = Some(next - 1);
            }

            next = match batch.as_deref() {
                Ok([.., last_entry]) => last_entry.index.0 + 1,
                Ok([]) | Err(_) => last + 1,
            };
            Some(batch)
        })
    }

    fn upload_segment(
        &self,
        token: FencingToken,
        entries: Vec<Entry>,
    ) -> BackupResult<UploadedSegment> {
        let content = encode_entries(&entries);
        let object = self.upload(token, LOG, &content)?;
        Ok(UploadedSegment { object, bytes: content.len() as u64, entries })
    }

    /// Starts a new timeline if the clock has been set back, because wall-clock times must never
    /// decrease within a timeline.
    fn handle_backward_clock_step(&self) -> BackupResult<()> {
        let Some(manifest) = self.repository.cached_manifest() else { return Ok(()) };
        let Some(timeline) = manifest.timelines.last() else { return Ok(()) };
        let now = self.now();
        if timeline.head.point.millis <= now + CLOCK_SKEW_MILLIS_MAX {
            return Ok(());
        }

        let head = ArchivedPosition::new(timeline.head.applied(), now);
        self.commit(manifest.writer.token, |latest| {
            latest.start_timeline(head, timeline.head_checksum, 0);
            Ok(())
        })?;

        tracing::warn!(
            target: "STORAGE",
            id = 7_300_007,
            archivedUntil = %timeline.head.point,
            "The clock is behind the backup; use cluster times to restore the period in which a \
             clock was wrong"
        );
        Ok(())
    }
}

/// Appends an uploaded segment to the manifest's current timeline. Fails unless the segment
/// directly follows the last archived entry.
fn add_segment(manifest: &mut Manifest, segment: &UploadedSegment) -> BackupResult<()> {
    let missing = || BackupError::local("the log lacks applied entries");
    let timeline = manifest.timelines.last_mut().ok_or_else(missing)?;
    let first = segment.entries.first().ok_or_else(missing)?;
    let last = segment.entries.last().ok_or_else(missing)?;
    if first.index.0 != timeline.head.index + 1 {
        return Err(BackupError::NotWriter);
    }

    let before = timeline.head.point;
    let point = segment.entries.iter().try_fold(before, |point, entry| point.after(entry))?;
    timeline.head = ArchivedPosition { index: last.index.0, term: last.term.0, point };
    timeline.head_checksum = Some(crc32c::crc32c(&last.payload));

    timeline.segments.push(LogSegment {
        object: segment.object.clone(),
        first: first.index.0,
        last: last.index.0,
        before,
        bytes: segment.bytes,
        level: 0,
    });
    Ok(())
}
