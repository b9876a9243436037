//! The options of a benchmark run.

use crate::measure::Measure;
use crate::workload::BenchWorkload;
use std::path::PathBuf;
use std::time::Duration;

pub(crate) struct BenchOptions {
    pub(crate) workloads: Vec<&'static BenchWorkload>,
    pub(crate) measures: Vec<&'static Measure>,
    /// The names of the scenarios to run.
    pub(crate) scenarios: Vec<String>,
    /// Connection counts to use instead of each workload's defaults; empty means use the defaults.
    pub(crate) connections: Vec<u16>,
    pub(crate) rounds: u32,
    /// The duration of one measurement.
    pub(crate) window: Duration,
    pub(crate) records: u64,
    /// The block cache size of each server.
    pub(crate) cache_gib: u8,
    /// The directory for the servers' data.
    pub(crate) directory: PathBuf,
    pub(crate) quired: PathBuf,
    /// A second build of the server, measured alternately with the first.
    pub(crate) other: Option<PathBuf>,
    pub(crate) mongod: Option<PathBuf>,
}
