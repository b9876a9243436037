//! The server log: mongod's structured JSON log lines, generated from `tracing` events.
//!
//! Contains the subscriber, the writer thread, the log file with its rotation, and the in-memory
//! lines for `getLog`. A slow disk never blocks callers: when the queue is full, lines are dropped
//! and the log reports how many.
//!
//! To write a line:
//!
//! ```text
//! tracing::info!(target: "NETWORK", id = 23016, ctx = "listener", port, "Waiting for connections");
//! ```
//!
//! | event part | log field | default |
//! |---|---|---|
//! | `target:` | `c`, if it is one of `component::COMPONENTS` | `-` |
//! | level | `s`: error E, warn W, info I, debug D1, trace D2 | |
//! | field `level` | `s`: D1 to D5; the event's own level must be debug or trace | |
//! | field `fatal = true` | `s`: F, on an error event | |
//! | field `id` | `id` | 0 |
//! | field `ctx` | `ctx` | the task's `context`, else the thread's name |
//! | field `tag` | `tags`; `startupWarnings` also goes to the log of that name | |
//! | field `json.NAME` | `attr.NAME` as nested JSON, if its text is valid JSON | |
//! | any other field | `attr.FIELD` | |
//! | message | `msg` | |
//!
//! Put client-supplied data in fields, never in the message: fields are escaped, and truncated to a
//! total of `line::ATTRIBUTE_BYTES_MAX`.

pub mod audit_file;
mod component;
mod context;
mod file;
mod json;
mod layer;
mod line;
mod queue;
mod recent;
pub mod startup_log;
pub mod terminal;
mod timestamp;
mod writer;

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use quire_security::audit::AuditQueue;
use tracing_subscriber::layer::SubscriberExt as _;

pub use component::Component;
pub use context::in_context;
use file::{FileOptions, LogFile, Rotation};
pub use recent::{Recent, RecentLog};

use component::Verbosities;
use layer::LineLayer;
use queue::LineQueue;
use recent::RecentLines;

#[derive(Debug, Clone)]
pub(crate) enum Destination {
    Stdout,
    /// Standard output, in plain text.
    Terminal,
    File(FileOptions),
}

pub struct Logging {
    queue: Arc<LineQueue>,
    verbosities: Arc<Verbosities>,
    recent: Arc<RecentLines>,
    audit_queue: OnceLock<Arc<AuditQueue>>,
}

impl Logging {
    /// Opens the destination and starts the writer thread.
    ///
    /// # Errors
    ///
    /// The file cannot be opened, or an existing one cannot be renamed.
    pub(crate) fn start(destination: Destination, verbosity: u8) -> io::Result<Arc<Self>> {
        let output = match destination {
            Destination::Stdout => writer::LogOutput::Stdout(io::stdout()),
            Destination::Terminal => writer::LogOutput::Terminal(io::stdout()),
            Destination::File(options) => writer::LogOutput::File(file::LogFile::open(options)?),
        };
        let queue = Arc::new(LineQueue::default());
        writer::start(Arc::clone(&queue), output)?;
        Ok(Arc::new(Self {
            queue,
            verbosities: Arc::new(Verbosities::new(verbosity)),
            recent: Arc::new(RecentLines::default()),
            audit_queue: OnceLock::new(),
        }))
    }

    /// Returns a `tracing` subscriber that writes to this log.
    pub(crate) fn subscriber(&self) -> impl tracing::Subscriber + Send + Sync + use<> {
        tracing_subscriber::registry().with(LineLayer::new(
            Arc::clone(&self.queue),
            Arc::clone(&self.verbosities),
            Arc::clone(&self.recent),
        ))
    }

    /// Installs this log as the global `tracing` subscriber.
    ///
    /// # Errors
    ///
    /// A global subscriber is already installed.
    pub(crate) fn install(&self) -> Result<(), tracing::subscriber::SetGlobalDefaultError> {
        tracing::subscriber::set_global_default(self.subscriber())
    }

    /// Rotates the file (by rename or reopen) after all earlier lines have been written.
    ///
    /// # Errors
    ///
    /// The file cannot be renamed or opened, or the timeout expires.
    pub fn rotate(&self, timeout: Duration) -> io::Result<()> {
        self.queue.rotate(timeout)
    }

    /// Waits until all earlier lines and audit records are written. Returns false on timeout.
    pub fn flush(&self, timeout: Duration) -> bool {
        let started = Instant::now();
        let is_audit_written = self.audit_queue.get().is_none_or(|queue| queue.flush(timeout));
        self.queue.flush(timeout.saturating_sub(started.elapsed())) && is_audit_written
    }

    /// Like [`Logging::flush`], but first waits for the audit console for as long as its reader makes progress.
    pub fn finish(&self, timeout: Duration) {
        if let Some(queue) = self.audit_queue.get() {
            audit_file::drain_console(queue, timeout);
        }
        self.queue.flush(timeout);
    }

    /// Returns the number of lines dropped because the queue was full.
    pub fn dropped(&self) -> u64 {
        self.queue.dropped()
    }

    /// Returns the most recent lines, for `getLog`.
    pub fn recent(&self, log: RecentLog) -> Recent {
        self.recent.of(log)
    }

    pub fn clear_recent(&self, log: RecentLog) {
        self.recent.clear(log);
    }

    pub fn set_default_verbosity(&self, level: u8) {
        self.verbosities.set_default(level);
    }

    /// Sets or clears a component's explicit verbosity.
    pub fn set_verbosity(&self, component: Component, level: Option<u8>) {
        self.verbosities.set(component, level);
    }

    #[cfg(test)]
    pub(crate) fn verbosity(&self, component: Component) -> Option<u8> {
        self.verbosities.own(component)
    }
}

#[cfg(test)]
mod tests;
