//! The [`Bucket`] implementation on top of `object_store`.

use crate::{Bucket, BucketError, BucketResult, BucketTraffic, Bytes, s3};
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use object_store::prefix::PrefixStore;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};
use parking_lot::Mutex;
use std::fs::{File, TryLockError};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

const RANGE_TIMEOUT: Duration = Duration::from_secs(5);
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// A separate runtime, so that transfers do not compete with client connections.
static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(1).thread_name("bucket").enable_all().build()
});

/// Opens `s3://bucket/prefix`, `file:///directory` or a directory path, without accessing it. If
/// `create` is set, the first request creates a missing directory.
pub fn open(url: &str, create: bool) -> BucketResult<Arc<dyn Bucket>> {
    let client = |location| Arc::new(Client { location, traffic: Mutex::default() });
    let directory = |path: &str| -> BucketResult<Arc<dyn Bucket>> {
        let path = std::path::absolute(path).map_err(|error| io_error(path.as_ref(), &error))?;
        Ok(client(Location::Directory { path, create, device: OnceLock::new() }))
    };
    match url.split_once("://") {
        None => directory(url),
        Some(("file", path)) => directory(path),
        Some(("s3", path)) => {
            let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
            let prefix = ObjectPath::parse(prefix).map_err(Error::from)?;
            Ok(client(Location::S3(Arc::new(PrefixStore::new(s3::client(bucket)?, prefix)))))
        }
        Some((scheme, _)) => Err(BucketError(format!(
            "unsupported URL scheme '{scheme}': expected s3://bucket/prefix or a directory"
        ))),
    }
}

enum Location {
    Directory {
        path: PathBuf,
        create: bool,
        /// The file system on which the directory was first found.
        device: OnceLock<u64>,
    },
    S3(Arc<dyn ObjectStore>),
}

struct Client {
    location: Location,
    traffic: Mutex<BucketTraffic>,
}

impl Client {
    fn request<T>(
        &self,
        send: impl AsyncFnOnce(&dyn ObjectStore) -> Result<T, Error>,
    ) -> BucketResult<T> {
        self.traffic.lock().requests += 1;
        self.execute(send).inspect_err(|_| self.traffic.lock().failures += 1)
    }

    fn received(&self, content: Bytes) -> Bytes {
        self.traffic.lock().downloaded_bytes += content.len() as u64;
        content
    }

    fn execute<T>(
        &self,
        send: impl AsyncFnOnce(&dyn ObjectStore) -> Result<T, Error>,
    ) -> BucketResult<T> {
        self.check_directory()?;
        let store = match &self.location {
            Location::S3(store) => store.clone(),
            Location::Directory { path, .. } => {
                Arc::new(LocalFileSystem::new_with_prefix(path)?.with_fsync(true))
            }
        };
        let failed = |error| BucketError(format!("cannot start threads: {error}"));
        let runtime = RUNTIME.as_ref().map_err(failed)?;
        let reply = tokio::task::block_in_place(|| runtime.block_on(send(&*store)))?;
        // If the directory vanished during the request, its objects only appeared to be missing.
        self.check_directory().map(|()| reply)
    }

    /// Fails if the directory's volume was unmounted, because writing would fill another disk.
    fn check_directory(&self) -> BucketResult<()> {
        let Location::Directory { path, create, device } = &self.location else { return Ok(()) };
        let check = || {
            if *create && device.get().is_none() {
                std::fs::create_dir_all(path)?;
            }
            let (is_empty, found) = (path.read_dir()?.next().is_none(), path.metadata()?.dev());
            match *device.get_or_init(|| found) != found && is_empty {
                true => Err(std::io::Error::other("the volume is no longer mounted")),
                false => Ok(()),
            }
        };
        check().map_err(|error| io_error(path, &error))
    }

    fn get_versioned(&self, name: &str) -> BucketResult<Option<(Bytes, UpdateVersion)>> {
        self.request(async |store| match store.get(&name.into()).await {
            Ok(found) => {
                let version = UpdateVersion { e_tag: found.meta.e_tag.clone(), version: None };
                Ok(Some((self.received(found.bytes().await?), version)))
            }
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        })
    }
}

impl Bucket for Client {
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>> {
        Ok(self.get_versioned(name)?.map(|(content, _)| content))
    }

