//! The [`Host`] implementation, which gives commands access to the runtime, the log, network
//! counters and the operating system.

use quire_bson::{DocBuf, Document};
use quire_clients::registry::ConnectionRegistry;
use quire_clients::traffic::Traffic;
use quire_consensus::Retention;
use quire_data_directory::oplog_size;
use quire_execution::wait::BoxedFuture;
use quire_logging::{Component, Logging, RecentLog, startup_log};
use quire_peers::member_client::{self, MemberLogin};
use quire_process::shutdown::Shutdown;
use quire_process::wall_clock::WallClock;
use quire_process::{machine, random, system_metrics};
use quire_request::adjustable_clock::ClockSetting;
use quire_request::client::Client;
use quire_request::host::{
    BlockingWork, CompressionCounts, ConnectionCounts, DiskSpace, Host, HostProcessUsage,
    MemoryUse, NetworkCounts, ShutdownRequest,
};
use quire_request::outbound::Connector;
use quire_request::tls::TlsHost;
use quire_transport::http_client;
use quire_transport::tls::TlsContext;
use quire_transport::wire_client::NetworkConnector;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

/// How long a log rotation waits for a slow disk.
const ROTATION_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct ProcessHost {
    pub(crate) logging: Arc<Logging>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) traffic: Arc<Traffic>,
    pub(crate) connections: Arc<ConnectionRegistry>,
    pub(crate) connections_max: u64,
    /// The data directory; `None` for in-memory storage.
    pub(crate) data: Option<PathBuf>,
    pub(crate) tls: Option<Arc<TlsContext>>,
    /// The credentials for authenticating to other members.
    pub(crate) login: Option<MemberLogin>,
}

impl Host for ProcessHost {
    fn now(&self) -> SystemTime {
        WallClock.now()
    }

    fn clock(&self) -> ClockSetting {
        WallClock.setting()
    }

    fn set_clock(&self, setting: ClockSetting) {
        WallClock.set(setting);
    }

    fn sleep(&self, duration: Duration) -> BoxedFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn random(&self) -> u64 {
        random::bits()
    }

    fn log_lines(&self, name: &str) -> Option<(Vec<String>, u64)> {
        let log = match name {
            "global" => RecentLog::Global,
            "startupWarnings" => RecentLog::StartupWarnings,
            _ => return None,
        };
        let recent = self.logging.recent(log);
        Some((recent.lines.iter().map(|line| line.to_string()).collect(), recent.total))
    }

    fn clear_log(&self) {
        self.logging.clear_recent(RecentLog::Global);
    }

    fn rotate_log(&self) -> Result<(), String> {
        self.logging.rotate(ROTATION_TIMEOUT).map_err(|error| error.to_string())
    }

    fn set_log_verbosity(&self, level: u8) {
        self.logging.set_default_verbosity(level);
    }

    fn set_component_verbosity(&self, path: &str, level: Option<u8>) {
        if let Some(component) = Component::of_path(path) {
            self.logging.set_verbosity(component, level);
        }
    }

    fn tls(&self) -> Option<&dyn TlsHost> {
        self.tls.as_deref().map(|tls| tls as &dyn TlsHost)
    }

    fn send_command(
        &self,
        host: String,
        command: DocBuf,
    ) -> BoxedFuture<'static, Result<DocBuf, String>> {
        Box::pin(member_client::send_command((self.tls.clone(), self.login.clone()), host, command))
    }

    fn connector(&self) -> &'static dyn Connector {
        &NetworkConnector
    }

    fn fetch(&self, address: String) -> BoxedFuture<'static, Result<Vec<u8>, String>> {
        Box::pin(http_client::fetch(address))
    }

    fn shut_down(&self, request: ShutdownRequest) {
        self.shutdown.begin(request);
    }

    fn connections(&self) -> ConnectionCounts {
        let current = self.traffic.current.load(Ordering::Relaxed);
        ConnectionCounts {
            current,
            available: self.connections_max.saturating_sub(current),
            total_created: self.traffic.created.load(Ordering::Relaxed),
            rejected: self.traffic.rejected.load(Ordering::Relaxed),
            active: self.traffic.active.load(Ordering::Relaxed),
        }
    }

    fn clients(&self) -> Vec<Arc<Client>> {
        self.connections.clients()
    }

    fn close_connections(&self, matches: &dyn Fn(&Client) -> bool) {
        self.connections.close_where(matches);
    }

    fn network(&self) -> NetworkCounts {
        self.traffic.network()
    }

    fn compression(&self, compressor: &str) -> CompressionCounts {
        self.traffic.compression(compressor)
    }

    fn memory(&self) -> MemoryUse {
        machine::memory()
    }

    fn process_usage(&self) -> HostProcessUsage {
        machine::process_use()
    }

    fn defects(&self) -> u64 {
        startup_log::panic_count()
    }

    fn system_metrics(&self) -> Document {
        system_metrics::read(self.data.as_deref())
    }

    fn disk(&self) -> Option<DiskSpace> {
        let directory = self.data.as_deref()?;
        // Check the free space of the `data` subdirectory, which may be a separate mount. If the
        // Raft log's disk fills up, that is detected only when a log write fails.
        machine::disk(&directory.join("data")).or_else(|| machine::disk(directory))
    }

    fn spawn_blocking(
        &self,
        kind: BlockingWork,
        work: Box<dyn FnOnce() + Send>,
    ) -> BoxedFuture<'static, ()> {
        quire_threads::blocking_work::spawn(kind, work)
    }

    fn persist_retention(&self, retention: Retention) -> Result<(), String> {
        let Some(data) = &self.data else { return Ok(()) };
        oplog_size::persist(data, retention).map_err(|error| error.to_string())
    }

    fn host_info(&self) -> Document {
        machine::host_info()
    }
}
