//! The manifest: the root object of a backup, from which all its other objects are reachable.
//!
//! ```text
//! Manifest
//!   Timeline           a gapless run of archived log entries
//!     BaseBackup       a snapshot of all data at one log position
//!       StoredChunk    a key range of the snapshot, which base backups can share
//!     LogSegment       consecutive log entries, or a list of smaller segments
//! ```
//!
//! A point in time can be restored if a timeline has an intact base backup before that time, and
//! intact log segments from the base backup to that time.
//!
//! These types are stored as JSON, so their field names are part of the backup format.

use crate::RestorePoint;
use quire_documents::StateHash;
use quire_engine::Space;
use quire_log::{AppliedPosition, LogIndex, Term, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The catalog of a backup: its content, the server that writes it, and the results of its checks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// A counter that every update increments. It prevents the ABA problem: no two versions of the
    /// manifest are equal, so a stale compare-and-swap always fails.
    pub revision: u64,
    pub writer: ArchiveWriter,
    /// The backup's timelines, oldest first. New log entries are appended to the last one.
    pub timelines: Vec<Timeline>,
    pub damage: BackupDamage,
    /// The Unix time of the last integrity check. `None` makes a check due immediately.
    pub checked_millis: Option<i64>,
    /// The scrubbing cursor: the name of the last object whose checksum an integrity check
    /// verified. The next check continues after this name.
    pub last_scrubbed: String,
    pub verification: Option<Verification>,
}

/// The one server process that is currently allowed to add to the backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ArchiveWriter {
    pub token: FencingToken,
    /// The Raft id of the member that writes the backup.
    pub node: u64,
    /// The Raft term in which the writer was the leader when it last claimed the backup.
    pub term: u64,
    /// The Raft ids of the members of the writer's replica set. Raft ids are random, so they also
    /// identify the cluster that owns the backup.
    pub members: BTreeSet<u64>,
    /// The Unix time at which the writer's lease expires, or 0 if it holds none. A running writer
    /// renews the lease before this time.
    pub lease_millis: i64,
}

/// Identifies one process's tenure as the writer of the backup. An uploaded object can be added to
/// the manifest only if the manifest still has the token under which the upload started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FencingToken {
    /// A counter that increases whenever a new writer claims the backup.
    pub epoch: u64,
    /// The unique id of the server process that writes the backup.
    pub process: u64,
}

/// A gapless run of archived log entries, with the base backups that were taken during it.
///
/// A new timeline starts after a gap in the archived log, a forced reconfiguration, a takeover of
/// the backup by another cluster, or a backward step of the clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Timeline {
    /// A unique id: the revision of the manifest that added this timeline.
    pub id: u64,
    /// The log index after which the timeline begins. It advances as old entries expire.
    pub start: u64,
    /// The cluster time of the takeover that began this timeline, or 0 if there was none.
    ///
    /// A cluster that was restored to an old state and then took over the backup lacks the original
    /// cluster's later writes. Cluster times in between must not be restored from this timeline.
    pub takeover_time: u64,
    /// The position of the last archived log entry. Its wall-clock time also advances while there
    /// are no writes, so that recent times remain restorable.
    pub head: ArchivedPosition,
    /// The CRC-32C of the last archived entry's payload, for detecting a diverged log. `None` if
    /// that entry was already purged from the Raft log when the timeline began.
    pub head_checksum: Option<u32>,
    /// The archived log, in log order.
    pub segments: Vec<LogSegment>,
    /// The base backups, oldest first.
    pub bases: Vec<BaseBackup>,
}

/// A position in the Raft log, with the corresponding wall-clock time and cluster time.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ArchivedPosition {
    pub index: u64,
    pub term: u64,
    pub point: RestorePoint,
}

impl ArchivedPosition {
    pub fn new(applied: AppliedPosition, millis: i64) -> ArchivedPosition {
        let point = RestorePoint { millis, cluster_time: applied.timestamp.0 };
        ArchivedPosition { index: applied.index.0, term: applied.term.0, point }
    }

    pub fn applied(self) -> AppliedPosition {
        let timestamp = Timestamp(self.point.cluster_time);
        AppliedPosition { index: LogIndex(self.index), term: Term(self.term), timestamp }
    }
}

