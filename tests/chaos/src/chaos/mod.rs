//! The chaos test: client workloads run while faults are injected.
//!
//! A run starts the replica set and the clients, injects and heals faults, stops the clients, heals
//! everything, and then checks the results.

mod report;
mod verdict;

pub use report::ChaosReport;

use crate::backup::ClusterBackup;
use crate::cluster::{Cluster, Network};
use crate::nemesis::{self, ChaosFault, FaultKind, FaultSchedule};
use crate::scratch::Scratch;
use crate::security::ClusterSecurity;
use crate::workload::{
    Clients, DATABASE, RunningWorkload, SharedRunState, TRUNCATING_WORKLOADS, WORKLOADS,
    WorkloadResult, WorkloadSpec, replica_set_client,
};
use quire_tests::Random;
use quire_tests::{TestFailure, TestResult};
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

#[derive(Clone, Debug)]
pub struct Chaos {
    pub quired: PathBuf,
    /// The directory for data and logs. Must be on a real disk.
    pub directory: PathBuf,
    pub time: Duration,
    pub seed: u64,
    /// Whether members truncate their logs aggressively. This forces snapshot transfers, and makes
    /// change streams resume from positions that are no longer in the log.
    pub truncates_log: bool,
    /// Members use a key file, clients authenticate, all connections use TLS, and the backup is
    /// encrypted.
    pub secured: bool,
}

/// Maximum time for writes to resume after all faults are healed.
const RECOVERY: Duration = Duration::from_secs(30);

/// The server parameters of every member: fail points for disk faults, and a fast TTL monitor.
const PARAMETERS: &[&str] = &["enableTestCommands=1", "ttlMonitorSleepSecs=1"];

/// The server parameters for runs with aggressive log truncation.
const TRUNCATING_PARAMETERS: &[&str] =
    &["enableTestCommands=1", "ttlMonitorSleepSecs=1", "quireLogRetainEntries=20"];

impl Chaos {
    /// Runs the test. Server bugs are returned as findings in the report; an error means that the
    /// run itself failed.
    pub async fn run(&self) -> TestResult<ChaosReport> {
        log_progress(&format!("seed {}, {:?}", self.seed, self.time));
        let mut scratch = Scratch::new(&self.directory, "quire-chaos")?;
        let mut random = Random::new(self.seed);
        let network = Network::Proxied;
        let (parameters, workloads) = match self.truncates_log {
            true => (TRUNCATING_PARAMETERS, TRUNCATING_WORKLOADS),
            false => (PARAMETERS, WORKLOADS),
        };
        let security = self.secured.then(ClusterSecurity::new).transpose()?;
        let backup = Some(ClusterBackup::new(&self.quired, scratch.path(), self.secured)?);
        let cluster =
            Cluster::start(&self.quired, scratch.path(), network, parameters, security, backup)
                .await;
        let mut cluster = cluster.map_err(TestFailure::during(artifacts_message(&scratch)))?;
        let shared = SharedRunState::new();
        let running = start_workloads(&cluster, workloads, &shared, &mut random).await;
        let running = running.map_err(TestFailure::during(artifacts_message(&scratch)))?;
        let mut report = ChaosReport::new(self.seed, workloads);
        let disturbed = self.inject_faults(&mut cluster, &shared, &mut random, &mut report).await;
        shared.stop();
        let results = finish_workloads(running).await;
        let judged = match (disturbed, results) {
            (Ok(()), Ok(results)) => {
                report.longest_outage = shared.longest_outage();
                verdict::check_final_state(&mut cluster, &results, &mut report).await
            }
            (Err(failure), _) | (_, Err(failure)) => Err(failure),
        };
        judged.map_err(TestFailure::during(artifacts_message(&scratch)))?;
        if report.findings.is_empty() {
            scratch.mark_passed();
        } else {
            report.retained_directory = Some(scratch.path().to_owned());
        }
        Ok(report)
    }

