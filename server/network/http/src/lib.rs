//! The HTTP port: health checks, Prometheus metrics and the web console.
//!
//! [`listener`] serves the requests, and [`metrics`] supplies the server's state. The console's
//! front end is in this crate's `console` directory.

pub mod console;
mod console_assets;
mod health;
pub mod history;
pub mod listener;
pub mod metrics;
mod oplog_window;
