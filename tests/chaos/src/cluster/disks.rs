//! Disk faults: full and slow disks.
//!
//! They are simulated with the `quireDisk` fail point, so they need no privileges and do not affect
//! the machine.

use super::{Cluster, HEALTH_TIMEOUT};
use crate::member::MemberCommandResult;
use mongodb::bson::{Document, doc};
use quire_harness::{TestFailure, TestResult};
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeDiskFault {
    /// The log's disk is full, so no write can be acknowledged.
    FullLog,
    /// The data store's disk is full, so entries cannot be applied.
    FullData,
    /// Every log write is delayed.
    SlowLog,
}

impl NodeDiskFault {
    fn data(self) -> Document {
        match self {
            NodeDiskFault::FullLog => doc! { "target": "log", "action": "full" },
            NodeDiskFault::FullData => doc! { "target": "data", "action": "full" },
            NodeDiskFault::SlowLog => doc! { "target": "log", "action": "delay", "delayMS": 30 },
        }
    }
}

impl Cluster {
    pub(crate) async fn inject_disk_fault(&mut self, node: usize, fault: NodeDiskFault) {
        self.failing_disks[node] = true;
        let command =
            doc! { "configureFailPoint": "quireDisk", "mode": "alwaysOn", "data": fault.data() };
        // Ignore the error: the node may have been killed already.
        let _ = self.members[node].try_run("admin", command).await;
    }

    pub(super) async fn heal_disks(&mut self) -> TestResult<()> {
        let deadline = Instant::now() + HEALTH_TIMEOUT;
        for node in 0..self.nodes.len() {
            while self.failing_disks[node] {
                let command = doc! { "configureFailPoint": "quireDisk", "mode": "off" };
                match self.members[node].try_run("admin", command).await {
                    Ok(MemberCommandResult::Ok(_)) => self.failing_disks[node] = false,
                    Ok(MemberCommandResult::Rejected(code, message)) => {
                        return Err(TestFailure::new(format!("healing a disk: {code} {message}")));
                    }
                    Err(failure) if Instant::now() > deadline => return Err(failure),
                    Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
                }
            }
        }
        Ok(())
    }
}
