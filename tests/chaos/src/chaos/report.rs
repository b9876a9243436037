//! The report of a chaos run: what it did and what it found.
//!
//! Also checks that the run had enough coverage to be meaningful.

use crate::cluster::DataLoss;
use crate::nemesis::{ChaosFault, FaultKind, KINDS};
use crate::workload::{OutcomeCounts, WorkloadSpec};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// The minimum number of successful operations for a meaningful run.
pub const OPERATIONS_MIN: u64 = 500;

#[derive(Debug)]
pub struct ChaosReport {
    seed: u64,
    workloads: &'static [WorkloadSpec],
    /// The problems found in the server. Empty if the run passed.
    pub findings: Vec<String>,
    pub(super) injected: BTreeMap<FaultKind, u32>,
    data_losses: BTreeMap<DataLoss, u32>,
    /// The number of rounds in which two members lost data.
    pub(super) double_losses: u32,
    pub(super) counts: OutcomeCounts,
    pub(super) events: BTreeMap<&'static str, usize>,
    pub(super) hash: String,
    pub(super) longest_outage: Duration,
    /// For each healed fault, the time until the next acknowledged write.
    pub(super) recoveries: Vec<Duration>,
    /// The directory of the data and logs, if they were kept for inspection.
    pub(super) retained_directory: Option<PathBuf>,
}

impl ChaosReport {
    pub(super) fn new(seed: u64, workloads: &'static [WorkloadSpec]) -> ChaosReport {
        ChaosReport {
            seed,
            workloads,
            findings: Vec::new(),
            injected: BTreeMap::new(),
            data_losses: BTreeMap::new(),
            double_losses: 0,
            counts: OutcomeCounts::default(),
            events: BTreeMap::new(),
            hash: String::new(),
            longest_outage: Duration::ZERO,
            recoveries: Vec::new(),
            retained_directory: None,
        }
    }

    pub(super) fn count_fault(&mut self, fault: ChaosFault) {
        *self.injected.entry(fault.kind()).or_default() += 1;
        if let ChaosFault::LoseData(_, loss) = fault {
            *self.data_losses.entry(loss).or_default() += 1;
        }
    }

    pub(super) fn every_kind_was_seen(&self) -> bool {
        self.not_seen(1).is_empty()
    }

    fn not_seen(&self, times: u32) -> Vec<FaultKind> {
        let seen = |kind: &FaultKind| self.injected.get(kind).copied().unwrap_or(0);
        KINDS.iter().filter(|kind| seen(kind) < times).copied().collect()
    }

    /// Checks that the run injected every fault and completed every operation often enough. Returns
    /// a description of the shortfall, if any.
    pub fn shortfall(&self, times_each: u32, operations: u64) -> Option<String> {
        let missing = self.not_seen(times_each);
        if !missing.is_empty() {
            return Some(format!("faults injected fewer than {times_each} times: {missing:?}"));
        }
        let not_done: Vec<String> = self
            .workloads
            .iter()
            .flat_map(|crew| crew.operations.iter().map(|operation| (crew.name, *operation)))
            .filter(|done| self.counts.ok.get(done).copied().unwrap_or(0) < u64::from(times_each))
            .map(|(workload, operation)| format!("{workload}: {operation}"))
            .collect();
        if !not_done.is_empty() {
            return Some(format!("succeeded fewer than {times_each} times: {not_done:?}"));
        }
        let ok = self.counts.all_ok();
        (ok < operations)
            .then(|| format!("only {ok} operations succeeded; at least {operations} are required"))
    }
}

impl fmt::Display for ChaosReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}", self.seed)?;
        writeln!(f, "inflicted:")?;
        for (kind, count) in &self.injected {
            writeln!(f, "  {:<37} {count:>6}", format!("{kind:?}"))?;
        }
        writeln!(f, "data losses (rounds with two victims: {}):", self.double_losses)?;
        for (loss, count) in &self.data_losses {
            writeln!(f, "  {:<37} {count:>6}", format!("{loss:?}"))?;
        }

        writeln!(f, "successful operations and observations:")?;
        for ((workload, operation), count) in &self.counts.ok {
            writeln!(f, "  {workload:<14} {operation:<22} {count:>6}")?;
        }
        writeln!(
            f,
            "other operations: {} failed, {} with unknown outcome",
            self.counts.failed, self.counts.unknown
        )?;
        for (status, count) in &self.counts.status {
            writeln!(f, "  {count:>6}  {status}")?;
        }
        writeln!(f, "events in the histories: {:?}", self.events)?;
        writeln!(f, "dbHash on every member: {}", self.hash)?;
        writeln!(f, "longest time without an acknowledged write: {:.2?}", self.longest_outage)?;
        let slowest = self.recoveries.iter().max().copied().unwrap_or_default();
        writeln!(f, "slowest recovery after healing: {slowest:.2?}")?;
        for finding in &self.findings {
            writeln!(f, "FOUND: {finding}")?;
        }
        if let Some(path) = &self.retained_directory {
            writeln!(f, "data and logs are kept in {}", path.display())?;
        }
        let verdict = if self.findings.is_empty() { "passed" } else { "FAILED" };
        write!(f, "{verdict}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::WORKLOADS;

    fn complete_report() -> ChaosReport {
        let mut report = ChaosReport::new(1, WORKLOADS);
        report.injected = KINDS.iter().map(|kind| (*kind, 1)).collect();
        for crew in WORKLOADS {
            crew.operations.iter().for_each(|operation| report.counts.saw(crew.name, operation));
        }
        report
    }

    #[test]
    fn insufficient_coverage_is_reported() {
        assert_eq!(complete_report().shortfall(1, 10), None);
        assert!(complete_report().shortfall(2, 10).is_some_and(|what| what.contains("injected")));
        assert!(complete_report().shortfall(1, 10_000).is_some_and(|what| what.contains("only")));
        let mut report = complete_report();
        report.counts.ok.remove(&("sweeps", "delete many"));
        assert_eq!(
            report.shortfall(1, 10).as_deref(),
            Some("succeeded fewer than 1 times: [\"sweeps: delete many\"]")
        );
    }
}