/// A reference to the object that archives the log entries with indexes `first..=last`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogSegment {
    pub object: String,
    pub first: u64,
    pub last: u64,
    /// The latest time that can be restored without this segment.
    pub before: RestorePoint,
    /// The uncompressed size of the log entries.
    pub bytes: u64,
    /// The number of merge passes that produced this segment; 0 for a newly archived one.
    pub level: u8,
}

/// The merge level from which a segment's object lists smaller segments instead of holding entries.
pub(crate) const LIST_LEVEL: u8 = 3;

impl LogSegment {
    /// Returns whether the segment's object lists smaller segments instead of holding log entries.
    pub fn is_list(&self) -> bool {
        self.level >= LIST_LEVEL
    }

    /// Estimates the size of this segment's entries after `index`, assuming entries of equal size.
    fn bytes_after(&self, index: u64) -> f64 {
        let entries = self.last.saturating_sub(self.first) as f64 + 1.0;
        let entries_after = self.last.saturating_sub(index) as f64;
        self.bytes as f64 * (entries_after / entries).min(1.0)
    }
}

/// A snapshot of all data at one log position, from which a restore starts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BaseBackup {
    /// The name of the object that lists the snapshot's chunks, in key order.
    pub object: String,
    pub position: ArchivedPosition,
    /// The hash of the server's data at the snapshot, against which verification checks a restore.
    pub state_hash: StateHash,
    /// The version of the storage format in which the keys and values are encoded.
    pub data_format: u32,
    /// The total uncompressed size of the chunks.
    pub bytes: u64,
}

/// A reference to one chunk of a base backup: an object with a sorted run of keys and values.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredChunk {
    pub object: String,
    /// The first 128 bits of the SHA-256 hash of the chunk's content, for deduplication.
    pub hash: u128,
    /// The chunk's first key, which lets a reader locate a key without downloading other chunks.
    /// Omitted if the key is long, and in backups from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_key: Option<QualifiedKey>,
    /// The uncompressed size, which lets a reader limit the memory of its downloads.
    #[serde(default = "unrecorded_chunk_bytes")]
    pub bytes: usize,
}

/// Older backups do not record the size, so assume a document of the maximum size.
fn unrecorded_chunk_bytes() -> usize {
    16 << 20
}

/// A storage key with its key space, ordered as in a base backup: by space, then by key. It is
/// stored as the JSON array `[space, key]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(u8, Vec<u8>)", into = "(u8, Vec<u8>)")]
pub(crate) struct QualifiedKey {
    pub space: Space,
    pub key: Vec<u8>,
}

impl QualifiedKey {
    pub fn new(space: Space, key: &[u8]) -> QualifiedKey {
        QualifiedKey { space, key: key.to_vec() }
    }

    /// Returns the smallest key that is greater than `key`.
    pub fn after(space: Space, key: &[u8]) -> QualifiedKey {
        QualifiedKey { space, key: [key, &[0]].concat() }
    }
}

impl From<(u8, Vec<u8>)> for QualifiedKey {
    fn from((space, key): (u8, Vec<u8>)) -> Self {
        QualifiedKey { space: Space(space), key }
    }
}

impl From<QualifiedKey> for (u8, Vec<u8>) {
    fn from(QualifiedKey { space, key }: QualifiedKey) -> Self {
        (space.0, key)
    }
}

/// The missing and corrupt objects that a check has found, and the parts of the backup they affect.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct BackupDamage {
    /// Maps the name of each missing or corrupt object to a description of the problem.
    pub objects: BTreeMap<String, String>,
    /// The object names of the base backups that have a damaged chunk or a damaged list of chunks.
    pub bases: BTreeSet<String>,
    /// The unreadable log segments, in log order.
    pub segments: Vec<DamagedSegment>,
}

impl BackupDamage {
    /// Returns whether `object` is known to be missing or corrupt.
    pub fn includes(&self, object: &str) -> bool {
        self.objects.contains_key(object)
    }
}

/// An unreadable log segment with the id of its timeline. It is stored as the JSON array
/// `[timeline, segment]`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "(u64, LogSegment)", into = "(u64, LogSegment)")]
pub(crate) struct DamagedSegment {
    pub timeline: u64,
    pub segment: LogSegment,
}

