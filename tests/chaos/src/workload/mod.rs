//! The chaos workloads.
//!
//! Each workload records a history of operations and outcomes. After the run, a pure checker
//! function compares the history with the final state.

mod bulk;
mod capped;
mod changes;
mod clients;
mod copies;
mod crew;
mod expiring;
mod final_state;
mod indexes;
mod jobs;
mod ledger;
mod lists;
mod moves;
mod names;
mod outcome;
mod register;
mod scans;
mod sessions;
mod snapshots;
mod stream;
mod sweeps;
mod tally;
mod transaction;
mod transfers;
mod worker;

pub(crate) use clients::{ClientReach, Clients, client_of_the_set};
pub(crate) use crew::{Crew, CrewAtWork, Harvest, Workload};
pub(crate) use final_state::{FinalCollection, FinalState};
pub(crate) use outcome::{
    ClientKnowledge, OutcomeCounts, WorkloadOutcome, refused_with, unless_refused,
};
pub(crate) use worker::{CrewShared, DATABASE, Span, Worker};

/// The workloads that run concurrently, with their worker counts.
pub(crate) const CREWS: &[Crew] = &[
    Crew::of::<ledger::LedgerWorkload>(2, ClientReach::Set),
    Crew::of::<tally::TallyWorkload>(2, ClientReach::Set),
    Crew::of::<register::Registers>(5, ClientReach::SetOrOneNode),
    Crew::of::<register::UniqueValues>(4, ClientReach::SetOrOneNode),
    Crew::of::<jobs::Jobs>(3, ClientReach::SetOrOneNode),
    Crew::of::<sweeps::Sweeps>(1, ClientReach::Set),
    Crew::of::<bulk::Bulk>(1, ClientReach::Set),
    Crew::of::<capped::CappedWorkload>(2, ClientReach::Set),
    Crew::of::<expiring::Expiring>(1, ClientReach::Set),
    Crew::of::<names::Names>(3, ClientReach::SetOrOneNode),
    Crew::of::<moves::Moves>(2, ClientReach::Set),
    Crew::of::<indexes::Indexes>(1, ClientReach::Set),
    Crew::of::<sessions::SessionsWorkload>(2, ClientReach::Set),
    Crew::of::<snapshots::Snapshots>(1, ClientReach::Set),
    Crew::of::<transfers::Transfers>(3, ClientReach::Set),
    Crew::of::<scans::Scans>(1, ClientReach::Set),
    Crew::of::<changes::ChangesWorkload>(1, ClientReach::Set),
    Crew::of::<lists::ListsWorkload>(1, ClientReach::Set),
];

/// The workloads for runs with aggressive log truncation, where ordinary change streams could not
/// resume.
pub(crate) const FORGETFUL_CREWS: &[Crew] = &[
    Crew::of::<copies::CopiesWorkload>(3, ClientReach::SetOrOneNode),
    Crew::of::<ledger::LedgerWorkload>(1, ClientReach::Set),
    Crew::of::<sweeps::Sweeps>(1, ClientReach::Set),
];
