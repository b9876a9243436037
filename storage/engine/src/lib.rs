//! The ordered key-value storage engine: one object-safe trait, with RocksDB and in-memory
//! implementations.
//!
//! Only this crate and its file hook use RocksDB. It stores opaque bytes in a few fixed key
//! spaces; callers hold an `Arc<dyn Engine>`.

mod batch;
mod cold_reads;
mod compaction_backlog;
#[cfg(test)]
mod conformance;
mod engine;
mod error;
mod faulty;
mod memory;
mod overlay;
#[cfg(feature = "rocks")]
mod power_cut;
mod read_restriction;
#[cfg(feature = "rocks")]
mod rocks;

pub use batch::{Batch, BatchOperation};
pub use cold_reads::{
    CacheMiss, DiskScheduler, Prefetcher, ValueBound, cache_only, check_may_wait, get_each,
    prefetch, prefetch_with_priority,
};
pub use compaction_backlog::CompactionBacklog;
pub use engine::{
    BucketStats, Direction, Durability, Engine, EngineStats, EntryVisitor, KeyRange, KeysById,
    LARGE_VALUE_BYTES, Read, ScanProgressVisitor, Space,
};
pub use error::{EngineError, EngineResult};
pub use faulty::{
    EngineCall, EngineFault, FailedCallEffect, FaultPlan, FaultSource, Faulty, FaultyEngine,
};
pub use memory::MemoryEngine;
pub use overlay::Overlay;
#[cfg(feature = "rocks")]
pub use power_cut::copy_power_cut;
#[cfg(feature = "rocks")]
pub use quire_file_hook::{TableFiles, TableRead, TableReader};
pub use read_restriction::{allow_remote_reads, forbid_remote_reads};
#[cfg(feature = "rocks")]
pub use rocks::{MemoryFileSystem, RocksEngine, RocksOptions};
