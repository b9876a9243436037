//! The benchmark workloads, one file per family.
//!
//! To add a workload, define it in its family's file and list it in [`ALL`].

mod aggregate;
mod bulk;
mod find;
mod insert;
mod replicated;
mod scan;
mod search;
mod sort;
mod update;
mod ycsb;

pub(crate) use crate::workload::{BenchWorkload, CountingUnit};

/// All workloads, in the order in which they run.
pub(crate) static ALL: &[&BenchWorkload] = &[
    &find::BY_ID,
    &find::BY_ID_ENCRYPTED,
    &find::RANGE,
    &find::BY_INDEX,
    &search::TEXT,
    &search::CIRCLE,
    &search::CIRCLE_ON_SPHERE,
    &insert::ONE_NODE,
    &insert::WITH_INDEXES,
    &replicated::ONE,
    &bulk::ONE_NODE,
    &replicated::MANY,
    &update::INCREMENT,
    &update::HOT,
    &update::IN_TRANSACTION,
    &ycsb::A,
    &ycsb::B,
    &ycsb::C,
    &ycsb::D,
    &ycsb::E,
    &ycsb::F,
    &scan::FILTER,
    &aggregate::FEW_GROUPS,
    &aggregate::MANY_GROUPS,
    &aggregate::LOOKUP,
    &aggregate::RUNNING_SUM,
    &sort::WITHOUT_INDEX,
    &sort::WITH_INDEX,
];

pub(crate) fn by_name(name: &str) -> Option<&'static BenchWorkload> {
    ALL.iter().copied().find(|workload| workload.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn names_are_unique() {
        let mut names = HashSet::new();
        for workload in ALL {
            assert!(names.insert(workload.name), "{}", workload.name);
        }
    }
}