impl From<(u64, LogSegment)> for DamagedSegment {
    fn from((timeline, segment): (u64, LogSegment)) -> Self {
        DamagedSegment { timeline, segment }
    }
}

impl From<DamagedSegment> for (u64, LogSegment) {
    fn from(DamagedSegment { timeline, segment }: DamagedSegment) -> Self {
        (timeline, segment)
    }
}

/// The outcome of a run of `quired backup verify`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    /// The Unix time at which the verification started, in milliseconds.
    pub millis: i64,
    /// The first problem that was found, or `None` if the backup passed.
    pub error: Option<String>,
}

/// A period in which every point in time can be restored, including both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorableRange {
    pub from: RestorePoint,
    pub to: RestorePoint,
}

/// The time and the uncompressed size of a base backup.
#[derive(Clone, Copy, Debug)]
pub struct BaseSummary {
    pub point: RestorePoint,
    pub bytes: u64,
}

/// An overview of a backup for operators: which times can be restored, and what is damaged.
#[derive(Clone, Debug, Default)]
pub struct BackupSummary {
    /// The restorable periods, oldest first. There are several if the backup has gaps.
    pub ranges: Vec<RestorableRange>,
    /// The intact base backups, oldest first.
    pub bases: Vec<BaseSummary>,
    /// Maps the name of each missing or corrupt object to a description of the problem.
    pub damaged: BTreeMap<String, String>,
    /// The Unix time of the server's last periodic integrity check, in milliseconds.
    pub checked_millis: Option<i64>,
    pub verification: Option<Verification>,
}

/// The inputs of a restore: a base backup, and the timeline with the log entries that follow it.
#[derive(Clone, Copy)]
pub(crate) struct RestoreSource<'a> {
    pub timeline: &'a Timeline,
    pub base: &'a BaseBackup,
}

impl Timeline {
    /// Creates an empty timeline that begins after the log position `head`.
    pub fn new(id: u64, head: ArchivedPosition, head_checksum: Option<u32>) -> Timeline {
        Timeline {
            id,
            start: head.index,
            takeover_time: 0,
            head,
            head_checksum,
            segments: Vec::new(),
            bases: Vec::new(),
        }
    }

    /// Estimates the uncompressed size of the archived log entries after `index`.
    pub fn bytes_after(&self, index: u64) -> u64 {
        self.segments.iter().map(|segment| segment.bytes_after(index)).sum::<f64>() as u64
    }

    /// Extends the restorable period to the Unix time `millis`. The caller must know that all
    /// writes up to that time are archived.
    pub fn extend_to(&mut self, millis: i64) {
        self.head.point.millis = self.head.point.millis.max(millis);
    }

    /// Removes all base backups and log segments that precede the last intact base backup at or
    /// before `cutoff_millis`. That base backup stays, since restoring the cutoff time needs it.
    fn expire(&mut self, cutoff_millis: i64, damage: &BackupDamage) {
        let oldest_needed = self.bases.iter().rposition(|base| {
            base.position.point.millis <= cutoff_millis && !damage.bases.contains(&base.object)
        });
        if let Some(oldest_needed) = oldest_needed {
            self.bases.drain(..oldest_needed);
        }

        if let Some(oldest) = self.bases.first() {
            self.start = oldest.position.index;
            self.segments.retain(|segment| segment.last > self.start);
        }
    }
}

impl Manifest {
    /// Starts a new timeline after the log position `head`. Drops earlier timelines that have no
    /// base backup, since nothing can be restored from them.
    pub fn start_timeline(
        &mut self,
        head: ArchivedPosition,
        head_checksum: Option<u32>,
        takeover_time: u64,
    ) {
        self.timelines.retain(|timeline| !timeline.bases.is_empty());

        let timeline = Timeline::new(self.revision, head, head_checksum);
        self.timelines.push(Timeline { takeover_time, ..timeline });
    }

    /// Returns the position of the last archived log entry, or `None` if the backup is empty.
    pub fn head(&self) -> Option<ArchivedPosition> {
        self.timelines.last().map(|timeline| timeline.head)
    }

