//! System tests: the `quired` process with real sockets, disks and crashes.
//!
//! Run them with `cargo test --workspace --test system`. Each server has its own directory and port, so the
//! tests run in parallel, and none asserts a duration. `QUIRE_BIN` selects another binary than the one
//! Cargo built; `QUIRE_KILL_ROUNDS` sets the number of rounds of the crash test.
//!
//! A test waits for a condition with `quire_harness::wait_until`, and sleeps only to show that something
//! does not happen. It reserves any port that must outlive a process with `quire_harness::free_port`.

#![allow(clippy::print_stderr)]

mod abuse;
mod admin;
mod audit;
mod background;
mod backup;
mod connections;
mod console;
mod corruption;
mod cpu_bound;
mod crash;
mod disk_full;
mod encryption;
mod fail_points;
mod faults;
mod format_versions;
mod launch;
mod logging;
mod maintenance;
mod memory;
mod oidc;
mod operators;
mod overload;
mod repair;
mod replica_set;
mod rolling;
mod scripts;
mod security;
mod settings;
mod shutdown;
mod single_node;
mod slow_disk;
mod spilling;
mod stalls;
mod statistics;
mod terminal;
mod time;
mod unappliable;
mod versions;
mod wire_protocol;

use quire_harness::{Daemon, DaemonLaunch};
use std::path::Path;
use tempfile::TempDir;

struct FreshServer {
    daemon: Daemon,
    directory: TempDir,
}

impl FreshServer {
    fn start() -> FreshServer {
        FreshServer::with(&[])
    }

    fn with(args: &[&str]) -> FreshServer {
        let directory = directory();
        let daemon = DaemonLaunch::on(directory.path()).with(args).start();
        FreshServer { daemon, directory }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }
}

fn directory() -> TempDir {
    TempDir::with_prefix("quire-system-").expect("a temporary directory")
}

fn listing(directory: &Path) -> Vec<String> {
    let mut names = Vec::new();
    collect(directory, directory, &mut names);
    names.sort();
    names
}

fn collect(root: &Path, directory: &Path, names: &mut Vec<String>) {
    for entry in std::fs::read_dir(directory).expect("readable") {
        let path = entry.expect("readable").path();
        let name = path.strip_prefix(root).expect("within").to_string_lossy().into_owned();
        if path.is_dir() {
            names.push(name + "/");
            collect(root, &path, names);
        } else {
            names.push(name);
        }
    }
}
