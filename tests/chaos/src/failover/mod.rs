//! The failover test: measures write unavailability after a primary crash, a step-down and a
//! SIGTERM.
//!
//! It uses three nodes with default settings, no proxies, and the official driver with retries off.

mod stats;
mod writer;

pub use stats::FailoverStats;

use crate::cluster::{Cluster, Network};
use mongodb::bson::doc;
use quire_harness::{TestFailure, TestResult, scratch_directory};
use stats::OutageSamples;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use writer::FailoverWriter;

#[derive(Clone, Debug)]
pub struct Failover {
    pub quired: PathBuf,
    /// The directory for data and logs. Must be on a real disk.
    pub directory: PathBuf,
    pub rounds: u32,
}

/// How long writes run undisturbed before each round.
const SETTLE_TIME: Duration = Duration::from_millis(500);

/// Maximum outage before the run fails.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

impl Failover {
    /// Runs the measurements. Missed goals are reported in the statistics, not as an error.
    pub async fn run(&self) -> TestResult<FailoverStats> {
        // Keep the data and logs unless the run passes.
        let mut scratch = scratch_directory(&self.directory, "failover")?;
        scratch.disable_cleanup(true);

        let measured = self.measure(scratch.path()).await;
        if measured.as_ref().is_ok_and(|stats| stats.missed().is_empty()) {
            scratch.disable_cleanup(false);
        } else {
            log_line(&format!("data and logs are kept in {}", scratch.path().display()));
        }
        measured
    }

    async fn measure(&self, directory: &Path) -> TestResult<FailoverStats> {
        let mut cluster =
            Cluster::start(&self.quired, directory, 3, Network::Direct, &[], None, None).await?;
        let writer = FailoverWriter::start(cluster.public_ports())?;
        let (mut first_writes, mut crash_gaps) =
            (OutageSamples::default(), OutageSamples::default());
        let (mut step_downs, mut terminations) =
            (OutageSamples::default(), OutageSamples::default());
        for round in 1..=self.rounds {
            let (first, gap) = crash(&mut cluster, &writer).await?;
            first_writes.add(first);
            crash_gaps.add(gap);
            log_round("crash", round, gap);
        }
        for round in 1..=self.rounds {
            let gap = step_down(&cluster, &writer).await?;
            step_downs.add(gap);
            log_round("step-down", round, gap);
        }
        for round in 1..=self.rounds {
            let gap = terminate(&mut cluster, &writer).await?;
            terminations.add(gap);
            log_round("SIGTERM", round, gap);
        }
        let errors = writer.stop().await?;
        Ok(FailoverStats { first_writes, crash_gaps, step_downs, terminations, errors })
    }
}

fn log_round(what: &str, round: u32, outage: Duration) {
    log_line(&format!("{what} {round}: {outage:.1?}"));
}

fn log_line(line: &str) {
    // Ignore write errors, since standard error may be closed.
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

/// Kills the primary. Returns the time from the kill until a newly started write is acknowledged,
/// and the longest gap between acknowledged writes.
async fn crash(cluster: &mut Cluster, writer: &FailoverWriter) -> TestResult<(Duration, Duration)> {
    let primary = cluster.wait_until_healthy().await?;
    tokio::time::sleep(SETTLE_TIME).await;
    let killed = Instant::now();
    cluster.kill(primary);
    let first = writer.first_after(killed, OUTAGE_MAX).await?;
    let gap = writer.gap_around(killed, OUTAGE_MAX).await?;
    cluster.start_node(primary)?;
    Ok((first, gap))
}

async fn step_down(cluster: &Cluster, writer: &FailoverWriter) -> TestResult<Duration> {
    let primary = cluster.wait_until_healthy().await?;
    tokio::time::sleep(SETTLE_TIME).await;
    let requested = Instant::now();
    // Use the shortest step-down period: the member cannot be elected during it, and is needed in
    // the next round.
    let command = doc! { "replSetStepDown": 1, "secondaryCatchUpPeriodSecs": 1 };
    cluster.members[primary].run("admin", command).await?;
    let gap = writer.gap_around(requested, OUTAGE_MAX).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(gap)
}

async fn terminate(cluster: &mut Cluster, writer: &FailoverWriter) -> TestResult<Duration> {
    let primary = cluster.wait_until_healthy().await?;
    tokio::time::sleep(SETTLE_TIME).await;
    let requested = Instant::now();
    cluster.nodes[primary].server.begin_shutdown();
    let gap = writer.gap_around(requested, OUTAGE_MAX).await?;
    let code = cluster.nodes[primary].server.wait_for_exit().code;
    if code != Some(0) {
        return Err(TestFailure::new(format!(
            "the primary exited with code {code:?} after SIGTERM"
        )));
    }
    cluster.start_node(primary)?;
    Ok(gap)
}
