//! An in-memory bucket with fault injection, for tests and the simulator.

use crate::{Bucket, BucketError, BucketResult, Bytes};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A failure that a test injects into one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketFault {
    /// The request fails without any effect.
    RequestLost,
    /// The request takes effect, but the caller receives an error.
    ReplyLost,
}

type Objects = BTreeMap<String, Bytes>;

/// A bucket that keeps its objects in memory. All clones of it share the same objects.
#[derive(Clone, Default)]
pub struct MemoryBucket {
    objects: Arc<Mutex<Objects>>,
    next_fault: Option<Arc<dyn Fn() -> Option<BucketFault> + Send + Sync>>,
}

impl MemoryBucket {
    /// Returns another handle to this bucket, which calls `next_fault` before each request to
    /// decide whether the request fails.
    #[must_use]
    pub fn with_faults(
        &self,
        next_fault: impl Fn() -> Option<BucketFault> + Send + Sync + 'static,
    ) -> MemoryBucket {
        MemoryBucket { objects: self.objects.clone(), next_fault: Some(Arc::new(next_fault)) }
    }

    /// Returns a snapshot of all objects by name, bypassing fault injection.
    pub fn objects(&self) -> BTreeMap<String, Bytes> {
        self.objects.lock().clone()
    }

    /// Executes one request atomically, subject to fault injection.
    fn request<T>(&self, execute: impl FnOnce(&mut Objects) -> T) -> BucketResult<T> {
        let Some(fault) = self.next_fault.as_ref().and_then(|next_fault| next_fault()) else {
            return Ok(execute(&mut self.objects.lock()));
        };

        if fault == BucketFault::ReplyLost {
            execute(&mut self.objects.lock());
        }
        Err(BucketError::Other(format!("injected fault: {fault:?}")))
    }
}

impl Bucket for MemoryBucket {
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>> {
        self.request(|objects| objects.get(name).cloned())
    }

    fn put(&self, name: &str, content: Bytes) -> BucketResult<()> {
        self.request(|objects| {
            objects.insert(name.to_owned(), content);
        })
    }

    fn replace(&self, name: &str, expected: Option<&[u8]>, content: Bytes) -> BucketResult<bool> {
        self.request(|objects| {
            let matches = objects.get(name).map(|current| &current[..]) == expected;
            if matches {
                objects.insert(name.to_owned(), content);
            }
            matches
        })
    }

    fn list(&self, directory: &str) -> BucketResult<Vec<String>> {
        let prefix = format!("{directory}/");
        self.request(|objects| {
            objects.keys().filter(|name| name.starts_with(&prefix)).cloned().collect()
        })
    }

    fn delete(&self, names: &[String]) -> BucketResult<()> {
        self.request(|objects| {
            for name in names {
                objects.remove(name);
            }
        })
    }
}
