//! The interface between commands and the server process.
//!
//! [`Host`] provides clocks, timers, logging, networking and shutdown, so that commands do not
//! depend on an async runtime or the operating system.

use crate::adjustable_clock::ClockSetting;
use crate::client::Client;
use crate::outbound::{Connector, NoNetwork};
use crate::tls::TlsHost;
use parking_lot::Mutex;
use quire_bson::{DocBuf, Document};
use quire_consensus::Retention;
use quire_errors::CommandError;
use quire_execution::wait::BoxedFuture;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// The options of a `shutdown` command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShutdownRequest {
    pub force: bool,
    pub timeout: Duration,
}

/// Connection statistics for `serverStatus`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionCounts {
    pub current: u64,
    pub available: u64,
    pub total_created: u64,
    pub rejected: u64,
    pub active: u64,
}

/// Network traffic totals over all connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkCounts {
    /// Bytes received, measured after wire decompression.
    pub bytes_in: u64,
    pub bytes_out: u64,
    /// Bytes received on the sockets, before wire decompression.
    pub physical_bytes_in: u64,
    pub physical_bytes_out: u64,
    pub requests: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CodecBytes {
    pub bytes_in: u64,
    pub bytes_out: u64,
}

/// Statistics of one wire compressor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompressionCounts {
    pub compressed: CodecBytes,
    pub decompressed: CodecBytes,
}

/// Resource usage of this process since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HostProcessUsage {
    pub user_micros: u64,
    pub system_micros: u64,
    pub resident_max_kib: u64,
    pub blocks_read: u64,
    pub blocks_written: u64,
    /// The number of minor page faults.
    pub page_reclaims: u64,
    pub page_faults: u64,
    pub voluntary_switches: u64,
    pub involuntary_switches: u64,
    pub threads: u64,
}

/// Memory of this process in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryUse {
    pub resident: u64,
    pub virtual_size: u64,
}

/// Free and total bytes of the data directory's file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    pub free: u64,
    pub total: u64,
}

impl DiskSpace {
    /// Returns the space for files that the server can do without, such as spill files and search indexes.
    /// They leave 1 GiB or a fifth of the disk, whichever is less, so that they cannot stop writes.
    pub fn spare_bytes(self) -> u64 {
        const RESERVE_BYTES: u64 = 1 << 30;
        const RESERVE_DIVISOR: u64 = 5;

        self.free.saturating_sub(RESERVE_BYTES.min(self.total / RESERVE_DIVISOR))
    }
}

/// How long blocking work can take, which determines the thread that runs it.
#[derive(Clone, Copy, Debug)]
pub enum BlockingWork {
    /// The duration does not depend on the amount of data, and no tenant can request much of it.
    Short,
    /// The work can take minutes, as with compacting a collection, or a tenant can request any amount of it.
    /// Tenants share the threads fairly.
    Long,
}

/// Services that the server process provides to commands.
pub trait Host: Send + Sync {
    fn now(&self) -> SystemTime;

    fn clock(&self) -> ClockSetting;

    /// Sets the wall clock used for document, session and transaction times.
    fn set_clock(&self, setting: ClockSetting);

    fn sleep(&self, duration: Duration) -> BoxedFuture<'static, ()>;

    fn random(&self) -> u64;

    /// Returns the recent lines of the `global` or `startupWarnings` log, oldest first, and the
    /// total number written. `None` for other names.
    fn log_lines(&self, name: &str) -> Option<(Vec<String>, u64)>;

    /// Clears the in-memory buffer of the `global` log.
    fn clear_log(&self);

    /// Renames the log file and starts a new one.
    fn rotate_log(&self) -> Result<(), String>;

    fn set_log_verbosity(&self, level: u8);

    /// Sets the log verbosity of a component such as `storage.journal`; `None` inherits the
    /// parent's.
    fn set_component_verbosity(&self, path: &str, level: Option<u8>);

    /// Returns the TLS controls, or `None` if TLS is disabled.
    fn tls(&self) -> Option<&dyn TlsHost>;

    /// Sends a command to another member as a client and returns its reply, including error
    /// replies.
    fn send_command(
        &self,
        host: String,
        command: DocBuf,
    ) -> BoxedFuture<'static, Result<DocBuf, String>>;

    fn connector(&self) -> &'static dyn Connector {
        &NoNetwork
    }

    /// Fetches a URL. HTTPS servers are verified against the system's trusted CAs.
    fn fetch(&self, address: String) -> BoxedFuture<'static, Result<Vec<u8>, String>>;

    /// Starts shutting down the process and returns immediately.
    fn shut_down(&self, request: ShutdownRequest);

    fn connections(&self) -> ConnectionCounts;

    fn clients(&self) -> Vec<Arc<Client>> {
        Vec::new()
    }

    /// Closes the connections whose client satisfies `matches`.
    fn close_connections(&self, matches: &dyn Fn(&Client) -> bool);

    fn network(&self) -> NetworkCounts;

    /// Returns the statistics of the named wire compressor.
    fn compression(&self, compressor: &str) -> CompressionCounts;

    fn memory(&self) -> MemoryUse;

    fn process_usage(&self) -> HostProcessUsage;

    /// Returns how many tasks have been aborted by an internal bug.
    fn defects(&self) -> u64;

    /// Returns machine-wide metrics in the format of MongoDB's `systemMetrics`.
    fn system_metrics(&self) -> Document;

    /// Returns the disk space, or `None` for in-memory storage.
    fn disk(&self) -> Option<DiskSpace>;

    /// Runs blocking work, such as disk I/O, on a thread where it delays no other request. Long work
    /// may have to wait for a thread, and is discarded if the future is dropped before it starts.
    fn spawn_blocking(
        &self,
        kind: BlockingWork,
        work: Box<dyn FnOnce() + Send>,
    ) -> BoxedFuture<'static, ()>;

    /// Persists the log retention setting across restarts. Blocks on disk I/O.
    fn persist_retention(&self, retention: Retention) -> Result<(), String>;

    /// Returns static information about the machine for `hostInfo`.
    fn host_info(&self) -> Document;
}

impl dyn Host + '_ {
    pub fn now_millis(&self) -> i64 {
        let since = self.now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    }

    /// Runs `work` with [`Host::spawn_blocking`] and returns its result, or an internal error if it
    /// panics. Once started, the work runs to completion even if the future is dropped.
    ///
    /// The memory limit cannot cancel the work either, so it must not evaluate a user's filters or expressions.
    pub async fn run_blocking<T: Send + 'static>(
        &self,
        kind: BlockingWork,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CommandError> {
        let slot = Arc::new(Mutex::new(None));
        let worker_slot = slot.clone();
        self.spawn_blocking(kind, Box::new(move || *worker_slot.lock() = Some(work()))).await;

        let result = slot.lock().take();
        result.ok_or_else(|| CommandError::internal("a blocking task exited without a result"))
    }
}
