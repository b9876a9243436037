//! Implements [`Bucket`] for S3 and for directories, using the async `object_store` library.

use crate::directory::BucketDirectory;
use crate::{Bucket, BucketError, BucketResult, BucketTraffic, Bytes, s3};
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::path::Path as ObjectPath;
use object_store::prefix::PrefixStore;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode, UpdateVersion};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// The time limit for reading a byte range of an object, including retries.
const RANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The memory limit for a listing, which is enough for about ten million objects.
const LISTING_BYTES_MAX: usize = 1 << 30;

/// The Tokio runtime for bucket requests. It is separate from the server's runtime, so that
/// transfers do not compete with client connections.
static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    quire_allocator::infallible(|| {
        Builder::new_multi_thread().worker_threads(1).thread_name("bucket").enable_all().build()
    })
});

/// Opens `s3://bucket/prefix`, `file:///directory` or a directory path, without accessing it. If
/// `create` is set, the first request creates a missing directory.
pub fn open(url: &str, create: bool) -> BucketResult<Arc<dyn Bucket>> {
    let (scheme, path) = url.split_once("://").unwrap_or(("file", url));
    let location = match scheme {
        "file" => Location::Directory(BucketDirectory::new(path.as_ref(), create)?),
        "s3" => {
            let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
            let prefix = ObjectPath::parse(prefix).map_err(Error::from)?;
            Location::S3(Arc::new(PrefixStore::new(s3::client(bucket)?, prefix)))
        }
        _ => {
            return Err(BucketError::Other(format!(
                "unsupported URL scheme '{scheme}': expected s3://bucket/prefix or a directory"
            )));
        }
    };

    Ok(Arc::new(Client { location, traffic: Mutex::default() }))
}

enum Location {
    Directory(BucketDirectory),
    S3(Arc<dyn ObjectStore>),
}

/// A blocking client for one S3 bucket or directory.
struct Client {
    location: Location,
    traffic: Mutex<BucketTraffic>,
}

/// An object's content, with the ETag that a conditional write of the object must match.
struct VersionedObject {
    content: Bytes,
    version: UpdateVersion,
}

impl Client {
    /// Sends a request, waits for the reply, and updates the request statistics.
    fn request<T>(
        &self,
        send: impl AsyncFnOnce(&dyn ObjectStore) -> Result<T, Error>,
    ) -> BucketResult<T> {
        self.count_request(|| self.execute(send))
    }

    /// Writes an object unconditionally.
    fn overwrite(&self, name: &ObjectPath, content: Bytes) -> BucketResult<()> {
        self.count_request(|| match &self.location {
            Location::S3(store) => block_on(store.put(name, content.into())).map(drop),
            Location::Directory(directory) => {
                tokio::task::block_in_place(|| directory.open()?.put(name, &content))
            }
        })
    }

    fn count_request<T>(&self, send: impl FnOnce() -> BucketResult<T>) -> BucketResult<T> {
        self.traffic.lock().requests += 1;
        let reply = send();
        if reply.is_err() {
            self.traffic.lock().failures += 1;
        }
        reply
    }

    fn execute<T>(
        &self,
        send: impl AsyncFnOnce(&dyn ObjectStore) -> Result<T, Error>,
    ) -> BucketResult<T> {
        match &self.location {
            Location::S3(store) => block_on(send(&**store)),
            Location::Directory(directory) => {
                let opened = directory.open()?;
                let reply = block_on(send(&opened.client()?))?;

                // Check the directory again: if its volume was unmounted during the request, the
                // reply may wrongly say that objects do not exist.
                opened.check_in_place()?;
                Ok(reply)
            }
        }
    }

    fn count_download(&self, content: &Bytes) {
        self.traffic.lock().downloaded_bytes += content.len() as u64;
    }

    fn get_versioned(&self, name: &str) -> BucketResult<Option<VersionedObject>> {
        self.request(async |store| {
            let reply = match store.get(&name.into()).await {
                Ok(reply) => reply,
                Err(Error::NotFound { .. }) => return Ok(None),
                Err(error) => return Err(error),
            };

            let version = UpdateVersion { e_tag: reply.meta.e_tag.clone(), version: None };
            let content = reply.bytes().await?;
            self.count_download(&content);
            Ok(Some(VersionedObject { content, version }))
        })
    }

