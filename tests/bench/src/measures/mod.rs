//! The measurements other than load tests: memory, startup time and sizes.
//!
//! To add one, add a file here and an entry in [`ALL`].

mod attempts;
mod disk;
mod growth;
mod idle;
mod listening;
mod measurements;
mod memory;
mod start;
mod states;
mod streams;
mod test_servers;
mod transactions;

pub(crate) use crate::measure::{Fact, FactBound, Measure};

/// All measurements, in the order in which they run.
pub(crate) static ALL: &[&dyn Measure] = &[
    &idle::IdleConnections,
    &streams::IdleStreams,
    &listening::ListeningStreams,
    &transactions::IdleTransactions,
    &attempts::ConnectionAttempts,
    &memory::IdleNode,
    &memory::NodeUnderLoad,
    &start::StartTime,
    &test_servers::TestServers,
    &states::SavedStates,
    &states::CollectionResets,
    &growth::SizeGrowth,
    &disk::DiskPerDocument,
    &measurements::DiskPerMeasurement,
];

/// Looks up a measurement by name.
pub(crate) fn by_name(name: &str) -> Option<&'static dyn Measure> {
    ALL.iter().copied().find(|measure| measure.name() == name)
}
