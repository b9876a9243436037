//! The chaos workloads.
//!
//! Each workload records a history of operations and outcomes. After the run, a pure checker
//! function compares the history with the final state.

mod bulk;
mod capped;
mod catalog_changes;
mod catch_up;
mod change_stream;
mod changes;
mod clients;
mod final_state;
mod indexes;
mod jobs;
mod ledger;
mod lists;
mod multi_writes;
mod outcome;
mod register;
mod renames;
mod runner;
mod scans;
mod sessions;
mod snapshots;
mod tally;
mod transaction;
mod transfers;
mod ttl;
mod worker;

pub(crate) use clients::{ClientRouting, Clients, replica_set_client};
pub(crate) use final_state::{FinalCollection, FinalState};
pub(crate) use outcome::{
    ClientWriteStatus, OutcomeCounts, WorkloadOutcome, rejected_with, unless_rejected,
};
pub(crate) use runner::{RunningWorkload, Workload, WorkloadResult, WorkloadSpec};
pub(crate) use worker::{DATABASE, SharedRunState, Span, Worker};

/// The workloads that run concurrently, with their worker counts.
pub(crate) const WORKLOADS: &[WorkloadSpec] = &[
    WorkloadSpec::of::<ledger::LedgerWorkload>(2, ClientRouting::Set),
    WorkloadSpec::of::<tally::TallyWorkload>(2, ClientRouting::Set),
    WorkloadSpec::of::<register::Registers>(5, ClientRouting::SetOrOneNode),
    WorkloadSpec::of::<register::UniqueValues>(4, ClientRouting::SetOrOneNode),
    WorkloadSpec::of::<jobs::Jobs>(3, ClientRouting::SetOrOneNode),
    WorkloadSpec::of::<multi_writes::Sweeps>(1, ClientRouting::Set),
    WorkloadSpec::of::<bulk::Bulk>(1, ClientRouting::Set),
    WorkloadSpec::of::<capped::CappedWorkload>(2, ClientRouting::Set),
    WorkloadSpec::of::<ttl::Expiring>(1, ClientRouting::Set),
    WorkloadSpec::of::<catalog_changes::Names>(3, ClientRouting::SetOrOneNode),
    WorkloadSpec::of::<renames::RenameWorkload>(2, ClientRouting::Set),
    WorkloadSpec::of::<indexes::Indexes>(1, ClientRouting::Set),
    WorkloadSpec::of::<sessions::SessionsWorkload>(2, ClientRouting::Set),
    WorkloadSpec::of::<snapshots::Snapshots>(1, ClientRouting::Set),
    WorkloadSpec::of::<transfers::Transfers>(3, ClientRouting::Set),
    WorkloadSpec::of::<scans::Scans>(1, ClientRouting::Set),
    WorkloadSpec::of::<changes::ChangesWorkload>(1, ClientRouting::Set),
    WorkloadSpec::of::<lists::ListsWorkload>(1, ClientRouting::Set),
];

/// Workloads that tolerate aggressive log truncation.
pub(crate) const TRUNCATING_WORKLOADS: &[WorkloadSpec] = &[
    WorkloadSpec::of::<catch_up::CopiesWorkload>(3, ClientRouting::SetOrOneNode),
    WorkloadSpec::of::<ledger::LedgerWorkload>(1, ClientRouting::Set),
    WorkloadSpec::of::<multi_writes::Sweeps>(1, ClientRouting::Set),
];
