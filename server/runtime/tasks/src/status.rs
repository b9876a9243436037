//! The statistics of a task, for `serverStatus` and the Prometheus metrics.

use std::time::{Duration, SystemTime};

/// The state of all instances of a task. The totals include instances that have finished.
#[derive(Clone, Debug, Default)]
pub struct TaskStatus {
    pub name: &'static str,
    /// The number of instances that have not finished.
    pub instances: usize,
    pub successes: u64,
    /// The number of rounds that returned an error or panicked.
    pub failures: u64,
    pub panics: u64,
    /// The greatest number of failures that an instance has had since its last success.
    pub consecutive_failures: u32,
    pub last_success: Option<SystemTime>,
    pub last_error: Option<String>,
    /// The age of the oldest round in progress, or zero.
    pub running_for: Duration,
    /// The heap memory that the task has allocated and that has not been freed.
    pub memory_bytes: usize,
    pub peak_memory_bytes: usize,
}
