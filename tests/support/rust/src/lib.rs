//! Harness for black-box system tests: server processes, raw connections and small disks.
//!
//! It starts the release binary and talks to it as a client. Failures panic with context, including
//! the end of the server's log.

mod certificates;
mod connection;
mod daemon;
mod failure;
mod http;
mod log;
mod login;
mod random;
mod replica_set;
mod s3_server;
mod small_disk;
mod tls_settings;
mod transport;
mod without;

pub use certificates::TestCertificates;
pub use connection::{Connection, failure, message};
pub use daemon::{Daemon, DaemonLaunch, FinishedProcess, binary};
pub use failure::{TestFailure, TestResult};
pub use http::{TestHttpResponse, get};
pub use log::Log;
pub use login::TestLogin;
pub use random::Random;
pub use replica_set::{SET_NAME, TestReplicaSet, free_port, members_of};
pub use s3_server::S3Server;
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
