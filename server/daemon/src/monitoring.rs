//! The HTTP port: health checks, Prometheus metrics and the status page.

pub(crate) mod admin;
pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod oplog_window;
pub(crate) mod status_page;
