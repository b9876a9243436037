//! The harness for server processes, shared by the system tests, the chaos tests and the benchmarks.
//!
//! - [`Daemon`] is one process, started from a [`DaemonLaunch`].
//! - [`RestartableServer`] keeps a port and a data directory across successive processes.
//! - [`TestReplicaSet`] forms a replica set of such servers.
//!
//! The harness talks to a server only as a client. It keeps no global state, so tests can run as
//! threads or as processes. Failures panic with context, including the end of the server's log.

mod certificates;
mod connection;
mod daemon;
mod directories;
mod failure;
mod http;
mod log;
mod login;
mod polling;
mod ports;
mod random;
mod replica_set;
mod s3_server;
mod server;
mod small_disk;
mod tls_settings;
mod transport;
mod without;

pub use certificates::TestCertificates;
pub use connection::{Connection, failure, message};
pub use daemon::{Daemon, DaemonLaunch, FinishedProcess, binary};
pub use directories::{copy_directory, remove_abandoned_directories, scratch_directory};
pub use failure::{TestFailure, TestResult};
pub use http::{TestHttpResponse, get};
pub use log::Log;
pub use login::TestLogin;
pub use polling::{eventually, wait_until};
pub use ports::{ReservedPort, free_port};
pub use random::Random;
pub use replica_set::{SET_NAME, TestReplicaSet, members_of};
pub use s3_server::S3Server;
pub use server::RestartableServer;
pub use small_disk::SmallDisk;
pub use tls_settings::tls_settings;
pub use without::not_tested_without;

use std::path::PathBuf;
use std::time::Duration;

/// Timeout after which an operation counts as hung. Generous, so that a loaded machine does not
/// fail tests.
pub const HANG_TIMEOUT: Duration = Duration::from_secs(120);

/// Reads an integer from an environment variable, typically to run a test for longer.
///
/// # Panics
///
/// Panics if the variable is not an integer.
pub fn env_number(variable: &str, default: u64) -> u64 {
    match std::env::var(variable) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{variable}={text} is not an integer")),
        Err(_) => default,
    }
}

/// Returns the path of a file in the `tests` directory.
///
/// # Panics
///
/// Panics unless Cargo runs the test.
pub fn test_file(name: &str) -> PathBuf {
    let package =
        PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests"));
    let root = package.ancestors().find(|directory| directory.join("Cargo.lock").exists());
    root.expect("a workspace").join("tests").join(name)
}
