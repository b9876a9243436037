//! Decides whether a leader may become the writer of the backup, and so keeps other clusters out.
//!
//! An unrelated or restored cluster is easy to recognise, because its members have different Raft
//! ids. A *clone*, started from a copy of a data directory, has the same ids. It is recognised by
//! its diverging log, or because the original keeps renewing its lease in the manifest.
//!
//! A leader that wants to write applies the first rule that matches:
//!
//! | situation | decision |
//! |---|---|
//! | The backup is empty. | start a timeline |
//! | The writer's replica set shares no member with the leader's. | conflict |
//! | A writer that should have stopped keeps renewing its lease. | conflict |
//! | The archive has entries that the leader should have, but lacks. | conflict |
//! | The archive has a later Raft term. | wait; conflict if it is still the leader next time |
//! | The leader's log continues the archive, after an ordinary election. | continue the timeline |
//! | Another process holds the lease. | wait |
//! | The leader's log continues the archive. | continue the timeline |
//! | The replica set was reconfigured by force. | start a timeline |
//! | The leader has purged entries that are not archived. | start a timeline after a gap |
//! | Otherwise. | wait |
//!
//! An operator's `takeOver` turns "conflict" and "wait" into "start a timeline".
//!
//! Invariant: a timeline never mixes two histories. Only a member whose log matches the last
//! archived entry continues it, and the decision commits by a compare-and-swap on the manifest that
//! it was based on. Neither step relies on a lease, so a wrong clock cannot break the invariant.

use super::{BackupService, Leadership};
use crate::manifest::{ArchiveWriter, ArchivedPosition, FencingToken, Manifest, Timeline};
use crate::{BackupError, BackupResult, OwnershipConflict};
use quire_consensus::incarnation_of;
use quire_log::{Entry, LogError, LogIndex, StateMachine, Term, Timestamp};
use std::sync::Arc;

/// How long the writer's lease remains valid after its renewal is due.
pub(super) const LEASE_MARGIN_MILLIS: i64 = 3_000;

/// The longest plausible lease. A lease that ends further in the future was written with a wrong
/// clock, and is ignored.
const LEASE_MILLIS_MAX: i64 = 60_000;

/// The result of comparing the last archived log entry with this member's Raft log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ArchiveHead {
    /// This member's log has the last archived entry, so the member can continue the archive.
    Matches,
    /// This member has a different entry at the last archived index, so the histories have
    /// diverged.
    Differs,
    /// The archive has entries beyond the last one that this member has applied.
    Ahead,
    /// The next entries to archive have been purged from this member's log, or are corrupt.
    Purged,
}

/// Observations which suggest that this server is a clone of the cluster that owns the backup. They
/// accumulate over repeated attempts to become the backup's writer.
#[derive(Default)]
pub(super) struct CloneEvidence {
    /// The previous writer's lease as first observed. If the lease is extended later, that writer
    /// is still running.
    first_lease: Option<ObservedLease>,
    /// The proof, once found, that another cluster owns the backup. It is remembered because it can
    /// no longer be observed after this member purges its log or the other cluster stops.
    conflict: Option<OwnershipConflict>,
    /// This leader's own Raft term when it last saw that the backup was written in a higher term.
    /// Seeing that twice in one term means that another cluster is writing the backup.
    superseded_term: Option<Term>,
}

#[derive(Clone, Copy)]
struct ObservedLease {
    token: FencingToken,
    end_millis: i64,
}

impl CloneEvidence {
    /// Tracks the lease of a writer that is presumed to have stopped, and records a conflict if the
    /// lease is still being renewed.
    fn observe_lease(&mut self, writer: &ArchiveWriter) {
        let Some(first) = self.first_lease.filter(|first| first.token == writer.token) else {
            self.first_lease =
                Some(ObservedLease { token: writer.token, end_millis: writer.lease_millis });
            return;
        };

        // Tolerate a short extension of the lease, since a killed process's last renewal can arrive
        // late.
        if writer.lease_millis > first.end_millis.saturating_add(LEASE_MARGIN_MILLIS) {
            self.conflict = Some(OwnershipConflict::RunningCopy);
        }
    }