    fn get_range(&self, name: &str, range: Range<u64>) -> BucketResult<Option<Bytes>> {
        let (path, start) = (name.into(), range.start);
        let read = async |store: &dyn ObjectStore| match store.get_range(&path, range).await {
            Ok(content) => Ok(Some(self.received(content))),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(_) if store.head(&path).await.is_ok_and(|it| it.size <= start) => {
                Ok(Some(Bytes::new()))
            }
            Err(error) => Err(error),
        };
        self.request(async |store| {
            let timed = tokio::time::timeout(RANGE_TIMEOUT, read(store)).await;
            timed.map_err(|_| Error::Generic {
                store: "bucket",
                source: "the request timed out".into(),
            })?
        })
    }

    fn copy(&self, from: &str, to: &str) -> BucketResult<()> {
        let (from, to) = (from.into(), to.into());
        self.request(async |store| match self.location {
            Location::S3(_) => store.copy(&from, &to).await,
            // `copy` would create a hard link, which shares any later damage.
            Location::Directory { .. } => {
                store.put(&to, store.get(&from).await?.bytes().await?.into()).await.map(drop)
            }
        })
    }

    fn traffic(&self) -> BucketTraffic {
        *self.traffic.lock()
    }

    fn put(&self, name: &str, content: Bytes) -> BucketResult<()> {
        self.traffic.lock().uploaded_bytes += content.len() as u64;
        self.request(async |store| store.put(&name.into(), content.into()).await.map(drop))
    }

    fn replace(&self, name: &str, expected: Option<&[u8]>, content: Bytes) -> BucketResult<bool> {
        // A file system has no conditional write, so writers lock the directory instead.
        let lock = match &self.location {
            Location::Directory { path, .. } => Some(lock_directory(path)?),
            Location::S3(_) => None,
        };
        let (found, version) = self.get_versioned(name)?.unzip();
        let mode = match version {
            _ if found.as_deref() != expected => return Ok(false),
            _ if lock.is_some() => PutMode::Overwrite,
            Some(version) => PutMode::Update(version),
            None => PutMode::Create,
        };
        self.request(async |store| {
            match store.put_opts(&name.into(), content.into(), mode.into()).await {
                Ok(_) => Ok(true),
                Err(Error::Precondition { .. } | Error::AlreadyExists { .. }) => Ok(false),
                Err(error) => Err(error),
            }
        })
    }

    fn list(&self, directory: &str) -> BucketResult<Vec<String>> {
        self.request(async |store| {
            let objects = store.list(Some(&directory.into()));
            objects.map_ok(|object| String::from(object.location)).try_collect().await
        })
    }

    fn delete(&self, names: &[String]) -> BucketResult<()> {
        let paths: Vec<_> = names.iter().map(|name| Ok(name.as_str().into())).collect();
        self.request(async |store| {
            let mut deletions = store.delete_stream(stream::iter(paths).boxed());
            while let Some(deleted) = deletions.next().await {
                if !matches!(deleted, Err(Error::NotFound { .. })) {
                    deleted?;
                }
            }
            Ok(())
        })
    }
}

fn lock_directory(path: &Path) -> BucketResult<File> {
    let directory = File::open(path).map_err(|error| io_error(path, &error))?;
    let started = Instant::now();
    loop {
        match directory.try_lock() {
            Ok(()) => return Ok(directory),
            Err(TryLockError::WouldBlock) if started.elapsed() < LOCK_TIMEOUT => {
                std::thread::sleep(Duration::from_millis(5));
            }
            Err(error) => {
                return Err(BucketError(format!("cannot lock {}: {error}", path.display())));
            }
        }
    }
}

fn io_error(path: &Path, error: &std::io::Error) -> BucketError {
    BucketError(format!("{}: {error}", path.display()))
}

impl From<Error> for BucketError {
    fn from(error: Error) -> BucketError {
        let causes = std::iter::successors(std::error::Error::source(&error), |it| it.source());
        let text = error.to_string();
        // Only the innermost error says why a connection failed.
        let cause = causes.last().map(ToString::to_string).filter(|cause| !text.contains(cause));
        let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
        BucketError(s3::redact(&format!("{text}{cause}")))
    }
}
