//! A stub host with a frozen clock and no network, so that instruction counts are reproducible.

use quire_bson::{DocBuf, Document};
use quire_consensus::Retention;
use quire_execution::Clock;
use quire_execution::wait::BoxedFuture;
use quire_request::adjustable_clock::ClockSetting;
use quire_request::client::Client;
use quire_request::host::{
    BlockingWork, CompressionCounts, ConnectionCounts, DiskSpace, Host, HostProcessUsage,
    MemoryUse, NetworkCounts, ShutdownRequest,
};
use quire_request::tls::TlsHost;
use std::time::{Duration, SystemTime};

const NOW_MILLIS: i64 = 1_767_225_600_000;

pub(crate) struct FrozenHost;

impl Clock for FrozenHost {
    fn now_millis(&self) -> i64 {
        NOW_MILLIS
    }
}

impl Host for FrozenHost {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(NOW_MILLIS.unsigned_abs())
    }

    fn clock(&self) -> ClockSetting {
        ClockSetting::Real
    }

    fn set_clock(&self, _: ClockSetting) {}

    /// Never completes: no benchmark waits for a timer.
    fn sleep(&self, _: Duration) -> BoxedFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    fn random(&self) -> u64 {
        0x9E37_79B9_7F4A_7C15
    }

    fn log_lines(&self, _: &str) -> Option<(Vec<String>, u64)> {
        None
    }

    fn clear_log(&self) {}

    fn rotate_log(&self) -> Result<(), String> {
        Ok(())
    }

    fn set_log_verbosity(&self, _: u8) {}

    fn set_component_verbosity(&self, _: &str, _: Option<u8>) {}

    fn tls(&self) -> Option<&dyn TlsHost> {
        None
    }

    fn send_command(
        &self,
        host: String,
        _: DocBuf,
    ) -> BoxedFuture<'static, Result<DocBuf, String>> {
        Box::pin(async move { Err(format!("no server is listening at {host}")) })
    }

    fn fetch(&self, address: String) -> BoxedFuture<'static, Result<Vec<u8>, String>> {
        Box::pin(async move { Err(format!("no server is listening at {address}")) })
    }

    fn shut_down(&self, _: ShutdownRequest) {}

    fn connections(&self) -> ConnectionCounts {
        ConnectionCounts::default()
    }

    fn close_connections(&self, _: &dyn Fn(&Client) -> bool) {}

    fn network(&self) -> NetworkCounts {
        NetworkCounts::default()
    }

    fn compression(&self, _: &str) -> CompressionCounts {
        CompressionCounts::default()
    }

    fn process_usage(&self) -> HostProcessUsage {
        HostProcessUsage::default()
    }

    fn defects(&self) -> u64 {
        0
    }

    fn system_metrics(&self) -> Document {
        Document::new()
    }

    fn memory(&self) -> MemoryUse {
        MemoryUse::default()
    }

    fn disk(&self) -> Option<DiskSpace> {
        None
    }

    fn spawn_blocking(
        &self,
        _: BlockingWork,
        work: Box<dyn FnOnce() + Send>,
    ) -> BoxedFuture<'static, ()> {
        work();
        Box::pin(std::future::ready(()))
    }

    fn persist_retention(&self, _: Retention) -> Result<(), String> {
        Ok(())
    }

    fn host_info(&self) -> Document {
        Document::new()
    }
}
