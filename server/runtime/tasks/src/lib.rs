//! The supervisor of all background tasks (design record 0024).
//!
//! A task is a name and a *round*: a function that does the work once, and returns when to run
//! [`Next`]. The [`TaskSupervisor`] owns the loop. It retries a round that fails or panics with
//! exponential backoff, measures the task's memory, reports its [`TaskStatus`], and stops it.
//!
//! A round must tolerate running earlier than it asked to, and after a round that ended halfway.

pub mod cpu_stalls;
mod essential;
mod instance;
mod loops;
mod status;
mod supervisor;
mod task;

pub use essential::{run_essential, run_essential_blocking};
pub use loops::{block_until, run_blocking};
pub use status::TaskStatus;
pub use supervisor::{TaskHandle, TaskSupervisor};
pub use task::{Next, RoundResult, Task, TaskFailure, repeat_on};

#[cfg(test)]
mod tests;