    /// Records that the backup has a higher Raft term than this leader, and returns the error to
    /// report.
    ///
    /// The first time, the leader may just have been deposed. A deposed leader cannot confirm its
    /// leadership again, so a second call in the same term proves that there are two clusters.
    fn observe_later_term(&mut self, own_term: Term) -> BackupError {
        if self.superseded_term == Some(own_term) {
            return BackupError::Conflict(OwnershipConflict::LaterTerm);
        }
        self.superseded_term = Some(own_term);
        BackupError::NotWriter
    }
}

/// The way in which a new writer continues the backup.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// Append to the current timeline.
    Continue,
    /// Start a new timeline, because the backup is empty or this member's log may have diverged
    /// from the archived log.
    NewHistory,
    /// Start a new timeline, because some log entries were lost before they could be archived.
    AfterGap,
}

impl BackupService {
    /// Compares the last archived entry of `timeline` with this member's Raft log.
    pub(super) fn compare_head(&self, timeline: &Timeline) -> BackupResult<ArchiveHead> {
        let head = timeline.head;
        if head.index > self.applied_index() {
            return Ok(ArchiveHead::Ahead);
        }
        if *self.log_corrupt_after.lock() == Some(head.index) {
            return Ok(ArchiveHead::Purged);
        }

        let has_same_term = match self.source.log.term(LogIndex(head.index)) {
            Ok(term) => term == Some(Term(head.term)),
            Err(LogError::Compacted(_)) => return Ok(ArchiveHead::Purged),
            Err(error) => return Err(error.into()),
        };

        // Index and term identify an entry only within one cluster. A clone can have written a
        // different entry with the same index and term, so compare the content too if it is
        // available.
        let has_same_content = match (self.read_local_entry(head.index)?, timeline.head_checksum) {
            (Some(entry), Some(checksum)) => {
                entry.timestamp.0 == head.point.cluster_time
                    && crc32c::crc32c(&entry.payload) == checksum
            }
            _ => true,
        };

        let matches = has_same_term && has_same_content;
        Ok(if matches { ArchiveHead::Matches } else { ArchiveHead::Differs })
    }