    /// Iterates over the base backups of all timelines, oldest first, including damaged ones.
    pub fn all_bases(&self) -> impl DoubleEndedIterator<Item = &BaseBackup> {
        self.timelines.iter().flat_map(|timeline| &timeline.bases)
    }

    /// Iterates over a timeline's base backups that have no known damage, oldest first.
    pub fn intact_bases<'a>(
        &'a self,
        timeline: &'a Timeline,
    ) -> impl DoubleEndedIterator<Item = &'a BaseBackup> {
        timeline.bases.iter().filter(|base| !self.damage.bases.contains(&base.object))
    }

    /// Returns the first damaged log segment that a restore from `base` would encounter.
    fn first_damage_after(&self, timeline: &Timeline, base: &BaseBackup) -> Option<&LogSegment> {
        let in_timeline =
            self.damage.segments.iter().filter(|damaged| damaged.timeline == timeline.id);
        in_timeline
            .map(|damaged| &damaged.segment)
            .find(|segment| segment.last > base.position.index)
    }

    /// Returns the base backup and timeline from which the latest archived state can be restored.
    /// Returns `None` if there is no such base backup, or if the log after it is damaged.
    pub fn latest_source(&self) -> Option<RestoreSource<'_>> {
        let timeline = self.timelines.last()?;
        let base = self.intact_bases(timeline).next_back()?;
        let is_log_intact = self.first_damage_after(timeline, base).is_none();
        is_log_intact.then_some(RestoreSource { timeline, base })
    }

    pub fn can_restore_latest(&self) -> bool {
        self.latest_source().is_some()
    }

    /// Applies the retention period: removes everything that is needed only to restore times before
    /// `cutoff_millis`. Does nothing while the latest state cannot be restored, so that the last
    /// usable backup never expires.
    pub fn expire(&mut self, cutoff_millis: i64) {
        let Some(latest) = self.latest_source() else { return };
        let current_id = latest.timeline.id;

        for timeline in &mut self.timelines {
            timeline.expire(cutoff_millis, &self.damage);
        }
        self.timelines.retain(|timeline| {
            let is_needed =
                timeline.id == current_id || timeline.head.point.millis >= cutoff_millis;
            is_needed && !timeline.bases.is_empty()
        });

        debug_assert!(self.can_restore_latest(), "expiry must keep the latest state restorable");
    }

    pub fn summary(&self) -> BackupSummary {
        let ranges = self.timelines.iter().flat_map(|timeline| self.restorable_ranges(timeline));
        let bases = self
            .timelines
            .iter()
            .flat_map(|timeline| self.intact_bases(timeline))
            .map(|base| BaseSummary { point: base.position.point, bytes: base.bytes });

        BackupSummary {
            ranges: ranges.collect(),
            bases: bases.collect(),
            damaged: self.damage.objects.clone(),
            checked_millis: self.checked_millis,
            verification: self.verification.clone(),
        }
    }

    /// Returns the restorable periods of a timeline. Each starts at an intact base backup, and ends
    /// at the next damaged log segment or at the end of the timeline.
    fn restorable_ranges(&self, timeline: &Timeline) -> Vec<RestorableRange> {
        let mut ranges = Vec::new();
        for base in self.intact_bases(timeline) {
            let from = base.position.point;
            let to = match self.first_damage_after(timeline, base) {
                None => timeline.head.point,
                // The log entries directly after this base backup are damaged, so only the time of
                // the base backup itself can be restored.
                Some(segment) if segment.before.millis < from.millis => from,
                Some(segment) => segment.before,
            };
            ranges.push(RestorableRange { from, to });
        }

        // Among ranges with the same end, keep only the first, which contains the others.
        ranges.dedup_by_key(|range| range.to);
        ranges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_keys_and_damaged_segments_are_stored_as_arrays() {
        let stored = r#"{"object":"chunks/a","hash":7,"first_key":[1,[2,3]],"bytes":4}"#;
        let chunk: StoredChunk = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&chunk).unwrap(), stored);

        let stored = concat!(
            r#"[9,{"object":"log/a","first":1,"last":2,"#,
            r#""before":{"millis":3,"cluster_time":4},"bytes":5,"level":0}]"#
        );
        let damaged: DamagedSegment = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&damaged).unwrap(), stored);
    }
}
