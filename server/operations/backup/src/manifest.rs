//! The manifest, which names everything that belongs to a backup.
//!
//! These types are stored as JSON, so their field names are part of the repository format.

use crate::RestorePoint;
use quire_documents::StateHash;
use quire_log::{AppliedPosition, LogIndex, Term, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// Incremented by every update, so that a delayed compare-and-swap cannot succeed.
    pub(crate) revision: u64,
    pub(crate) writer: ArchiveWriter,
    /// Oldest first. Only the last one grows.
    pub(crate) timelines: Vec<Timeline>,
    pub(crate) damage: BackupDamage,
    pub(crate) checked_millis: Option<i64>,
    /// The object after which the next integrity check continues reading.
    pub(crate) last_scrubbed: String,
    pub(crate) verification: Option<Verification>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ArchiveWriter {
    pub(crate) token: FencingToken,
    pub(crate) node: u64,
    pub(crate) term: u64,
    /// The Raft ids of the writer's replica set. They are random, so they identify the cluster.
    pub(crate) members: BTreeSet<u64>,
    /// A writer that is still running updates the manifest before this time.
    pub(crate) lease_millis: i64,
}

/// An upload can be added to the manifest only under the token with which it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FencingToken {
    /// Increases with each change of writer.
    pub(crate) epoch: u64,
    pub(crate) process: u64,
}

/// Consecutive log entries, and base backups of positions among them. A gap in the archive, a forced
/// reconfiguration, a takeover or a backward clock step starts a new timeline.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Timeline {
    pub(crate) id: u64,
    /// Entries up to this index were never archived, or have expired.
    pub(crate) start: u64,
    /// A restored server that takes over has skipped the cluster times before this one.
    pub(crate) takeover_time: u64,
    pub(crate) head: ArchivedPosition,
    /// The CRC-32C of the payload at `head`, if the writer had that entry.
    pub(crate) head_checksum: Option<u32>,
    pub(crate) segments: Vec<LogSegment>,
    pub(crate) bases: Vec<BaseBackup>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ArchivedPosition {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) point: RestorePoint,
}

impl ArchivedPosition {
    pub(crate) fn new(applied: AppliedPosition, millis: i64) -> ArchivedPosition {
        let point = RestorePoint { millis, cluster_time: applied.timestamp.0 };
        ArchivedPosition { index: applied.index.0, term: applied.term.0, point }
    }

    pub(crate) fn applied(self) -> AppliedPosition {
        let timestamp = Timestamp(self.point.cluster_time);
        AppliedPosition { index: LogIndex(self.index), term: Term(self.term), timestamp }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogSegment {
    pub(crate) object: String,
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// The end of the timeline before this segment was added.
    pub(crate) before: RestorePoint,
    /// The uncompressed size of the entries.
    pub(crate) bytes: u64,
    /// The number of merge passes. From [`LIST_LEVEL`] on, the object holds a list of segments
    /// instead of entries.
    pub(crate) level: u8,
}

pub(crate) const LIST_LEVEL: u8 = 3;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BaseBackup {
    /// Holds a list of [`StoredChunk`]s.
    pub(crate) object: String,
    pub(crate) position: ArchivedPosition,
    pub(crate) state_hash: StateHash,
    pub(crate) data_format: u32,
    /// The uncompressed size of the chunks.
    pub(crate) bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredChunk {
    pub(crate) object: String,
    /// The first half of the content's SHA-256 hash.
    pub(crate) hash: u128,
    /// The key space and the first key. Absent in older backups, and if the key is long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_key: Option<(u8, Vec<u8>)>,
}

/// The findings of the last integrity check.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct BackupDamage {
    /// The problem of each missing or corrupt object.
    pub(crate) objects: BTreeMap<String, String>,
    /// The base backups that need such an object.
    pub(crate) bases: BTreeSet<String>,
    /// The unreadable segments, in log order, each with the id of its timeline.
    pub(crate) segments: Vec<(u64, LogSegment)>,
}

/// The outcome of the last `quired backup verify`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    pub millis: i64,
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorableRange {
    pub from: RestorePoint,
    pub to: RestorePoint,
}

#[derive(Clone, Debug, Default)]
pub struct BackupSummary {
    /// Oldest first, with a gap between each two.
    pub ranges: Vec<RestorableRange>,
    /// The time and the uncompressed size of each intact base backup, oldest first.
    pub bases: Vec<(RestorePoint, u64)>,
    /// The problem of each missing or corrupt object.
    pub damaged: BTreeMap<String, String>,
    pub checked_millis: Option<i64>,
    pub verification: Option<Verification>,
}

impl Timeline {
    pub(crate) fn new(id: u64, head: ArchivedPosition, head_checksum: Option<u32>) -> Timeline {
        let (segments, bases) = (Vec::new(), Vec::new());
        Timeline { id, start: head.index, takeover_time: 0, head, head_checksum, segments, bases }
    }

    /// Estimates the size of the entries after `index`.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        let share = |it: &LogSegment| {
            it.last.saturating_sub(index) as f64 / (it.last.saturating_sub(it.first) as f64 + 1.0)
        };
        self.segments.iter().map(|it| it.bytes as f64 * share(it).min(1.0)).sum::<f64>() as u64
    }
}

