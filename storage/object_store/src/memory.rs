//! An in-memory bucket with fault injection, for tests and the simulator.

use crate::{Bucket, BucketError, BucketResult, Bytes};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketFault {
    /// The request fails without any effect.
    RequestLost,
    /// The request takes effect, but the caller receives an error.
    ReplyLost,
}

type Objects = BTreeMap<String, Bytes>;

/// Clones share their objects.
#[derive(Clone, Default)]
pub struct MemoryBucket {
    objects: Arc<Mutex<Objects>>,
    faults: Option<Arc<dyn Fn() -> Option<BucketFault> + Send + Sync>>,
}

impl MemoryBucket {
    /// Returns a client of the same objects that calls `faults` before each request.
    #[must_use]
    pub fn with_faults(
        &self,
        faults: impl Fn() -> Option<BucketFault> + Send + Sync + 'static,
    ) -> MemoryBucket {
        MemoryBucket { objects: self.objects.clone(), faults: Some(Arc::new(faults)) }
    }

    pub fn objects(&self) -> BTreeMap<String, Bytes> {
        self.objects.lock().clone()
    }

    fn request<T>(&self, execute: impl FnOnce(&mut Objects) -> T) -> BucketResult<T> {
        let Some(fault) = self.faults.as_ref().and_then(|faults| faults()) else {
            return Ok(execute(&mut self.objects.lock()));
        };
        if fault == BucketFault::ReplyLost {
            execute(&mut self.objects.lock());
        }
        Err(BucketError(format!("injected fault: {fault:?}")))
    }
}

impl Bucket for MemoryBucket {
    fn get(&self, name: &str) -> BucketResult<Option<Bytes>> {
        self.request(|objects| objects.get(name).cloned())
    }

    fn put(&self, name: &str, content: Bytes) -> BucketResult<()> {
        self.request(|objects| drop(objects.insert(name.to_owned(), content)))
    }

    fn replace(&self, name: &str, expected: Option<&[u8]>, content: Bytes) -> BucketResult<bool> {
        self.request(|objects| {
            let matches = objects.get(name).map(|found| &found[..]) == expected;
            matches.then(|| objects.insert(name.to_owned(), content)).is_some()
        })
    }

    fn list(&self, directory: &str) -> BucketResult<Vec<String>> {
        let prefix = format!("{directory}/");
        self.request(|all| all.keys().filter(|name| name.starts_with(&prefix)).cloned().collect())
    }

    fn delete(&self, names: &[String]) -> BucketResult<()> {
        self.request(|objects| names.iter().for_each(|name| drop(objects.remove(name))))
    }
}
