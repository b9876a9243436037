//! The chaos test: client workloads run while a nemesis injects faults.
//!
//! A run starts the replica set and the workers, injects and heals faults, stops the workers, heals
//! everything, and then checks the results.

mod report;
mod verdict;

pub use report::ChaosReport;

use crate::cluster::{Cluster, Network};
use crate::nemesis::{self, ChaosFault, Deck, FaultKind};
use crate::scratch::Scratch;
use crate::security::ClusterSecurity;
use crate::workload::{
    CREWS, Clients, Crew, CrewAtWork, CrewShared, DATABASE, FORGETFUL_CREWS, Harvest,
    client_of_the_set,
};
use quire_tests::Random;
use quire_tests::{TestFailure, TestResult};
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The configuration of a chaos run.
#[derive(Clone, Debug)]
pub struct Chaos {
    pub quired: PathBuf,
    /// The directory for data and logs. Must be on a real disk.
    pub directory: PathBuf,
    pub time: Duration,
    pub seed: u64,
    /// Whether members truncate their logs aggressively, which forces snapshot transfers and change
    /// stream catch-up.
    pub log_forgets: bool,
    /// Members use a key file, clients authenticate, and all connections use TLS.
    pub secured: bool,
}

/// Maximum time for writes to resume after all faults are healed.
const RECOVERY: Duration = Duration::from_secs(30);

/// The server parameters of every member: fail points for disk faults, and a fast TTL monitor.
const PARAMETERS: &[&str] = &["enableTestCommands=1", "ttlMonitorSleepSecs=1"];

/// The server parameters for runs with aggressive log truncation.
const FORGETFUL: &[&str] =
    &["enableTestCommands=1", "ttlMonitorSleepSecs=1", "quireLogRetainEntries=20"];

impl Chaos {
    /// Runs the test. Server bugs are returned as findings in the report; an error means that the
    /// run itself failed.
    pub async fn run(&self) -> TestResult<ChaosReport> {
        say(&format!("seed {}, {:?}", self.seed, self.time));
        let mut scratch = Scratch::new(&self.directory, "quire-chaos")?;
        let mut random = Random::new(self.seed);
        let network = Network::Proxied;
        let (parameters, crews) = match self.log_forgets {
            true => (FORGETFUL, FORGETFUL_CREWS),
            false => (PARAMETERS, CREWS),
        };
        let security = self.secured.then(ClusterSecurity::new).transpose()?;
        let cluster =
            Cluster::start(&self.quired, scratch.path(), network, parameters, security).await;
        let mut cluster = cluster.map_err(TestFailure::during(kept(&scratch)))?;
        let shared = CrewShared::new();
        let at_work = start_working(&cluster, crews, &shared, &mut random).await;
        let at_work = at_work.map_err(TestFailure::during(kept(&scratch)))?;
        let mut report = ChaosReport::new(self.seed, crews);
        let disturbed = self.disturb(&mut cluster, &shared, &mut random, &mut report).await;
        shared.stop();
        let harvest = end_working(at_work).await;
        let judged = match (disturbed, harvest) {
            (Ok(()), Ok(harvest)) => {
                report.longest_outage = shared.longest_outage();
                verdict::judge(&mut cluster, &harvest, &mut report).await
            }
            (Err(failure), _) | (_, Err(failure)) => Err(failure),
        };
        judged.map_err(TestFailure::during(kept(&scratch)))?;
        if report.findings.is_empty() {
            scratch.nothing_was_found();
        } else {
            report.kept_at = Some(scratch.path().to_owned());
        }
        Ok(report)
    }

