//! Incremental base backups: scans a snapshot, and uploads the chunks that the previous one lacks.

use super::{BackupService, DAY_MILLIS};
use crate::manifest::{ArchivedPosition, BaseBackup, Manifest, StoredChunk, Timeline};
use crate::parallel::for_each_ordered;
use crate::repository::{BASES, CHUNKS, to_json};
use crate::{BackupError, BackupResult, RestorePoint};
use parking_lot::Mutex;
use quire_documents::BaseChunk;
use ring::digest::{SHA256, digest};
use std::collections::BTreeMap;

/// A growing log causes a base backup only beyond this size and this interval.
const LOG_BYTES_MIN: u64 = 256 << 20;
const INTERVAL_MILLIS_MIN: i64 = 15 * 60_000;

/// Keeps the list of chunks small, since an index key can be as large as a document.
const FIRST_KEY_BYTES_MAX: usize = 256;

/// Object names by the hash of their content.
pub(super) type ChunkNames = BTreeMap<u128, String>;

impl BackupService {
    pub(super) fn is_base_due(&self, manifest: &Manifest) -> bool {
        let Some((timeline, base)) = manifest.current_base() else { return true };
        let age = self.now().saturating_sub(base.position.point.millis).saturating_abs();
        let log_bytes = timeline.bytes_after(base.position.index);
        let failed_since = manifest.verification.as_ref().is_some_and(|it| {
            it.error.is_some() && (base.position.point.millis + 1..=self.now()).contains(&it.millis)
        });
        failed_since
            || log_bytes > 0 && age >= DAY_MILLIS.min(self.options.retention_millis / 2)
            || log_bytes >= LOG_BYTES_MIN.max(base.bytes / 2) && age >= INTERVAL_MILLIS_MIN
    }

    /// `uploaded` holds the chunks of failed attempts, which are not uploaded again.
    pub(super) fn take_base(
        &self,
        manifest: &Manifest,
        uploaded: &mut ChunkNames,
    ) -> BackupResult<RestorePoint> {
        let (token, previous) = (manifest.writer.token, self.reusable_chunks(manifest)?);
        // Read first: if an upgrade is finalised in between, loading the chunks detects that.
        let data_format = self.source.documents.format_version().0.into();
        let mut export = self.source.documents.export_base(self.options.chunk_bytes)?;
        let position = ArchivedPosition::new(export.applied, self.now());
        let uploaded = Mutex::new(uploaded);
        let store = |content: Result<Vec<u8>, _>| {
            let content = content?;
            let digest = digest(&SHA256, &content);
            let hash =
                digest.as_ref().iter().take(16).fold(0, |all, it| all << 8 | u128::from(*it));
            let known =
                previous.get(&hash).cloned().or_else(|| uploaded.lock().get(&hash).cloned());
            let object = match known {
                Some(object) => object,
                None => {
                    let object = self.upload(token, CHUNKS, &content)?;
                    uploaded.lock().insert(hash, object.clone());
                    object
                }
            };
            let first_key = BaseChunk::first_key(&content)
                .filter(|(_, key)| key.len() <= FIRST_KEY_BYTES_MAX)
                .map(|(space, key)| (space.0, key.to_vec()));
            Ok((StoredChunk { object, hash, first_key }, content.len() as u64))
        };
        // This can take hours, during which the manifest must stay small.
        let (mut chunks, mut bytes, keep_merging) = (Vec::new(), 0, || self.merge_segments(token));
        for_each_ordered(self.repository.threads, &mut export, store, |(chunk, size)| {
            chunks.push(chunk);
            bytes += size;
            keep_merging()
        })?;
        let state_hash = export.view.interruptible_state_hash(|_| keep_merging())?;
        drop(export);
        let object = self.upload(token, BASES, &to_json(&chunks)?)?;
        let base = BaseBackup { object, position, state_hash, data_format, bytes };
        let mut archiver = self.archiver.lock();
        self.append(self.repository.manifest()?, None, &mut archiver)?;
        self.commit(token, |manifest| add_base(manifest, &base))?;
        drop(archiver);
        tracing::info!(
            target: "STORAGE",
            id = 7_300_003,
            time = %position.point,
            bytes,
            chunks = chunks.len(),
            newChunks = chunks.iter().filter(|chunk| !previous.contains_key(&chunk.hash)).count(),
            "Completed a base backup"
        );
        uploaded.lock().clear();
        Ok(position.point)
    }

    fn reusable_chunks(&self, manifest: &Manifest) -> BackupResult<ChunkNames> {
        let is_intact = |object: &String| !manifest.damage.objects.contains_key(object);
        let mut bases = manifest.timelines.iter().flat_map(|timeline| &timeline.bases);
        let Some(newest) = bases.rfind(|base| is_intact(&base.object)) else {
            return Ok(ChunkNames::new());
        };
        let chunks = self.repository.read_list::<StoredChunk>(&newest.object)?.into_iter();
        Ok(chunks.filter(|it| is_intact(&it.object)).map(|it| (it.hash, it.object)).collect())
    }
}

fn add_base(manifest: &mut Manifest, base: &BaseBackup) -> BackupResult<()> {
    let position = base.position;
    match manifest.timelines.last_mut() {
        Some(timeline) if position.index < timeline.start => {
            // A gap began during the upload, so only this one point can be restored.
            let empty = Timeline::new(manifest.revision, position, None);
            let at = manifest.timelines.len() - 1;
            manifest.timelines.insert(at, Timeline { bases: vec![base.clone()], ..empty });
        }
        Some(timeline) if position.index <= timeline.head.index => {
            timeline.head.point.millis = timeline.head.point.millis.max(position.point.millis);
            timeline.bases.push(base.clone());
        }
        _ => return Err(BackupError::NotWriter),
    }
    Ok(())
}
