//! The measurements other than load tests: memory, startup time and sizes.
//!
//! To add one, add a file here and an entry in [`ALL`].

mod active_streams;
mod attempts;
mod backup;
mod bulk_neighbour;
mod disk;
mod growth;
mod idle;
mod idle_streams;
mod long_runs;
mod memory;
mod named_snapshots;
mod serial_share;
mod slow_disk;
mod start;
mod test_servers;
mod time_series;
mod transactions;

pub(crate) use crate::measure::{Measure, MeasuredValue};

pub(crate) static ALL: &[&Measure] = &[
    &idle::IDLE_CONNECTIONS,
    &idle_streams::IDLE_STREAMS,
    &active_streams::LISTENING_STREAMS,
    &transactions::IDLE_TRANSACTIONS,
    &attempts::CONNECTION_ATTEMPTS,
    &memory::IDLE_NODE,
    &memory::NODE_UNDER_LOAD,
    &long_runs::JOB_QUEUE,
    &long_runs::RANDOM_UPDATES,
    &serial_share::SERIAL_SHARE,
    &bulk_neighbour::BESIDE_BULK_WRITE,
    &start::START_TIME,
    &test_servers::TEST_SERVERS,
    &named_snapshots::NAMED_SNAPSHOT_TIMES,
    &growth::SIZE_GROWTH,
    &disk::DISK_PER_DOCUMENT,
    &slow_disk::SLOW_DISK,
    &time_series::DISK_PER_MEASUREMENT,
    &backup::BACKUP,
];

pub(crate) fn by_name(name: &str) -> Option<&'static Measure> {
    ALL.iter().copied().find(|measure| measure.name == name)
}
