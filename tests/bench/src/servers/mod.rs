//! Configures the harness for the servers under measurement: `quired` and `mongod`.

pub(crate) mod instance;

use crate::options::BenchOptions;
use crate::process::total_usage;
use quire_bson::doc;
use quire_harness::{DaemonLaunch, TestCertificates, TestReplicaSet, TestResult};
use std::path::Path;
use std::time::{Duration, Instant};

/// The interval at which CPU usage is polled. The processes count as idle if they use at most
/// `IDLE_CPU_MAX` in one interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_CPU_MAX: Duration = Duration::from_millis(10);

/// Maximum time to wait for background work to finish before a measurement starts anyway.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// A long election timeout, so that a busy machine does not trigger elections.
const ELECTION_TIMEOUT_MILLIS: i32 = 10_000;

/// Returns the command line of a server that does not log its connections.
pub(crate) fn quiet_launch(binary: &Path) -> DaemonLaunch {
    DaemonLaunch::of(binary).with(&["--quiet"])
}

/// Returns the servers to measure, by name. The first is `quired`; the others are its baselines.
pub(crate) fn compared_launches(options: &BenchOptions) -> Vec<(&'static str, DaemonLaunch)> {
    let cache = options.cache_gib.to_string();
    let binaries = [
        ("quired", Some(&options.quired)),
        ("mongod", options.mongod.as_ref()),
        ("other", options.other.as_ref()),
    ];
    let launch = |binary| quiet_launch(binary).with(&["--wiredTigerCacheSizeGB", &cache]);
    binaries.into_iter().filter_map(|(name, binary)| Some((name, launch(binary?)))).collect()
}

/// Accepts TLS connections, with or without a client certificate, as well as plain ones.
pub(crate) fn with_tls(launch: DaemonLaunch, certificates: &TestCertificates) -> DaemonLaunch {
    launch
        .with(&["--tlsAllowConnectionsWithoutCertificates"])
        .with(&certificates.server_args("allowTLS"))
}

/// Starts a replica set with its data under `parent`, and waits until it is healthy.
pub(crate) fn start_replica_set(
    launch: &DaemonLaunch,
    parent: &Path,
    members: usize,
) -> TestReplicaSet {
    let mut set = TestReplicaSet::empty(launch.clone(), parent);
    for _ in 0..members {
        set.add_started(&[]);
    }

    set.initiate(|config| {
        config.insert("settings", doc! { "electionTimeoutMillis": ELECTION_TIMEOUT_MILLIS });
    });
    set.wait_until_healthy();
    set
}

/// Waits until the processes are idle, for example until compactions have finished.
pub(crate) fn settle(processes: &[u32]) -> TestResult<()> {
    let cpu = || total_usage(processes).map(|usage| usage.cpu);
    let begun = Instant::now();
    let mut before = cpu()?;
    let mut idle_polls = 0;
    while idle_polls < 3 && begun.elapsed() < SETTLE_TIMEOUT {
        std::thread::sleep(POLL_INTERVAL);
        let now = cpu()?;
        idle_polls = if now.saturating_sub(before) <= IDLE_CPU_MAX { idle_polls + 1 } else { 0 };
        before = now;
    }
    Ok(())
}
