//! Reads and writes the objects of a backup.
//!
//! ```text
//! manifest         the root, from which all needed objects are reachable
//! manifest.spare   a recent copy, for an operator to use if the manifest is lost
//! bases/<id>       the list of a base backup's chunks
//! chunks/<id>      a range of keys and values, which base backups can share
//! log/<id>         committed log entries, or a list of such objects
//! ```
//!
//! Objects in the three directories are immutable, and their names are never reused. Every change
//! to the backup has three steps:
//!
//! 1. Upload the new objects. Nothing references them yet.
//! 2. Commit, by a compare-and-swap on the manifest.
//! 3. If some objects are no longer referenced, update the spare manifest and then delete them.
//!
//! Invariant: all objects that the manifest references exist. A crash between any two steps leaves
//! only unreferenced objects, which garbage collection deletes later.

mod envelope;

pub use envelope::BackupKey;

use crate::manifest::{LogSegment, Manifest};
use crate::{BackupError, BackupResult, BackupSummary};
use envelope::{ObjectEnvelope, seal};
use parking_lot::Mutex;
use quire_documents::BaseChunk;
use quire_log::{Entry, LogIndex, decode_entries};
use quire_object_store::{Bucket, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::Arc;

const MANIFEST: &str = "manifest";
const SPARE: &str = "manifest.spare";
pub(crate) const BASES: &str = "bases";
pub(crate) const CHUNKS: &str = "chunks";
pub(crate) const LOG: &str = "log";

/// The number of compare-and-swap attempts after which an update of the manifest fails.
const UPDATE_ATTEMPTS: usize = 20;
const TRANSFER_THREADS: usize = 4;

/// A client for the backup in one bucket. It compresses, encrypts and verifies the objects.
pub struct Repository {
    bucket: Arc<dyn Bucket>,
    /// The number of objects that one backup or restore transfers concurrently.
    pub(crate) threads: usize,
    /// The key from `--backupKeyFile`, or `None` if the backup is not encrypted.
    user_key: Option<BackupKey>,
    /// The lock that serialises reads and updates of the manifest, so that a slow request cannot
    /// replace the cached manifest with an older version.
    manifest_lock: Mutex<()>,
    /// The version of the manifest that this process last read or wrote.
    cached: Mutex<Option<Root>>,
}

/// The decoded content of the `manifest` object: the manifest itself, and the backup's encryption
/// key.
#[derive(Clone, Default)]
struct Root {
    manifest: Arc<Manifest>,
    /// The random key that encrypts all objects, or `None` if the backup is not encrypted.
    data_key: Option<BackupKey>,
    /// The data key, encrypted with the user's key. Empty if the backup is not encrypted.
    wrapped_key: Vec<u8>,
}

impl Root {
    fn manifest_mut(&mut self) -> &mut Manifest {
        Arc::make_mut(&mut self.manifest)
    }

    fn encode(&self) -> BackupResult<Bytes> {
        debug_assert_eq!(self.data_key.is_none(), self.wrapped_key.is_empty());
        let content = to_json(&*self.manifest)?;
        Ok(seal(MANIFEST, &content, self.data_key.as_ref(), &self.wrapped_key)?.into())
    }
}

/// A downloaded manifest, with the raw bytes that a compare-and-swap on it must expect.
struct LoadedRoot {
    root: Root,
    stored: Bytes,
}

impl Repository {
    /// Creates a client for the backup in `bucket`, without sending a request.
    pub fn new(bucket: Arc<dyn Bucket>, user_key: Option<BackupKey>) -> Repository {
        Repository {
            bucket,
            threads: TRANSFER_THREADS,
            user_key,
            manifest_lock: Mutex::new(()),
            cached: Mutex::new(None),
        }
    }

    /// Disables parallel transfers, so that tests and the simulator see a deterministic request
    /// order.
    #[must_use]
    pub fn single_threaded(self) -> Repository {
        Repository { threads: 1, ..self }
    }

    /// Returns a summary of the backup from its manifest, without checking any other object.
    pub fn summary(&self) -> BackupResult<BackupSummary> {
        Ok(self.manifest()?.summary())
    }

    /// Rotates the user's encryption key. This only re-encrypts the data key in the manifest and in
    /// its spare copy; no other object is rewritten.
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

    /// Downloads and caches the current manifest. Fails with `NoBackup` if the destination is new.
    pub(crate) fn manifest(&self) -> BackupResult<Arc<Manifest>> {
        let _manifest_guard = self.manifest_lock.lock();
        Ok(self.load_root()?.root.manifest)
    }

    /// Returns the manifest that this process last read or wrote, without sending a request.
    pub(crate) fn cached_manifest(&self) -> Option<Arc<Manifest>> {
        self.cached.lock().as_ref().map(|root| root.manifest.clone())
    }

    /// Downloads, decodes and caches the manifest. The caller must hold `manifest_lock`.
    fn load_root(&self) -> BackupResult<LoadedRoot> {
        debug_assert!(self.manifest_lock.is_locked());

        let Some(stored) = self.bucket.get(MANIFEST)? else {
            // If base backups exist, the manifest was lost. Treating the destination as new would
            // let garbage collection delete them.
            if self.bucket.list(BASES)?.is_empty() {
                return Err(BackupError::NoBackup);
            }
            return Err(BackupError::missing(MANIFEST));
        };

        let root = self.decode_root(&stored)?;
        *self.cached.lock() = Some(root.clone());
        Ok(LoadedRoot { root, stored })
    }

    fn decode_root(&self, stored: &[u8]) -> BackupResult<Root> {
        let envelope = ObjectEnvelope::parse(MANIFEST, stored)?;
        let is_encrypted = !envelope.wrapped_key.is_empty();
        let data_key = match &self.user_key {
            Some(user_key) if is_encrypted => Some(self.unwrap_data_key(user_key, &envelope)?),
            Some(_) => {
                return Err(BackupError::Key(
                    "the backup is not encrypted; omit --backupKeyFile, or use a new destination",
                ));
            }
            None if is_encrypted => {
                return Err(BackupError::Key("the backup is encrypted; specify --backupKeyFile"));
            }
            None => None,
        };

        let content = envelope.open(data_key.as_ref())?;
        let manifest = Arc::new(from_json(MANIFEST, &content)?);
        Ok(Root { manifest, data_key, wrapped_key: envelope.wrapped_key.to_vec() })
    }

    /// Decrypts the data key that is stored in the manifest's header.
    fn unwrap_data_key(
        &self,
        user_key: &BackupKey,
        manifest: &ObjectEnvelope<'_>,
    ) -> BackupResult<BackupKey> {
        if let Some(data_key) = user_key.unwrap_key(manifest.wrapped_key) {
            return Ok(data_key);
        }

        // The user's key may have been rotated while this server was running. Rotation does not
        // change the data key, so continue with the cached one if it decrypts the manifest.
        match self.data_key() {
            Ok(Some(cached_key)) if manifest.open(Some(&cached_key)).is_ok() => Ok(cached_key),
            _ => Err(BackupError::Key(
                "wrong key: the backup is encrypted with a different --backupKeyFile",
            )),
        }
    }

    fn cached_root(&self) -> BackupResult<Root> {
        self.cached.lock().clone().ok_or(BackupError::NoBackup)
    }

    fn data_key(&self) -> BackupResult<Option<BackupKey>> {
        Ok(self.cached_root()?.data_key)
    }

    /// Initialises a new backup with an empty manifest. Does nothing if a manifest exists.
    pub(crate) fn create(&self) -> BackupResult<()> {
        let mut root = Root::default();
        if let Some(user_key) = &self.user_key {
            let data_key = BackupKey::generate()?;
            root.wrapped_key = user_key.wrap_key(&data_key)?;
            root.data_key = Some(data_key);
        }

        // If the destination was emptied while this process was running, keep counting fencing
        // epochs from the old manifest. With a repeated epoch, a base backup in progress could
        // commit references to the deleted chunks.
        if let Some(previous) = self.cached_manifest() {
            root.manifest_mut().writer.token.epoch = previous.writer.token.epoch;
        }

        self.bucket.replace(MANIFEST, None, root.encode()?)?;
        Ok(())
    }

    /// Replaces a missing or corrupt manifest with the version that this process has cached.
    pub(crate) fn repair_manifest(&self) -> BackupResult<()> {
        let stored = self.bucket.get(MANIFEST)?;
        let is_intact = stored.as_ref().is_some_and(|stored| self.decode_root(stored).is_ok());
        if !is_intact {
            self.bucket.replace(MANIFEST, stored.as_deref(), self.cached_root()?.encode()?)?;
        }
        Ok(())
    }

    /// Applies `change` to the manifest in a compare-and-swap loop, and returns the new manifest.
    ///
    /// `change` runs again after each conflict. A lost reply can look like a conflict, so `change`
    /// must tolerate a manifest to which it has already been applied.
    pub(crate) fn update(
        &self,
        mut change: impl FnMut(&mut Manifest) -> BackupResult<()>,
    ) -> BackupResult<Arc<Manifest>> {
        self.update_root(|root| change(root.manifest_mut()))
    }

    fn update_root(
        &self,
        mut change: impl FnMut(&mut Root) -> BackupResult<()>,
    ) -> BackupResult<Arc<Manifest>> {
        let _manifest_guard = self.manifest_lock.lock();
        for _ in 0..UPDATE_ATTEMPTS {
            let LoadedRoot { mut root, stored } = self.load_root()?;
            root.manifest_mut().revision += 1;
            change(&mut root)?;

            let is_committed = self.bucket.replace(MANIFEST, Some(&stored), root.encode()?)?;
            if is_committed {
                let manifest = root.manifest.clone();
                *self.cached.lock() = Some(root);
                return Ok(manifest);
            }
        }

        Err(BackupError::local(
            "the destination rejected repeated conditional writes of the manifest",
        ))
    }

    /// Overwrites the spare copy of the manifest with the cached manifest.
    fn write_spare(&self) -> BackupResult<()> {
        Ok(self.bucket.put(SPARE, self.cached_root()?.encode()?)?)
    }

    /// Checks that the spare copy of the manifest exists and can be decoded.
    pub(crate) fn check_spare(&self) -> BackupResult<()> {
        let stored = self.bucket.get(SPARE)?.ok_or_else(|| BackupError::missing(SPARE))?;
        self.decode_root(&stored)
            .map_err(|_| BackupError::corrupt(SPARE, "not a valid manifest"))?;
        Ok(())
    }

    /// Deletes objects that the manifest no longer references.
    pub(crate) fn delete(&self, objects: &[String]) -> BackupResult<()> {
        debug_assert!(objects.iter().all(|object| object != MANIFEST && object != SPARE));

        // Update the spare manifest first, because it may still reference the objects to delete.
        self.write_spare()?;
        Ok(self.bucket.delete(objects)?)
    }

    /// Lists all base backup and log objects in the bucket, whether or not they are referenced.
    pub(crate) fn list(&self) -> BackupResult<BTreeSet<String>> {
        let mut objects = BTreeSet::new();
        for directory in [BASES, CHUNKS, LOG] {
            objects.extend(self.bucket.list(directory)?);
        }
        Ok(objects)
    }

    /// Compresses, encrypts and uploads an object. Fails unless the manifest, which holds the
    /// encryption key, has been read before.
    pub(crate) fn write(&self, object: &str, content: &[u8]) -> BackupResult<()> {
        let sealed = seal(object, content, self.data_key()?.as_ref(), &[])?;
        Ok(self.bucket.put(object, sealed.into())?)
    }

    /// Downloads, verifies, decrypts and decompresses an object. Fails with `Damaged` if the object
    /// is missing or corrupt.
    pub(crate) fn read(&self, object: &str) -> BackupResult<Vec<u8>> {
        let stored = self.bucket.get(object)?.ok_or_else(|| BackupError::missing(object))?;
        ObjectEnvelope::parse(object, &stored)?.open(self.data_key()?.as_ref())
    }

    /// Reads an object that holds a JSON list of chunks or of log segments.
    pub(crate) fn read_list<T: DeserializeOwned>(&self, object: &str) -> BackupResult<Vec<T>> {
        from_json(object, &self.read(object)?)
    }

    /// Reads and decodes one chunk of a base backup.
    pub(crate) fn read_chunk(&self, object: &str) -> BackupResult<BaseChunk> {
        BaseChunk::decode(&self.read(object)?).map_err(|error| BackupError::corrupt(object, error))
    }

    /// Reads the entries of a log segment, and checks that they end at the expected index.
    pub(crate) fn read_entries(&self, segment: &LogSegment) -> BackupResult<Vec<Entry>> {
        debug_assert!(!segment.is_list());
        let content = self.read(&segment.object)?;

        decode_entries(LogIndex(segment.first), &content.into())
            .filter(|entries| entries.last().is_some_and(|entry| entry.index.0 == segment.last))
            .ok_or_else(|| BackupError::corrupt(&segment.object, "unexpected log entries"))
    }

    /// Flattens a tree of log segments into its leaves, which hold the entries, in log order. Skips
    /// each segment for which `is_wanted` returns false, together with all segments below it.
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
            if !segment.is_list() {
                leaves.push(segment.clone());
                continue;
            }

            // A child segment must have a lower merge level than its parent. Checking this keeps a
            // corrupt backup from causing endless recursion.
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
    serde_json::from_slice(content).map_err(|error| BackupError::corrupt(object, error))
}
