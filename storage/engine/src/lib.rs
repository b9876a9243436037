//! The ordered key-value storage engine: one object-safe trait, with RocksDB and in-memory
//! implementations.
//!
//! This is the only crate that depends on RocksDB. It stores opaque bytes in a few fixed key
//! spaces; callers hold an `Arc<dyn Engine>`.

mod batch;
mod cold_reads;
#[cfg(test)]
mod conformance;
mod engine;
mod error;
mod faulty;
mod memory;
mod overlay;
#[cfg(feature = "rocks")]
mod power_cut;
#[cfg(feature = "rocks")]
mod rocks;

pub use batch::{Batch, BatchOperation};
pub use cold_reads::{
    CacheMiss, DiskScheduler, Prefetcher, cache_only, check_may_wait, get_each, prefetch,
};
pub use engine::{
    Direction, Durability, Engine, EngineStats, EntryVisitor, KeyRange, LARGE_VALUE_BYTES, Read,
    ScanProgressVisitor, Space,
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
pub use rocks::{MemoryFileSystem, RocksEngine, RocksOptions};
