//! The HTTP port: health checks, Prometheus metrics and the console.

pub mod console;
mod console_assets;
mod health;
pub mod history;
pub mod listener;
pub mod metrics;
mod oplog_window;
