//! The HTTP port: health checks, Prometheus metrics and the console.

pub(crate) mod admin;
pub(crate) mod console;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod oplog_window;
