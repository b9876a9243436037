//! Conformance test fixtures for each engine implementation.

use super::{EngineFixture, SPACE_NAMES};
use crate::{Engine, MemoryEngine};
use std::sync::Arc;

/// The fixture for the in-memory engine. It simulates a clean shutdown by flushing.
pub(super) struct MemoryFixture {
    current: Arc<MemoryEngine>,
}

impl MemoryFixture {
    pub(super) fn new() -> MemoryFixture {
        MemoryFixture { current: Arc::new(MemoryEngine::new(SPACE_NAMES.len())) }
    }

    fn set_engine(&mut self, engine: MemoryEngine) -> Arc<dyn Engine> {
        self.current = Arc::new(engine);
        Arc::clone(&self.current) as Arc<dyn Engine>
    }
}

impl EngineFixture for MemoryFixture {
    fn open(&mut self) -> Arc<dyn Engine> {
        self.set_engine(MemoryEngine::new(SPACE_NAMES.len()))
    }

    fn reopen(&mut self, engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
        engine.flush().unwrap();
        self.set_engine(self.current.after_crash(0))
    }

    fn crash(&mut self, _engine: Arc<dyn Engine>, seed: u64) -> Option<Arc<dyn Engine>> {
        Some(self.set_engine(self.current.after_crash_seeded(seed)))
    }
}

pub(super) struct FaultyFixture {
    memory: MemoryFixture,
}

impl FaultyFixture {
    pub(super) fn new() -> FaultyFixture {
        FaultyFixture { memory: MemoryFixture::new() }
    }
}

fn faulty(engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
    Arc::new(crate::FaultyEngine::new(engine))
}

impl EngineFixture for FaultyFixture {
    fn open(&mut self) -> Arc<dyn Engine> {
        faulty(self.memory.open())
    }

    fn reopen(&mut self, engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
        faulty(self.memory.reopen(engine))
    }

    fn crash(&mut self, engine: Arc<dyn Engine>, seed: u64) -> Option<Arc<dyn Engine>> {
        self.memory.crash(engine, seed).map(faulty)
    }
}

#[cfg(feature = "rocks")]
pub(super) mod rocks {
    use super::{Engine, EngineFixture, SPACE_NAMES};
    use crate::{MemoryFileSystem, RocksEngine, RocksOptions};
    use std::path::PathBuf;
    use std::sync::Arc;
    use tempfile::TempDir;

    fn small(options: RocksOptions) -> RocksOptions {
        RocksOptions { cache_bytes: 1 << 20, memtable_bytes: 1 << 20, ..options }
    }

    fn open(options: &RocksOptions) -> Arc<dyn Engine> {
        Arc::new(RocksEngine::open(options.clone()).unwrap())
    }

    /// RocksDB on disk. A power loss is simulated by copying the running store's files.
    pub(in super::super) struct Disk {
        directory: TempDir,
        stores: usize,
        options: RocksOptions,
        open: fn(&RocksOptions) -> Arc<dyn Engine>,
    }

    impl Disk {
        pub(in super::super) fn evicted() -> Disk {
            Disk { open: super::super::evicted::open, ..Disk::data() }
        }

        pub(in super::super) fn data() -> Disk {
            let mut options = RocksOptions::data("", SPACE_NAMES);
            (options.point_lookup_spaces, options.hot_key_spaces) =
                (&["first", "second"], &["second", "third"]);
            // Use tiny pages in the scan cache, so that each holds only a few short entries.
            Disk::with(RocksOptions { page_bytes: 64, ..options })
        }

        fn with(options: RocksOptions) -> Disk {
            Disk {
                directory: tempfile::tempdir().unwrap(),
                stores: 0,
                options: small(options),
                open,
            }
        }

        fn new_path(&mut self) -> PathBuf {
            self.stores += 1;
            self.directory.path().join(self.stores.to_string())
        }
    }

    impl EngineFixture for Disk {
        fn open(&mut self) -> Arc<dyn Engine> {
            self.options.path = self.new_path();
            (self.open)(&self.options)
        }

        fn reopen(&mut self, engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
            drop(engine);
            (self.open)(&self.options)
        }

        fn crash(&mut self, engine: Arc<dyn Engine>, _seed: u64) -> Option<Arc<dyn Engine>> {
            let before = self.options.path.clone();
            self.options.path = self.new_path();
            crate::copy_power_cut(&before, &self.options.path).unwrap();
            drop(engine);
            Some((self.open)(&self.options))
        }
    }

    /// RocksDB on an in-memory file system, which can be reopened but not crashed.
    pub(in super::super) struct InMemory {
        disk: Disk,
    }

    impl InMemory {
        pub(in super::super) fn new() -> InMemory {
            InMemory { disk: Disk::data() }
        }
    }

    impl EngineFixture for InMemory {
        fn open(&mut self) -> Arc<dyn Engine> {
            self.disk.options.memory_files = Some(MemoryFileSystem::new().unwrap());
            self.disk.open()
        }

        fn reopen(&mut self, engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
            self.disk.reopen(engine)
        }

        fn crash(&mut self, _engine: Arc<dyn Engine>, _seed: u64) -> Option<Arc<dyn Engine>> {
            None
        }
    }
}
