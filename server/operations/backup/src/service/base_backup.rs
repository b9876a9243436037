//! Incremental base backups.
//!
//! A base backup scans a snapshot of the store, and splits it by content-defined chunking, so that
//! unchanged key ranges produce the same chunks as last time. Only chunks with a new hash are
//! uploaded. Every base backup lists all of its chunks, so a restore needs no chain of increments.
//!
//! Reused chunks cannot be deleted before the commit: garbage collection runs under the same lock
//! as a base backup, and if another server becomes the writer, fencing rejects the commit.

use super::{BackupService, DAY_MILLIS};
use crate::manifest::{
    ArchivedPosition, BaseBackup, FencingToken, Manifest, QualifiedKey, RestoreSource, StoredChunk,
    Timeline,
};
use crate::parallel::for_each_ordered;
use crate::repository::{BASES, CHUNKS, to_json};
use crate::{BackupError, BackupResult, RestorePoint};
use aws_lc_rs::digest::{SHA256, digest};
use parking_lot::Mutex;
use quire_documents::{BaseChunk, BaseExport};
use std::collections::BTreeMap;

/// The minimum amount of new log that triggers a base backup ahead of the daily schedule.
const LOG_BYTES_MIN: u64 = 256 << 20;

/// The minimum interval between base backups that are triggered by the growth of the log.
const INTERVAL_MILLIS_MIN: i64 = 15 * 60_000;

/// The maximum length of a key that is recorded as a chunk's first key. Index keys can be as large
/// as documents, and would bloat the list of chunks.
const FIRST_KEY_BYTES_MAX: usize = 256;

/// A deduplication index, which maps the hash of a chunk's content to the object that stores it.
pub(super) type ChunkNames = BTreeMap<u128, String>;

impl BackupService {
    /// Returns whether a new base backup is needed: there is no usable one, a verification has
    /// failed, the last one is old, or the log since then would take too long to replay.
    pub(super) fn is_base_due(&self, manifest: &Manifest) -> bool {
        let Some(RestoreSource { timeline, base }) = manifest.latest_source() else { return true };
        let taken_millis = base.position.point.millis;
        let age = self.now().saturating_sub(taken_millis).saturating_abs();
        let log_bytes = timeline.bytes_after(base.position.index);

        let has_failed_verification = manifest.verification.as_ref().is_some_and(|verification| {
            let is_since_base = (taken_millis + 1..=self.now()).contains(&verification.millis);
            is_since_base && verification.error.is_some()
        });
        let is_old = log_bytes > 0 && age >= DAY_MILLIS.min(self.options.retention_millis / 2);
        let is_log_long =
            log_bytes >= LOG_BYTES_MIN.max(base.bytes / 2) && age >= INTERVAL_MILLIS_MIN;

        has_failed_verification || is_old || is_log_long
    }

    /// Takes a base backup, and returns the point in time of its snapshot.
    ///
    /// Uploaded chunks are tracked in `uncommitted` until the base backup succeeds, so that a retry
    /// after a failure does not upload them again.
    pub(super) fn take_base(
        &self,
        manifest: &Manifest,
        uncommitted: &mut ChunkNames,
    ) -> BackupResult<RestorePoint> {
        let token = manifest.writer.token;
        let previous = self.reusable_chunks(manifest)?;

        // Read the format version before taking the snapshot. If the format is upgraded in between,
        // the recorded version is too low, which a restore detects when it loads the chunks.
        let data_format = self.source.documents.format_version().0.into();
        let mut export = self.source.documents.export_base(self.options.chunk_bytes)?;
        let position = ArchivedPosition::new(export.applied, self.now());

        // Scan the snapshot twice: to upload it, and to hash it. That can take hours, so both scans
        // keep merging newly archived log segments, which would otherwise bloat the manifest.
        let uploader = ChunkUploader {
            service: self,
            token,
            previous: &previous,
            uncommitted: Mutex::new(uncommitted),
        };
        let StoredSnapshot { chunks, bytes } = uploader.store_all(&mut export)?;
        let state_hash = export.view.interruptible_state_hash(|_| self.merge_segments(token))?;
        drop(export);

        let object = self.upload(token, BASES, &to_json(&chunks)?)?;
        self.commit_base(token, &BaseBackup { object, position, state_hash, data_format, bytes })?;
        uncommitted.clear();

        tracing::info!(
            target: "STORAGE",
            id = 7_300_003,
            time = %position.point,
            bytes,
            chunks = chunks.len(),
            newChunks = chunks.iter().filter(|chunk| !previous.contains_key(&chunk.hash)).count(),
            "Completed a base backup"
        );
        Ok(position.point)
    }

