//! Decides whether a leader may become the writer, and so keeps a second cluster out.
//!
//! An unrelated or restored cluster has different node ids. A volume snapshot has the same
//! ids. It is detected because its log differs from the archive, or because the original keeps
//! renewing its lease.

use super::{BackupService, Leadership};
use crate::manifest::{ArchiveWriter, ArchivedPosition, FencingToken, Manifest, Timeline};
use crate::{BackupError, BackupResult, OwnershipConflict};
use quire_consensus::incarnation_of;
use quire_log::{Entry, LogError, LogIndex, StateMachine, Term, Timestamp};
use std::sync::Arc;

/// A lease that ends later than this from now was written with a wrong clock, and is ignored.
const LEASE_MILLIS_MAX: i64 = 60_000;

/// How the last archived entry relates to this member's applied log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ArchiveHead {
    Matches,
    Differs,
    /// This member has not applied that index.
    Ahead,
    /// This member has purged entries that are not archived, or cannot read them.
    Purged,
}

#[derive(Default)]
pub(super) struct CloneEvidence {
    /// The first lease seen of a writer that should have stopped.
    lease: Option<(FencingToken, i64)>,
    /// Remembered because the evidence disappears when the log is purged or the original stops.
    reason: Option<OwnershipConflict>,
    /// This member's term when it last saw a later one in the manifest.
    superseded_term: Option<Term>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Claim {
    Continue,
    NewTimeline,
    AfterGap,
}

impl BackupService {
    pub(super) fn compare_head(&self, timeline: &Timeline) -> BackupResult<ArchiveHead> {
        let head = timeline.head;
        if head.index > self.source.documents.applied().index.0 {
            return Ok(ArchiveHead::Ahead);
        }
        if *self.corrupt_after.lock() == Some(head.index) {
            return Ok(ArchiveHead::Purged);
        }
        let term = match self.source.log.term(LogIndex(head.index)) {
            Err(LogError::Compacted(_)) => return Ok(ArchiveHead::Purged),
            term => term?,
        };
        let is_same = |(entry, checksum): (Entry, u32)| {
            entry.timestamp.0 == head.point.cluster_time
                && crc32c::crc32c(&entry.payload) == checksum
        };
        let own = self.own_entry(head.index)?;
        let matches =
            term == Some(Term(head.term)) && own.zip(timeline.head_checksum).is_none_or(is_same);
        Ok(if matches { ArchiveHead::Matches } else { ArchiveHead::Differs })
    }

    fn own_entry(&self, index: u64) -> BackupResult<Option<Entry>> {
        match self.source.log.read(index..=index, 1) {
            Err(LogError::Compacted(_) | LogError::Corruption(_)) => Ok(None),
            entries => Ok(entries?.pop()),
        }
    }

    /// Makes this process the writer, with a timeline that its log continues. Fails with
    /// `NotWriter` if it must wait for the previous writer.
    pub(super) fn claim(
        &self,
        leadership: &Leadership,
        takes_over: bool,
        evidence: &mut CloneEvidence,
    ) -> BackupResult<Arc<Manifest>> {
        let mut gap_start = None;
        let manifest = self.repository.update(|manifest| {
            let claim = match self.decide(manifest, leadership, evidence) {
                Err(BackupError::Conflict(_) | BackupError::NotWriter) if takes_over => {
                    Claim::NewTimeline
                }
                claim => claim?,
            };
            let end = manifest.timelines.last().map(|timeline| timeline.head.point);
            gap_start = end.filter(|_| claim == Claim::AfterGap);
            if claim != Claim::Continue {
                let head = ArchivedPosition::new(self.source.documents.applied(), self.now());
                let checksum = self.own_entry(head.index)?.map(|it| crc32c::crc32c(&it.payload));
                let seconds = if takes_over { self.now() / 1000 } else { 0 };
                manifest.start_timeline(head, checksum, Timestamp::new(seconds as u32, 0).0);
            }
            // A base backup in progress stays valid across a gap, but not in a different history.
            let mut token = manifest.writer.token;
            if claim == Claim::NewTimeline || !self.is_writer(manifest) {
                token = FencingToken { epoch: token.epoch + 1, process: self.source.process };
            }
            let (node, term, members) =
                (self.source.node, leadership.term.0, leadership.members.clone());
            manifest.writer = ArchiveWriter { token, node, term, members, lease_millis: 0 };
            Ok(())
        })?;
        *evidence = CloneEvidence::default();
        if let Some(from) = gap_start {
            tracing::error!(
                target: "STORAGE",
                id = 7_300_001,
                from = %from,
                "The backup has a gap, because log entries were purged before they were archived; \
                 the next base backup ends it"
            );
        }
        Ok(manifest)
    }

    fn decide(
        &self,
        manifest: &Manifest,
        leadership: &Leadership,
        evidence: &mut CloneEvidence,
    ) -> BackupResult<Claim> {
        let Some(timeline) = manifest.timelines.last() else { return Ok(Claim::NewTimeline) };
        let (writer, is_other) = (&manifest.writer, !self.is_writer(manifest));
        if writer.members.is_disjoint(&leadership.members) {
            return Err(BackupError::Conflict(OwnershipConflict::DifferentMembers));
        }
        let head = self.compare_head(timeline)?;
        let archived_term = Term(writer.term.max(timeline.head.term));
        let was_forced = incarnation_of(leadership.term) > incarnation_of(Term(timeline.head.term));
        let has_own_id = is_other && writer.node == self.source.node;
        // Raft has not ordered these two writers, so the other one must have stopped.
        let is_rival = has_own_id || is_other && was_forced;
        if is_rival {
            match evidence.lease {
                // The last write of a killed process can arrive late, but has an early lease.
                Some((token, first)) if token == writer.token => {
                    if writer.lease_millis
                        > first.saturating_add(super::archiver::LEASE_MARGIN_MILLIS)
                    {
                        evidence.reason = Some(OwnershipConflict::RunningCopy);
                    }
                }
                _ => evidence.lease = Some((writer.token, writer.lease_millis)),
            }
        }
        // In the other cases, this member may only have lost its leadership a moment ago.
        let is_behind =
            head == ArchiveHead::Ahead && (has_own_id || archived_term < leadership.term);
        if (head == ArchiveHead::Differs || is_behind)
            && !was_forced
            && archived_term <= leadership.term
        {
            evidence.reason = Some(OwnershipConflict::MissingWrites);
        }
        if let Some(reason) = evidence.reason {
            return Err(BackupError::Conflict(reason));
        }
        if archived_term > leadership.term {
            // A deposed leader cannot confirm its leadership again, but a clone can.
            return Err(match evidence.superseded_term.replace(leadership.term) {
                Some(term) if term == leadership.term => {
                    BackupError::Conflict(OwnershipConflict::LaterTerm)
                }
                _ => BackupError::NotWriter,
            });
        }
        let is_leased = is_other
            && (1..=LEASE_MILLIS_MAX).contains(&writer.lease_millis.saturating_sub(self.now()));
        match head {
            ArchiveHead::Matches if !(is_leased && is_rival) => Ok(Claim::Continue),
            _ if is_leased => Err(BackupError::NotWriter),
            _ if was_forced => Ok(Claim::NewTimeline),
            ArchiveHead::Purged => Ok(Claim::AfterGap),
            _ => Err(BackupError::NotWriter),
        }
    }
}
