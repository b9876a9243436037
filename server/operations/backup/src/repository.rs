//! Reads and writes the objects of a backup.
//!
//! ```text
//! manifest         the root; every change commits by a compare-and-swap on it
//! manifest.spare   a recent copy, for an operator to use if the manifest is lost
//! bases/<id>       the list of a base backup's chunks
//! chunks/<id>      a range of keys and values, shared by base backups
//! log/<id>         committed log entries, or a list of such objects
//! ```
//!
//! Objects in the directories are immutable, and their names are never reused.

mod envelope;

pub use envelope::BackupKey;

use crate::manifest::{LIST_LEVEL, LogSegment, Manifest};
use crate::{BackupError, BackupResult, BackupSummary};
use envelope::{ObjectEnvelope, seal};
use parking_lot::Mutex;
use quire_object_store::{Bucket, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

const MANIFEST: &str = "manifest";
const SPARE: &str = "manifest.spare";
pub(crate) const BASES: &str = "bases";
pub(crate) const CHUNKS: &str = "chunks";
pub(crate) const LOG: &str = "log";

const UPDATE_ATTEMPTS: usize = 20;

const WRONG_KEY: BackupError =
    BackupError::Key("wrong key: the backup is encrypted with a different --backupKeyFile");

pub struct Repository {
    bucket: Arc<dyn Bucket>,
    /// The number of concurrent transfers of one operation.
    pub(crate) threads: usize,
    user_key: Option<BackupKey>,
    /// Held during manifest requests, so that `cached` never goes back to an older version.
    manifest_lock: Mutex<()>,
    cached: Mutex<Option<Root>>,
}

/// The decoded manifest object.
#[derive(Clone)]
struct Root {
    manifest: Arc<Manifest>,
    data_key: Option<BackupKey>,
    wrapped_key: Vec<u8>,
}

impl Root {
    fn encode(&self) -> BackupResult<Bytes> {
        let content = to_json(&*self.manifest)?;
        seal(MANIFEST, &content, self.data_key.as_ref(), &self.wrapped_key).map(Bytes::from)
    }
}

impl Repository {
    pub fn new(bucket: Arc<dyn Bucket>, user_key: Option<BackupKey>) -> Repository {
        let (manifest_lock, cached) = Default::default();
        Repository { bucket, threads: 4, user_key, manifest_lock, cached }
    }

    /// Makes all requests on the calling thread, in a deterministic order.
    #[must_use]
    pub fn single_threaded(self) -> Repository {
        Repository { threads: 1, ..self }
    }

    pub fn summary(&self) -> BackupResult<BackupSummary> {
        Ok(self.manifest()?.summary())
    }

    /// Encrypts the data key with `new_key` instead of the current key.
    pub fn change_key(&self, new_key: &BackupKey) -> BackupResult<()> {
        self.update_root(|root| {
            let data_key = root.data_key.as_ref().ok_or(BackupError::Key(
                "the backup is not encrypted; start an encrypted backup at a new destination",
            ))?;
            root.wrapped_key = new_key.wrap_key(data_key)?;
            Ok(())
        })?;
        self.write_spare()
    }

    pub(crate) fn manifest(&self) -> BackupResult<Arc<Manifest>> {
        let _lock = self.manifest_lock.lock();
        Ok(self.load()?.1.manifest)
    }

    /// Returns the manifest that was last read or written, without blocking.
    pub(crate) fn cached_manifest(&self) -> Option<Arc<Manifest>> {
        self.cached.lock().as_ref().map(|root| root.manifest.clone())
    }

    fn load(&self) -> BackupResult<(Bytes, Root)> {
        let Some(stored) = self.bucket.get(MANIFEST)? else {
            let is_new = self.bucket.list(BASES)?.is_empty();
            return Err(if is_new {
                BackupError::NoBackup
            } else {
                BackupError::missing(MANIFEST)
            });
        };
        let root = self.decode(&stored)?;
        *self.cached.lock() = Some(root.clone());
        Ok((stored, root))
    }

    fn decode(&self, stored: &[u8]) -> BackupResult<Root> {
        let envelope = ObjectEnvelope::parse(MANIFEST, stored)?;
        let data_key = match (&self.user_key, envelope.wrapped_key) {
            (None, []) => None,
            (None, _) => {
                return Err(BackupError::Key("the backup is encrypted; specify --backupKeyFile"));
            }
            (Some(_), []) => {
                return Err(BackupError::Key(
                    "the backup is not encrypted; omit --backupKeyFile, or use a new destination",
                ));
            }
            (Some(key), wrapped) => {
                // A running server keeps working after the user's key has been changed.
                let known = || self.data_key().ok()?.filter(|key| envelope.open(Some(key)).is_ok());
                Some(key.unwrap_key(wrapped).or_else(known).ok_or(WRONG_KEY)?)
            }
        };
        let manifest = Arc::new(from_json(MANIFEST, &envelope.open(data_key.as_ref())?)?);
        Ok(Root { manifest, data_key, wrapped_key: envelope.wrapped_key.to_vec() })
    }

    fn cached_root(&self) -> BackupResult<Root> {
        self.cached.lock().clone().ok_or(BackupError::NoBackup)
    }

    fn data_key(&self) -> BackupResult<Option<BackupKey>> {
        Ok(self.cached_root()?.data_key)
    }

    /// Writes an empty manifest, unless there is one.
    pub(crate) fn create(&self) -> BackupResult<()> {
        let mut root = Root { manifest: Arc::default(), data_key: None, wrapped_key: Vec::new() };
        if let Some(key) = &self.user_key {
            root.wrapped_key = key.wrap_key(root.data_key.insert(BackupKey::generate()?))?;
        }
        // If the destination was emptied, this process must not reuse its fencing token.
        let epoch = self.cached_manifest().map_or(0, |old| old.writer.token.epoch);
        Arc::make_mut(&mut root.manifest).writer.token.epoch = epoch;
        Ok(self.bucket.replace(MANIFEST, None, root.encode()?).map(drop)?)
    }

    /// Replaces a missing or corrupt manifest with the cached one.
    pub(crate) fn repair_manifest(&self) -> BackupResult<()> {
        let stored = self.bucket.get(MANIFEST)?;
        if stored.as_ref().is_none_or(|stored| self.decode(stored).is_err()) {
            self.bucket.replace(MANIFEST, stored.as_deref(), self.cached_root()?.encode()?)?;
        }
        Ok(())
    }

    /// Changes the manifest atomically, and returns the result. After a concurrent update `change`
    /// runs again, in rare cases on a manifest that already includes its change.
    pub(crate) fn update(
        &self,
        mut change: impl FnMut(&mut Manifest) -> BackupResult<()>,
    ) -> BackupResult<Arc<Manifest>> {
        self.update_root(|root| change(Arc::make_mut(&mut root.manifest)))
    }

    fn update_root(
        &self,
        mut change: impl FnMut(&mut Root) -> BackupResult<()>,
    ) -> BackupResult<Arc<Manifest>> {
        let _lock = self.manifest_lock.lock();
        for _ in 0..UPDATE_ATTEMPTS {
            let (stored, mut root) = self.load()?;
            Arc::make_mut(&mut root.manifest).revision += 1;
            change(&mut root)?;
            if self.bucket.replace(MANIFEST, Some(&stored), root.encode()?)? {
                return Ok(self.cached.lock().insert(root).manifest.clone());
            }
        }
        Err(BackupError::local(
            "the destination rejected repeated conditional writes of the manifest",
        ))
    }

    pub(crate) fn write_spare(&self) -> BackupResult<()> {
        Ok(self.bucket.put(SPARE, self.cached_root()?.encode()?)?)
    }

    pub(crate) fn check_spare(&self) -> BackupResult<()> {
        let stored = self.bucket.get(SPARE)?.ok_or_else(|| BackupError::missing(SPARE))?;
        self.decode(&stored)
            .map(drop)
            .map_err(|_| BackupError::corrupt(SPARE, "not a valid manifest"))
    }

    /// Deletes objects that the manifest no longer names.
    pub(crate) fn delete(&self, objects: &[String]) -> BackupResult<()> {
        // The old spare may still name them.
        self.write_spare()?;
        Ok(self.bucket.delete(objects)?)
    }

    pub(crate) fn list(&self) -> BackupResult<std::collections::BTreeSet<String>> {
        let lists = [BASES, CHUNKS, LOG].into_iter().map(|directory| self.bucket.list(directory));
        Ok(lists.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
    }

    pub(crate) fn write(&self, object: &str, content: &[u8]) -> BackupResult<()> {
        let sealed = seal(object, content, self.data_key()?.as_ref(), &[])?;
        Ok(self.bucket.put(object, sealed.into())?)
    }

    pub(crate) fn read(&self, object: &str) -> BackupResult<Vec<u8>> {
        let stored = self.bucket.get(object)?.ok_or_else(|| BackupError::missing(object))?;
        ObjectEnvelope::parse(object, &stored)?.open(self.data_key()?.as_ref())
    }

    pub(crate) fn read_list<T: DeserializeOwned>(&self, object: &str) -> BackupResult<Vec<T>> {
        from_json(object, &self.read(object)?)
    }

    /// Returns the wanted segments that hold entries, in log order, by expanding the wanted lists.
    pub(crate) fn leaf_segments(
        &self,
        segments: &[LogSegment],
        is_wanted: &mut dyn FnMut(&LogSegment) -> BackupResult<bool>,
    ) -> BackupResult<Vec<LogSegment>> {
        let mut leaves = Vec::new();
        for segment in segments {
            if !is_wanted(segment)? {
                continue;
            }
            if segment.level < LIST_LEVEL {
                leaves.push(segment.clone());
                continue;
            }
            let children: Vec<LogSegment> = self.read_list(&segment.object)?;
            if children.iter().any(|child| child.level >= segment.level) {
                return Err(BackupError::corrupt(&segment.object, "invalid segment level"));
            }
            leaves.extend(self.leaf_segments(&children, is_wanted)?);
        }
        Ok(leaves)
    }
}

pub(crate) fn to_json(value: &(impl Serialize + ?Sized)) -> BackupResult<Vec<u8>> {
    serde_json::to_vec(value).map_err(BackupError::local)
}

fn from_json<T: DeserializeOwned>(object: &str, content: &[u8]) -> BackupResult<T> {
    serde_json::from_slice(content).map_err(|why| BackupError::corrupt(object, why))
}
