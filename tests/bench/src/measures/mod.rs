//! What is no load: memory, starting, sizes. A measure is one file here and one line in [`ALL`].
//!
//! Owns the list. What they find has one form, [`crate::measure`].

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

/// Every measure, in the order they are taken.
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

/// The measure `name`.
pub(crate) fn by_name(name: &str) -> Option<&'static dyn Measure> {
    ALL.iter().copied().find(|measure| measure.name() == name)
}
