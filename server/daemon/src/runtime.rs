//! Thread pools for long computations and scripts, and the periodic background tasks.

pub(crate) mod background;
pub(crate) mod compute_threads;
pub(crate) mod script_threads;
