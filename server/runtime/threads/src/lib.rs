//! Thread pools for long computations, disk waits and scripts, and the periodic background tasks.

pub mod background_tasks;
pub mod client_probe;
pub mod compute_threads;
pub mod disk_waits;
