//! The chaos test: client workloads run while faults are injected.
//!
//! A run starts the replica set and the clients, injects and heals faults, stops the clients, heals
//! everything, and then checks the results.

mod report;
mod rounds;
mod verdict;

pub use report::{ChaosReport, OPERATIONS_MIN};

use crate::backup::ClusterBackup;
use crate::cluster::{Cluster, Network};
use crate::security::ClusterSecurity;
use crate::workload::{
    Clients, DATABASE, RunningWorkload, SharedRunState, TRUNCATING_WORKLOADS, WORKLOADS,
    WorkloadResult, WorkloadSpec, replica_set_client,
};
use quire_harness::{Random, scratch_directory};
use quire_harness::{TestFailure, TestResult};
use rounds::FaultRounds;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct Chaos {
    pub quired: PathBuf,
    /// The directory for data and logs. Must be on a real disk.
    pub directory: PathBuf,
    /// The size of the replica set, at least three.
    pub members: usize,
    pub time: Duration,
    pub seed: u64,
    /// Whether members truncate their logs aggressively. This forces snapshot transfers, and makes
    /// change streams resume from positions that are no longer in the log.
    pub truncates_log: bool,
    /// Members use a key file, clients authenticate, all connections use TLS, and the backup is
    /// encrypted.
    pub secured: bool,
}

/// The server parameters of every member: fail points for disk faults, and a fast TTL monitor.
const PARAMETERS: &[&str] = &["enableTestCommands=1", "ttlMonitorSleepSecs=1"];

/// The server parameters for runs with aggressive log truncation.
const TRUNCATING_PARAMETERS: &[&str] =
    &["enableTestCommands=1", "ttlMonitorSleepSecs=1", "quireLogRetainEntries=20"];

impl Chaos {
    /// Runs the test. Server bugs are returned as findings in the report; an error means that the
    /// run itself failed.
    pub async fn run(&self) -> TestResult<ChaosReport> {
        if self.members < 3 {
            let message = format!("a run needs at least 3 members, got {}", self.members);
            return Err(TestFailure::new(message));
        }

        log_progress(&format!("seed {}, {} members, {:?}", self.seed, self.members, self.time));

        // Keep the data and logs unless the run passes.
        let mut scratch = scratch_directory(&self.directory, "chaos")?;
        scratch.disable_cleanup(true);

        let mut random = Random::new(self.seed);
        let network = Network::Proxied;
        let (parameters, workloads) = match self.truncates_log {
            true => (TRUNCATING_PARAMETERS, TRUNCATING_WORKLOADS),
            false => (PARAMETERS, WORKLOADS),
        };
        let security = self.secured.then(ClusterSecurity::new).transpose()?;
        let backup = Some(ClusterBackup::new(&self.quired, scratch.path(), self.secured)?);
        let cluster = Cluster::start(
            &self.quired,
            scratch.path(),
            self.members,
            network,
            parameters,
            security,
            backup,
        )
        .await;
        let mut cluster =
            cluster.map_err(TestFailure::during(artifacts_message(scratch.path())))?;
        let saved = save_initial_copies(&mut cluster).await;
        saved.map_err(TestFailure::during(artifacts_message(scratch.path())))?;

        let shared = SharedRunState::new();
        let running = start_workloads(&cluster, workloads, &shared, &mut random).await;
        let running = running.map_err(TestFailure::during(artifacts_message(scratch.path())))?;
        let mut report = ChaosReport::new(self.seed, workloads);
        let disturbed =
            FaultRounds::new(&mut cluster, &shared, &mut report, random, self.time).run().await;
        shared.stop();
        let results = finish_workloads(running).await;
        let judged = match (disturbed, results) {
            (Ok(()), Ok(results)) => {
                report.counts = shared.counts().clone();
                report.longest_outage = shared.longest_outage();
                verdict::check_final_state(&mut cluster, &results, &mut report).await
            }
            (Err(failure), _) | (_, Err(failure)) => Err(failure),
        };
        judged.map_err(TestFailure::during(artifacts_message(scratch.path())))?;

        report.findings.extend(cluster.discarded_histories());
        if report.findings.is_empty() {
            scratch.disable_cleanup(false);
        } else {
            report.retained_directory = Some(scratch.path().to_owned());
        }
        Ok(report)
    }
}

/// Waits until all members are voters, and saves a first copy of each data directory.
async fn save_initial_copies(cluster: &mut Cluster) -> TestResult<()> {
    cluster.wait_until_all_vote().await?;
    for node in &mut cluster.nodes {
        node.save_copy();
    }

    // Pausing the primary may have caused an election.
    cluster.wait_until_healthy().await?;
    Ok(())
}

fn artifacts_message(directory: &Path) -> String {
    format!("data and logs are in {}", directory.display())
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
