//! A store whose tables are uploaded and evicted before each read of a file. The bucket is a
//! directory, or the URL in `QUIRE_TEST_BUCKET`.

use crate::{Engine, RocksEngine, RocksOptions, TableFiles, TableRead, TableReader};
use parking_lot::Mutex;
use quire_tiering::{Holder, TableCache, TableObjects};
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(super) fn open(options: &RocksOptions) -> Arc<dyn Engine> {
    let prefix = std::env::var("QUIRE_TEST_BUCKET").unwrap_or_default();
    let bucket = quire_object_store::open(
        &format!("{prefix}{}", options.path.with_file_name("bucket").display()),
        true,
    )
    .unwrap();
    let holder = Mutex::new(Holder::register(&*bucket, 1, 1, 0).unwrap());
    let objects = Arc::new(TableObjects::new(bucket, options.reader_bytes));
    let cache = TableCache::load(&options.path, objects).unwrap();
    let files = Arc::new(Evicting(Arc::new((cache, holder))));
    Arc::new(
        RocksEngine::open(RocksOptions {
            table_files: Some(files),
            cache_bytes: 1,
            page_bytes: 0,
            ..options.clone()
        })
        .unwrap(),
    )
}

#[derive(Clone)]
struct Evicting(Arc<(TableCache, Mutex<Holder>)>);

impl TableFiles for Evicting {
    fn open(&self, path: &Path) -> io::Result<Box<dyn TableReader>> {
        Ok(Box::new(EvictingReader(self.clone(), self.0.0.open(path)?)))
    }

    fn add(&self, path: &Path, is_resident: bool) -> io::Result<()> {
        self.0.0.add(path, is_resident)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.0.remove(path)
    }

    fn has_remote_data(&self) -> bool {
        true
    }
}

struct EvictingReader(Evicting, Box<dyn TableReader>);

impl TableReader for EvictingReader {
    fn read(&self, offset: u64, buffer: &mut [u8], kind: TableRead) -> io::Result<usize> {
        let (cache, holder) = &*self.0.0;
        // The read that follows a miss may use what it has downloaded.
        if kind != TableRead::Normal {
            cache.upload(&mut holder.lock(), None)?;
            cache.evict(0)?;
        }
        self.1.read(offset, buffer, kind)
    }
}