impl Manifest {
    pub(crate) fn start_timeline(
        &mut self,
        head: ArchivedPosition,
        checksum: Option<u32>,
        takeover_time: u64,
    ) {
        self.timelines.retain(|timeline| !timeline.bases.is_empty());
        self.timelines
            .push(Timeline { takeover_time, ..Timeline::new(self.revision, head, checksum) });
    }

    pub(crate) fn intact_bases<'a>(
        &'a self,
        timeline: &'a Timeline,
    ) -> impl DoubleEndedIterator<Item = &'a BaseBackup> {
        timeline.bases.iter().filter(|base| !self.damage.bases.contains(&base.object))
    }

    fn damage_after(&self, timeline: &Timeline, base: &BaseBackup) -> Option<&LogSegment> {
        let own = self.damage.segments.iter().filter(|(id, _)| *id == timeline.id);
        own.map(|(_, segment)| segment).find(|segment| segment.last > base.position.index)
    }

    /// Returns the newest base backup from which the end of the archive can be restored.
    pub(crate) fn current_base(&self) -> Option<(&Timeline, &BaseBackup)> {
        let timeline = self.timelines.last()?;
        let base = self.intact_bases(timeline).next_back()?;
        self.damage_after(timeline, base).is_none().then_some((timeline, base))
    }

    /// Removes the base backups and log entries that only times before `millis` need. Does nothing
    /// while the end of the archive cannot be restored.
    pub(crate) fn expire(&mut self, millis: i64) {
        let Some(current) = self.current_base().map(|(timeline, _)| timeline.id) else { return };
        self.timelines.retain_mut(|timeline| {
            let oldest_needed = timeline.bases.iter().rposition(|base| {
                base.position.point.millis <= millis && !self.damage.bases.contains(&base.object)
            });
            timeline.bases.drain(..oldest_needed.unwrap_or(0));
            let Some(oldest) = timeline.bases.first() else { return false };
            timeline.start = oldest.position.index;
            timeline.segments.retain(|segment| segment.last > oldest.position.index);
            timeline.id == current || timeline.head.point.millis >= millis
        });
    }

    pub(crate) fn summary(&self) -> BackupSummary {
        let (mut ranges, mut bases) = (Vec::new(), Vec::new());
        for timeline in &self.timelines {
            let mut previous_end = None;
            for base in self.intact_bases(timeline) {
                let from = base.position.point;
                let to = match self.damage_after(timeline, base) {
                    None => timeline.head.point,
                    Some(segment) if segment.before.millis < from.millis => from,
                    Some(segment) => segment.before,
                };
                if previous_end.replace(to) != Some(to) {
                    ranges.push(RestorableRange { from, to });
                }
                bases.push((from, base.bytes));
            }
        }
        let (damaged, verification) = (self.damage.objects.clone(), self.verification.clone());
        BackupSummary { ranges, bases, damaged, checked_millis: self.checked_millis, verification }
    }
}
