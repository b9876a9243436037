//! The global allocator, which attributes live heap memory to operations and background tasks.
//!
//! Code that runs inside [`MemoryAccount::enter`] is charged for what it allocates until that memory
//! is freed, by whichever thread. The code itself does no accounting. Design record 0022 explains how
//! the server enforces its memory limit with these measurements.
//!
//! Accounts stay at zero in a program whose global allocator is not a [`TrackingAllocator`].

// The only unstable feature in Quire. `.cargo/config.toml` permits it for this crate.
#![feature(alloc_error_hook)]

mod account;
#[cfg(feature = "jemalloc")]
pub mod jemalloc;
mod overrun;
mod samples;
mod slabs;
mod tracking;

pub use account::{
    ExternalMemory, MemoryAccount, clear_overrun, has_allocated_step, start_step, unattributed,
};
pub use overrun::{OverrunPolicy, infallible};
pub use samples::{FragmentationScan, ScanScope, disown};
pub use tracking::TrackingAllocator;
