//! Thread scheduling and the periodic background tasks.
//!
//! Tokio's workers serve all connections, so no request may occupy one for long.
//! [`compute_threads`] and [`disk_waits`] free the worker during a long computation or a slow read,
//! and [`client_probe`] detects blocked workers. Requests that run JavaScript get their threads
//! from `quire-clients`.

pub mod background_tasks;
pub mod blocking_work;
pub mod client_probe;
pub mod compute_threads;
pub mod disk_waits;
pub mod resource_monitor;
mod search_tasks;
mod worker_admission;
