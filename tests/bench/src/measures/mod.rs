//! The measurements other than load tests: memory, startup time and sizes.
//!
//! To add one, add a file here and an entry in [`ALL`].

mod active_streams;
mod attempts;
mod disk;
mod growth;
mod idle;
mod idle_streams;
mod memory;
mod named_snapshots;
mod start;
mod test_servers;
mod time_series;
mod transactions;

pub(crate) use crate::measure::{GoalBound, Measure, MeasuredValue};

/// All measurements, in the order in which they run.
pub(crate) static ALL: &[&dyn Measure] = &[
    &idle::IdleConnections,
    &idle_streams::IdleStreams,
    &active_streams::ListeningStreams,
    &transactions::IdleTransactions,
    &attempts::ConnectionAttempts,
    &memory::IdleNode,
    &memory::NodeUnderLoad,
    &start::StartTime,
    &test_servers::TestServers,
    &named_snapshots::NamedSnapshotTimes,
    &growth::SizeGrowth,
    &disk::DiskPerDocument,
    &time_series::DiskPerMeasurement,
];

/// Looks up a measurement by name.
pub(crate) fn by_name(name: &str) -> Option<&'static dyn Measure> {
    ALL.iter().copied().find(|measure| measure.name() == name)
}