    /// Injects faults until the time is up and every kind has occurred.
    async fn disturb(
        &self,
        cluster: &mut Cluster,
        shared: &CrewShared,
        random: &mut Random,
        report: &mut ChaosReport,
    ) -> TestResult<()> {
        let begun = Instant::now();
        let mut deck = Deck::new(random.branch());
        let mut drawn = Vec::new();
        // Short runs hold each fault briefly so that every kind fits; long runs hold them longer.
        let hold_most = (self.time / 30).clamp(Duration::from_secs(2), Duration::from_secs(8));
        tokio::time::sleep(Duration::from_secs(1)).await;
        while begun.elapsed() < self.time || !report.every_kind_was_seen() {
            let (kind, fault) = drawn.pop().unwrap_or_else(|| deck.draw());
            if kind == FaultKind::LoseDisk {
                shared.begin_resync();
            }
            self.one(cluster, random, report, kind, fault).await?;
            tokio::time::sleep(random.between(Duration::from_millis(700), hold_most)).await;
            if kind != FaultKind::LoseDisk && random.chance(25) {
                let (other, second) = deck.draw();
                if go_together(kind, other) {
                    self.one(cluster, random, report, other, second).await?;
                    tokio::time::sleep(random.between(Duration::from_millis(500), hold_most)).await;
                } else {
                    drawn.push((other, second));
                }
            }
            report.findings.extend(cluster.deaths()?);
            cluster.heal().await?;
            let healed = begun.elapsed().as_secs_f64();
            let recovery = await_writes(shared, report).await;
            say(&format!("{healed:>6.1} s  healed; writes resumed after {recovery:.1?}"));
            if matches!(kind, FaultKind::LoseDisk | FaultKind::Reconfigure)
                && let Err(failure) = cluster.wait_until_whole().await
            {
                // Another disk may be lost only after all members have caught up.
                let what = format!("a removed or wiped member did not rejoin: {failure}");
                report.findings.push(what);
            }
            if kind == FaultKind::LoseDisk {
                shared.end_resync();
            }
            tokio::time::sleep(random.between(Duration::from_millis(200), hold_most / 2)).await;
            if !report.findings.is_empty() {
                // Stop at the first finding: further faults would only obscure it.
                return Ok(());
            }
        }
        Ok(())
    }

    async fn one(
        &self,
        cluster: &mut Cluster,
        random: &mut Random,
        report: &mut ChaosReport,
        kind: FaultKind,
        fault: ChaosFault,
    ) -> TestResult<()> {
        let what = nemesis::inflict(fault, cluster, random).await?;
        say(&format!("{:>8}  {what}", format!("{kind:?}")));
        *report.inflicted.entry(kind).or_default() += 1;
        Ok(())
    }
}

/// Returns whether `second` can be injected while `first` is active. A paused node cannot shut
/// down, more pauses only stall the run, the set survives only one lost disk, and reconfiguration
/// needs a working set.
fn go_together(first: FaultKind, second: FaultKind) -> bool {
    let can_be_second = !matches!(
        second,
        FaultKind::Pause | FaultKind::Terminate | FaultKind::LoseDisk | FaultKind::Reconfigure
    );
    first != second && can_be_second
}

/// Waits until writes are acknowledged again.
async fn await_writes(shared: &CrewShared, report: &mut ChaosReport) -> Duration {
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

fn kept(scratch: &Scratch) -> String {
    format!("data and logs are in {}", scratch.path().display())
}

/// Prints a progress line.
fn say(line: &str) {
    // Standard error may be closed.
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

/// Prepares the workloads' initial data and starts all workers.
async fn start_working(
    cluster: &Cluster,
    crews: &[Crew],
    shared: &CrewShared,
    random: &mut Random,
) -> TestResult<Vec<CrewAtWork>> {
    let database = client_of_the_set(cluster)?.database(DATABASE);
    for crew in crews {
        crew.prepare(&database).await?;
    }
    // Reads from secondaries rely on the initial data being replicated.
    cluster.wait_until_whole().await?;
    let clients = Clients::new(cluster)?;
    Ok(crews.iter().map(|crew| crew.start(&clients, shared, random)).collect())
}

async fn end_working(crews: Vec<CrewAtWork>) -> TestResult<Vec<Harvest>> {
    let mut brought = Vec::new();
    for crew in crews {
        brought.push(crew.end().await?);
    }
    Ok(brought)
}
