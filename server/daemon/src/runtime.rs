//! Thread pools for long computations, disk waits and scripts, and the periodic background tasks.

pub(crate) mod background;
pub(crate) mod client_probe;
pub(crate) mod compute_threads;
pub(crate) mod disk_waits;
pub(crate) mod script_threads;
