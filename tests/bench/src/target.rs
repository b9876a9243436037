//! The target of a measurement window: its address, protocol and processes.
//!
//! A target does not own its processes.

use crate::process::{self, ProcessUsage};
use crate::stream::Store;
use quire_tests::TestResult;
use rustls::ClientConfig;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone)]
pub(crate) struct BenchTarget {
    pub(crate) address: SocketAddr,
    pub(crate) processes: TargetProcesses,
    pub(crate) protocol: TargetProtocol,
    pub(crate) store: Arc<Store>,
    /// Whether the target can be pinned to one CPU for single-connection runs.
    pub(crate) is_pinnable: bool,
}

/// The protocol that a target speaks.
#[derive(Clone, Debug)]
pub(crate) enum TargetProtocol {
    OpMsg,
    /// OP_MSG over TLS.
    Encrypted(Arc<ClientConfig>),
    /// OP_MSG through the official Rust driver.
    Driver,
    Postgres,
    Etcd,
}

#[derive(Clone, Debug)]
pub(crate) enum TargetProcesses {
    Fixed(Vec<u32>),
    /// A process and its children, listed again for each sample.
    Tree(u32),
}

impl TargetProcesses {
    pub(crate) fn ids(&self) -> TestResult<Vec<u32>> {
        match self {
            TargetProcesses::Fixed(ids) => Ok(ids.clone()),
            TargetProcesses::Tree(parent) => {
                let mut ids = process::children(*parent)?;
                ids.push(*parent);
                Ok(ids)
            }
        }
    }

    /// Samples the resource usage of each process.
    pub(crate) fn usage(&self) -> TestResult<TargetUsage> {
        let is_tree = matches!(self, TargetProcesses::Tree(_));
        let mut each = Vec::new();
        for id in self.ids()? {
            match process::usage(id) {
                Ok(usage) if is_tree => {
                    let cpu = process::precise_cpu_time(id).unwrap_or(usage.cpu);
                    each.push((id, ProcessUsage { cpu, ..usage }));
                }
                Ok(usage) => each.push((id, usage)),
                // A child may exit between being listed and being sampled.
                Err(_) if is_tree => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(TargetUsage { each, is_tree })
    }
}

/// The resource usage per process, since children may start and exit between samples.
pub(crate) struct TargetUsage {
    each: Vec<(u32, ProcessUsage)>,
    is_tree: bool,
}

impl TargetUsage {
    /// Returns the CPU time that the current processes have used since `before`.
    pub(crate) fn cpu_since(&self, before: &TargetUsage) -> Duration {
        let earlier = |id: u32| before.each.iter().find(|(own, _)| *own == id);
        let since = self.each.iter().map(|(id, usage)| {
            usage.cpu.saturating_sub(earlier(*id).map_or(Duration::ZERO, |(_, usage)| usage.cpu))
        });
        since.sum()
    }

    /// Returns the total resident memory. Memory shared within a process tree counts once.
    pub(crate) fn rss_bytes(&self) -> u64 {
        let shared = |usage: &ProcessUsage| if self.is_tree { usage.shared_bytes } else { 0 };
        let own = self.each.iter().map(|(_, usage)| usage.rss_bytes.saturating_sub(shared(usage)));
        let shared = self.each.iter().map(|(_, usage)| shared(usage)).max().unwrap_or(0);
        own.sum::<u64>() + shared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn using(id: u32, cpu: u64, rss_bytes: u64, shared_bytes: u64) -> (u32, ProcessUsage) {
        (id, ProcessUsage { cpu: Duration::from_secs(cpu), rss_bytes, shared_bytes })
    }

    #[test]
    fn usage_tolerates_started_and_exited_children() {
        let before =
            TargetUsage { each: vec![using(1, 5, 0, 0), using(2, 9, 0, 0)], is_tree: true };
        let after =
            TargetUsage { each: vec![using(1, 7, 50, 40), using(3, 1, 60, 45)], is_tree: true };
        assert_eq!(after.cpu_since(&before), Duration::from_secs(3));
        assert_eq!(after.rss_bytes(), 10 + 15 + 45);
    }
}
