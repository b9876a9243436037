//! Fault injection tests on a replica set of three or five real processes.
//!
//! `chaos` looks for lost, duplicated or reordered writes. `failover` measures how long writes are
//! unavailable. Both run the production binary and connect through the official driver.
//!
//! ```text
//! workers --driver--> proxy --> node        chaos: proxies stall bytes on partitioned links
//!                       ^  |
//!                       |  +--> ...         members address each other through the proxies
//!                     nodes
//! ```

mod backup;
mod chaos;
mod cluster;
mod data_directory;
mod failover;
mod member;
mod nemesis;
mod node;
mod proxy;
mod security;
mod workload;

pub use chaos::{Chaos, ChaosReport, OPERATIONS_MIN};
pub use failover::{Failover, FailoverStats};
pub use quire_harness::{TestFailure, TestResult};

pub fn block_on<T>(test: impl Future<Output = TestResult<T>>) -> TestResult<T> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = test => outcome,
            // On Ctrl-C, drop the test's future, which kills the processes that the test started.
            _ = tokio::signal::ctrl_c() => Err(TestFailure::new("interrupted")),
        }
    });
    // Proxy and monitor tasks never finish on their own.
    runtime.shutdown_background();
    outcome
}
