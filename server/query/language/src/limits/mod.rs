//! Bounds on the time and memory of a request: cancellation checkpoints and memory accounting.

pub mod abort;
pub mod background_job;
pub mod helper_threads;
pub(crate) mod interruptible_sort;
pub mod interruption;