    /// Injects faults until the time is up and every kind has occurred.
    async fn inject_faults(
        &self,
        cluster: &mut Cluster,
        shared: &SharedRunState,
        random: &mut Random,
        report: &mut ChaosReport,
    ) -> TestResult<()> {
        let begun = Instant::now();
        let mut deck = FaultSchedule::new(random.branch());
        let mut drawn = Vec::new();
        // Shorter runs use shorter faults, so that every kind of fault fits.
        let hold_max = (self.time / 30).clamp(Duration::from_secs(2), Duration::from_secs(8));
        tokio::time::sleep(Duration::from_secs(1)).await;
        while begun.elapsed() < self.time || !report.every_kind_was_seen() {
            let (kind, fault) = drawn.pop().unwrap_or_else(|| deck.draw());
            if kind == FaultKind::LoseDisk {
                shared.begin_resync();
            }
            self.inject_one(cluster, random, report, kind, fault).await?;
            tokio::time::sleep(random.between(Duration::from_millis(700), hold_max)).await;
            if kind != FaultKind::LoseDisk && random.chance(25) {
                let (other, second) = deck.draw();
                if can_overlap(kind, other) {
                    self.inject_one(cluster, random, report, other, second).await?;
                    tokio::time::sleep(random.between(Duration::from_millis(500), hold_max)).await;
                } else {
                    drawn.push((other, second));
                }
            }
            report.findings.extend(cluster.unexpected_exits()?);
            cluster.heal().await?;
            let healed = begun.elapsed().as_secs_f64();
            let recovery = await_writes(shared, report).await;
            log_progress(&format!("{healed:>6.1} s  healed; writes resumed after {recovery:.1?}"));
            if matches!(kind, FaultKind::LoseDisk | FaultKind::Reconfigure)
                && let Err(failure) = cluster.wait_until_healthy().await
            {
                // Injecting more faults is unsafe now: the replica set can survive losing another
                // member's disk only after all members have caught up.
                let what = format!("a removed or wiped member did not rejoin: {failure}");
                report.findings.push(what);
            }
            if kind == FaultKind::LoseDisk {
                shared.end_resync();
            }
            tokio::time::sleep(random.between(Duration::from_millis(200), hold_max / 2)).await;
            if !report.findings.is_empty() {
                // Stop at the first detected problem: further faults would only obscure it.
                return Ok(());
            }
        }
        Ok(())
    }

    async fn inject_one(
        &self,
        cluster: &mut Cluster,
        random: &mut Random,
        report: &mut ChaosReport,
        kind: FaultKind,
        fault: ChaosFault,
    ) -> TestResult<()> {
        let what = nemesis::inject(fault, cluster, random).await?;
        log_progress(&format!("{:>8}  {what}", format!("{kind:?}")));
        *report.injected.entry(kind).or_default() += 1;
        Ok(())
    }
}

/// Returns whether a second fault can be injected while the first is active. Never allowed as the
/// second fault:
///
/// - A shutdown, because the node may be paused.
/// - A pause, because it would only stall the run.
/// - A disk loss, because the replica set survives only one.
/// - A reconfiguration, because it needs a working replica set.
fn can_overlap(first: FaultKind, second: FaultKind) -> bool {
    let can_be_second = !matches!(
        second,
        FaultKind::Pause | FaultKind::Terminate | FaultKind::LoseDisk | FaultKind::Reconfigure
    );
    first != second && can_be_second
}

/// Waits until writes are acknowledged again.
async fn await_writes(shared: &SharedRunState, report: &mut ChaosReport) -> Duration {
    let (healed, begun) = (shared.now(), Instant::now());
    while shared.last_acknowledged() <= healed {
        if begun.elapsed() > RECOVERY {
            let what = format!("no write was acknowledged within {RECOVERY:?} after healing");
            report.findings.push(what);
            break;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    report.recoveries.push(begun.elapsed());
    begun.elapsed()
}

fn artifacts_message(scratch: &Scratch) -> String {
    format!("data and logs are in {}", scratch.path().display())
}

fn log_progress(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

async fn start_workloads(
    cluster: &Cluster,
    workloads: &[WorkloadSpec],
    shared: &SharedRunState,
    random: &mut Random,
) -> TestResult<Vec<RunningWorkload>> {
    let database = replica_set_client(cluster)?.database(DATABASE);
    for workload in workloads {
        workload.prepare(&database).await?;
    }
    // Wait for the initial data to replicate, because some workloads read it from secondaries.
    cluster.wait_until_healthy().await?;
    let clients = Clients::new(cluster)?;
    Ok(workloads.iter().map(|workload| workload.start(&clients, shared, random)).collect())
}

async fn finish_workloads(workloads: Vec<RunningWorkload>) -> TestResult<Vec<WorkloadResult>> {
    let mut results = Vec::new();
    for workload in workloads {
        results.push(workload.end().await?);
    }
    Ok(results)
}