    /// Returns the undamaged chunks of the newest readable base backup, for the next one to reuse.
    fn reusable_chunks(&self, manifest: &Manifest) -> BackupResult<ChunkNames> {
        let damage = &manifest.damage;
        let Some(newest) = manifest.all_bases().rfind(|base| !damage.includes(&base.object)) else {
            return Ok(ChunkNames::new());
        };

        let chunks: Vec<StoredChunk> = self.repository.read_list(&newest.object)?;
        let intact = chunks.into_iter().filter(|chunk| !damage.includes(&chunk.object));
        Ok(intact.map(|chunk| (chunk.hash, chunk.object)).collect())
    }

    /// Adds an uploaded base backup to the manifest. Archives the log first, because a base backup
    /// must not be ahead of the archived log.
    fn commit_base(&self, token: FencingToken, base: &BaseBackup) -> BackupResult<()> {
        let mut archiver = self.archiver.lock();
        let manifest = self.repository.manifest()?;
        self.append(&manifest, None, &mut archiver)?;

        self.commit(token, |latest| add_base(latest, base))?;
        Ok(())
    }
}

/// Uploads the chunks of one base backup, skipping those that are already in the bucket.
struct ChunkUploader<'a> {
    service: &'a BackupService,
    token: FencingToken,
    /// The chunks of the previous base backup.
    previous: &'a ChunkNames,
    /// The chunks that this base backup has uploaded so far, including in failed attempts.
    uncommitted: Mutex<&'a mut ChunkNames>,
}

/// The chunks that store a snapshot in the bucket, in key order, and their total uncompressed size.
#[derive(Default)]
struct StoredSnapshot {
    chunks: Vec<StoredChunk>,
    bytes: u64,
}

impl ChunkUploader<'_> {
    fn store_all(&self, export: &mut BaseExport) -> BackupResult<StoredSnapshot> {
        let mut snapshot = StoredSnapshot::default();
        let store = |content: Result<Vec<u8>, _>| self.store(&content?);

        for_each_ordered(self.service.repository.threads, export, store, |chunk| {
            snapshot.bytes += chunk.bytes as u64;
            snapshot.chunks.push(chunk);
            self.service.merge_segments(self.token)
        })?;
        Ok(snapshot)
    }

    fn store(&self, content: &[u8]) -> BackupResult<StoredChunk> {
        let hash = content_hash(content);
        let object = self.find_or_upload(hash, content)?;
        let first_key = BaseChunk::first_key(content)
            .filter(|(_, key)| key.len() <= FIRST_KEY_BYTES_MAX)
            .map(|(space, key)| QualifiedKey::new(space, key));

        Ok(StoredChunk { object, hash, first_key, bytes: content.len() })
    }

    /// Returns the name of an object with this content, and uploads one if none is known.
    fn find_or_upload(&self, hash: u128, content: &[u8]) -> BackupResult<String> {
        if let Some(object) = self.previous.get(&hash) {
            return Ok(object.clone());
        }
        if let Some(object) = self.uncommitted.lock().get(&hash) {
            return Ok(object.clone());
        }

        let object = self.service.upload(self.token, CHUNKS, content)?;
        self.uncommitted.lock().insert(hash, object.clone());
        Ok(object)
    }
}

/// Returns the first 128 bits of the SHA-256 hash of `content`.
fn content_hash(content: &[u8]) -> u128 {
    let mut prefix = [0; size_of::<u128>()];
    prefix.copy_from_slice(&digest(&SHA256, content).as_ref()[..size_of::<u128>()]);
    u128::from_be_bytes(prefix)
}

/// Inserts a base backup into the manifest. Fails if it is ahead of the archived log.
fn add_base(manifest: &mut Manifest, base: &BaseBackup) -> BackupResult<()> {
    let position = base.position;
    let current = manifest.timelines.last_mut().ok_or(BackupError::NotWriter)?;

    // If a new timeline began during the upload, its log does not reach back to the snapshot. Give
    // the base backup a timeline of its own, from which only that one point can be restored.
    if position.index < current.start {
        let mut isolated = Timeline::new(manifest.revision, position, None);
        isolated.bases.push(base.clone());
        let before_current = manifest.timelines.len() - 1;
        manifest.timelines.insert(before_current, isolated);
        return Ok(());
    }

    if position.index > current.head.index {
        return Err(BackupError::NotWriter);
    }
    current.extend_to(position.point.millis);
    current.bases.push(base.clone());
    Ok(())
}