    /// Compare-and-swap on S3: the write is conditional on the ETag that was read.
    fn replace_in_s3(
        &self,
        name: &str,
        expected: Option<&[u8]>,
        content: Bytes,
    ) -> BucketResult<bool> {
        let current = self.get_versioned(name)?;
        if current.as_ref().map(|object| &object.content[..]) != expected {
            return Ok(false);
        }

        let mode = match current {
            Some(object) => PutMode::Update(object.version),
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

    /// Compare-and-swap under the directory's lock, because a file system has no conditional write.
    fn replace_in_directory(
        &self,
        directory: &BucketDirectory,
        name: &ObjectPath,
        expected: Option<&[u8]>,
        content: &[u8],
    ) -> BucketResult<bool> {
        let opened = directory.open()?;
        opened.lock()?;

        let current = self.count_request(|| opened.get(name))?;
        if let Some(stored) = &current {
            self.count_download(stored);
        }
        if current.as_deref() != expected {
            return Ok(false);
        }

        self.count_request(|| opened.put(name, content))?;
        Ok(true)
    }

    async fn read_range(
        &self,
        store: &dyn ObjectStore,
        path: ObjectPath,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, Error> {
        match store.get_range(&path, range.clone()).await {
            Ok(content) => {
                self.count_download(&content);
                Ok(Some(content))
            }
            Err(Error::NotFound { .. }) => Ok(None),
            // `object_store` has no distinct error for a range that starts beyond the end of the
            // object, so detect that case from the object's size.
            Err(error) => match store.head(&path).await {
                Ok(metadata) if metadata.size <= range.start => Ok(Some(Bytes::new())),
                _ => Err(error),
            },
        }
    }
}

/// Runs an async request to completion, blocking the calling thread.
fn block_on<T>(request: impl Future<Output = Result<T, Error>>) -> BucketResult<T> {
    let runtime = RUNTIME
        .as_ref()
        .map_err(|error| BucketError::Other(format!("cannot start threads: {error}")))?;

    // An abort could poison the locks of the shared HTTP client.
    let wait = || quire_allocator::infallible(|| runtime.block_on(request));
    Ok(tokio::task::block_in_place(wait)?)
}

impl Bucket for Client {
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>> {
        Ok(self.get_versioned(name)?.map(|object| object.content))
    }

    fn get_range(&self, name: &str, range: Range<u64>) -> BucketResult<Option<Bytes>> {
        self.request(async |store| {
            let read = self.read_range(store, name.into(), range);
            match tokio::time::timeout(RANGE_TIMEOUT, read).await {
                Ok(reply) => reply,
                Err(_) => {
                    Err(Error::Generic { store: "bucket", source: "the request timed out".into() })
                }
            }
        })
    }

    fn copy(&self, from: &str, to: &str) -> BucketResult<()> {
        let from = ObjectPath::from(from);
        let to = ObjectPath::from(to);

        match self.location {
            Location::S3(_) => self.request(async |store| store.copy(&from, &to).await),
            // In a directory, `object_store` copies by creating a hard link, so corruption would
            // affect both objects. Write a separate file instead.
            Location::Directory(_) => {
                let content = self.request(async |store| store.get(&from).await?.bytes().await)?;
                self.overwrite(&to, content)
            }
        }
    }

    fn traffic(&self) -> BucketTraffic {
        *self.traffic.lock()
    }

    fn put(&self, name: &str, content: Bytes) -> BucketResult<()> {
        self.traffic.lock().uploaded_bytes += content.len() as u64;
        self.overwrite(&name.into(), content)
    }

    fn replace(&self, name: &str, expected: Option<&[u8]>, content: Bytes) -> BucketResult<bool> {
        match &self.location {
            Location::S3(_) => self.replace_in_s3(name, expected, content),
            Location::Directory(directory) => tokio::task::block_in_place(|| {
                self.replace_in_directory(directory, &name.into(), expected, &content)
            }),
        }
    }

    fn list(&self, directory: &str) -> BucketResult<Vec<String>> {
        self.request(async |store| {
            let mut objects = store.list(Some(&directory.into()));
            let mut names = Vec::new();
            let mut bytes = 0;
            while let Some(object) = objects.try_next().await? {
                let name = String::from(object.location);
                bytes += size_of::<String>() + name.len();
                if bytes > LISTING_BYTES_MAX {
                    let message = format!("the listing exceeds {LISTING_BYTES_MAX} bytes");
                    return Err(Error::Generic { store: "bucket", source: message.into() });
                }
                names.push(name);
            }
            Ok(names)
        })
    }

    fn delete(&self, names: &[String]) -> BucketResult<()> {
        let paths: Vec<_> = names.iter().map(|name| Ok(name.as_str().into())).collect();

        self.request(async |store| {
            let mut deletions = store.delete_stream(stream::iter(paths).boxed());
            while let Some(outcome) = deletions.next().await {
                match outcome {
                    Ok(_) | Err(Error::NotFound { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn reply_is_discarded_if_the_directory_was_exchanged() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("backup");
        let location = Location::Directory(BucketDirectory::new(&path, true).unwrap());
        let client = Client { location, traffic: Mutex::default() };

        let listing = client.request(async |store| {
            fs::rename(&path, root.path().join("away")).unwrap();
            fs::create_dir(&path).unwrap();
            store.list_with_delimiter(None).await
        });
        assert!(listing.unwrap_err().to_string().contains("was replaced"));
    }
}
