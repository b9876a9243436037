//! Thread scheduling and the periodic background tasks.
//!
//! Tokio's workers serve all connections, so no request may occupy one for long.
//! [`compute_threads`] and [`disk_waits`] free the worker during a long computation or a slow read,
//! as does [`large_messages`]. [`worker_admission`] shares the workers between tenants, [`spare_workers`] replaces
//! stalled ones, and [`client_probe`] detects when all are blocked. Requests that run JavaScript get their threads from `quire-clients`.

pub mod background_tasks;
pub mod blocking_work;
pub mod client_probe;
pub mod compute_threads;
mod database_tasks;
pub mod disk_waits;
pub mod large_messages;
mod large_reads;
pub mod resource_monitor;
mod search_tasks;
pub mod spare_workers;
pub mod worker_admission;