    /// Reads one entry from this member's Raft log. Returns `None` if it is purged or corrupt.
    fn read_local_entry(&self, index: u64) -> BackupResult<Option<Entry>> {
        match self.source.log.read(index..=index, 1) {
            Ok(mut entries) => Ok(entries.pop()),
            Err(LogError::Compacted(_) | LogError::Corruption(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Makes this process the writer of the backup, starting a new timeline if its log does not
    /// continue the current one. Returns the updated manifest.
    ///
    /// Fails with `Conflict` if another cluster owns the backup, and with `NotWriter` if the caller
    /// should retry later. `takes_over` overrides both.
    pub(super) fn claim(
        &self,
        leadership: &Leadership,
        takes_over: bool,
        evidence: &mut CloneEvidence,
    ) -> BackupResult<Arc<Manifest>> {
        let mut gap_start = None;
        let manifest = self.repository.update(|manifest| {
            let claim = match self.decide_claim(manifest, leadership, evidence) {
                Ok(claim) => claim,
                Err(BackupError::Conflict(_) | BackupError::NotWriter) if takes_over => {
                    Claim::NewHistory
                }
                Err(error) => return Err(error),
            };

            gap_start = if claim == Claim::AfterGap { manifest.head() } else { None };
            if claim != Claim::Continue {
                self.start_timeline_at_applied(manifest, takes_over)?;
            }
            manifest.writer = self.next_writer(manifest, leadership, claim);
            Ok(())
        })?;
        debug_assert!(self.is_writer(&manifest) && !manifest.timelines.is_empty());
        *evidence = CloneEvidence::default();

        if let Some(gap_start) = gap_start {
            tracing::error!(
                target: "STORAGE",
                id = 7_300_001,
                from = %gap_start.point,
                "The backup has a gap, because log entries were purged before they were archived; \
                 the next base backup ends it"
            );
        }
        Ok(manifest)
    }

    /// Starts a new timeline after the last log entry that this member has applied.
    fn start_timeline_at_applied(
        &self,
        manifest: &mut Manifest,
        takes_over: bool,
    ) -> BackupResult<()> {
        let head = ArchivedPosition::new(self.source.documents.applied(), self.now());
        let checksum =
            self.read_local_entry(head.index)?.map(|entry| crc32c::crc32c(&entry.payload));

        let takeover_seconds = if takes_over { self.now() / 1000 } else { 0 };
        manifest.start_timeline(head, checksum, Timestamp::new(takeover_seconds as u32, 0).0);
        Ok(())
    }

    /// Builds the manifest record that names this process as the writer of the backup.
    fn next_writer(
        &self,
        manifest: &Manifest,
        leadership: &Leadership,
        claim: Claim,
    ) -> ArchiveWriter {
        // Keep the fencing token if this process is already the writer and its log has not diverged
        // from the archive. A new token would needlessly abort a base backup in progress.
        let current = manifest.writer.token;
        let token = if self.is_writer(manifest) && claim != Claim::NewHistory {
            current
        } else {
            FencingToken { epoch: current.epoch + 1, process: self.source.process }
        };

        ArchiveWriter {
            token,
            node: self.source.node,
            term: leadership.term.0,
            members: leadership.members.clone(),
            lease_millis: 0,
        }
    }

    /// Decides whether and how this leader may continue the backup, by the rules in the module
    /// comment. Records any signs of a cloned cluster in `evidence`.
    fn decide_claim(
        &self,
        manifest: &Manifest,
        leadership: &Leadership,
        evidence: &mut CloneEvidence,
    ) -> BackupResult<Claim> {
        let Some(timeline) = manifest.timelines.last() else { return Ok(Claim::NewHistory) };
        let writer = &manifest.writer;
        if writer.members.is_disjoint(&leadership.members) {
            return Err(BackupError::Conflict(OwnershipConflict::DifferentMembers));
        }

        let head = self.compare_head(timeline)?;
        let archived_term = Term(writer.term.max(timeline.head.term));
        let was_force_reconfigured =
            incarnation_of(leadership.term) > incarnation_of(Term(timeline.head.term));
        let is_other_process = !self.is_writer(manifest);
        let shares_node_id = is_other_process && writer.node == self.source.node;

        // After a restart or a forced reconfiguration, the previous writer should no longer be
        // running. If it still renews its lease, this server was started from a copy of the data.
        let must_have_stopped = shares_node_id || (is_other_process && was_force_reconfigured);
        if must_have_stopped {
            evidence.observe_lease(writer);
        }

        // A Raft leader has all committed entries. If the backup has entries that this leader
        // lacks, the leader belongs to a copy of the replica set. The exceptions are a forced
        // reconfiguration, which can discard entries, and a leader that has just been deposed.
        let lacks_archived_entries = match head {
            ArchiveHead::Differs => true,
            ArchiveHead::Ahead => shares_node_id || archived_term < leadership.term,
            ArchiveHead::Matches | ArchiveHead::Purged => false,
        };
        if lacks_archived_entries && !was_force_reconfigured && archived_term <= leadership.term {
            evidence.conflict = Some(OwnershipConflict::MissingWrites);
        }

        if let Some(conflict) = evidence.conflict {
            return Err(BackupError::Conflict(conflict));
        }
        if archived_term > leadership.term {
            let error = evidence.observe_later_term(leadership.term);
            return Err(error);
        }

        // After an ordinary election, continue at once. In all other cases, wait for the previous
        // writer's lease to expire: it may still be running, or may yet archive the missing
        // entries.
        match head {
            ArchiveHead::Matches if !must_have_stopped => Ok(Claim::Continue),
            _ if is_other_process && self.is_lease_valid(writer) => Err(BackupError::NotWriter),
            ArchiveHead::Matches => Ok(Claim::Continue),
            _ if was_force_reconfigured => Ok(Claim::NewHistory),
            ArchiveHead::Purged => Ok(Claim::AfterGap),
            ArchiveHead::Differs | ArchiveHead::Ahead => Err(BackupError::NotWriter),
        }
    }

    fn is_lease_valid(&self, writer: &ArchiveWriter) -> bool {
        let remaining_millis = writer.lease_millis.saturating_sub(self.now());
        (1..=LEASE_MILLIS_MAX).contains(&remaining_millis)
    }
}
