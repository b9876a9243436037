//! Starts, loads and stops the processes under test: `quired` and `mongod`.

pub(crate) mod instance;
pub(crate) mod replica_set;

use crate::process::total_usage;
use quire_harness::TestResult;
use std::process::Child;
use std::time::{Duration, Instant};

/// The interval at which CPU usage is polled. The processes count as idle if they use at most
/// `IDLE_CPU_MAX` in one interval.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_CPU_MAX: Duration = Duration::from_millis(10);

/// Maximum time to wait for background work to finish before a measurement starts anyway.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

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

fn kill_child(child: &mut Child) {
    let _ = child.kill();
    let _ = child.wait();
}
