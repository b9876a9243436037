//! Data loss faults: emptied and restored data directories, and damaged logs.
//!
//! A victim rejoins under a new Raft node id. That membership change needs a majority of voters
//! that kept their ids, so only a minority may be victims at once. A node counts as a victim until
//! all members are voters again.

use super::{Cluster, HEALTH_TIMEOUT};
use crate::data_directory::{self, LogDamage};
use mongodb::bson::doc;
use quire_harness::{Random, TestFailure, TestResult};
use std::time::{Duration, Instant};

/// Time for the leader to leave a joint configuration, which `replSetGetStatus` does not report.
const JOINT_CONSENSUS_DELAY: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DataLoss {
    EmptyDirectory,
    /// Restores an older copy of the node's data directory.
    RestoreOwnCopy,
    /// Restores an older copy of another node's data directory.
    RestorePeerCopy,
    Log(LogDamage),
}

impl Cluster {
    /// Returns the size of the largest minority.
    pub(crate) fn minority(&self) -> usize {
        (self.nodes.len() - 1) / 2
    }

    /// Kills a node and damages its data. If `preferred` is already a victim, selects the next node
    /// that is not. Returns the victim, or fails if a majority would not remain intact.
    pub(crate) fn lose_data(
        &mut self,
        preferred: usize,
        loss: DataLoss,
        random: &mut Random,
    ) -> TestResult<usize> {
        if self.victims.len() >= self.minority() {
            let message = format!("cannot damage another node before {:?} rejoin", self.victims);
            return Err(TestFailure::new(message));
        }

        let mut victim = preferred;
        while self.victims.contains(&victim) {
            victim = (victim + 1) % self.nodes.len();
        }
        self.victims.push(victim);
        self.kill(victim);
        self.nodes[victim].expect_data_loss();

        let node = &self.nodes[victim];
        match loss {
            DataLoss::EmptyDirectory => node.server.wipe(),
            DataLoss::RestoreOwnCopy => node.server.restore_copy(&node.saved_copy()),
            DataLoss::RestorePeerCopy => {
                let peers = self.others(victim);
                let peer = peers[random.below(peers.len())];
                node.server.restore_copy(&self.nodes[peer].saved_copy());
            }
            DataLoss::Log(damage) => {
                data_directory::damage_log(node.server.data(), damage, random)?
            }
        }
        Ok(victim)
    }

    /// Waits until every member is healthy and a Raft voter. Other nodes may then lose their data.
    pub(crate) async fn wait_until_all_vote(&mut self) -> TestResult<()> {
        // Until a victim has replicated a new write, the voters may still include its previous id.
        self.wait_until_healthy().await?;

        let deadline = Instant::now() + HEALTH_TIMEOUT;
        while let Err(failure) = self.check_voters().await {
            if Instant::now() > deadline {
                return Err(failure);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }

        // Another write to all members ensures that they have the final configuration.
        tokio::time::sleep(JOINT_CONSENSUS_DELAY).await;
        self.wait_until_healthy().await?;
        self.victims.clear();
        Ok(())
    }

    async fn check_voters(&self) -> TestResult<()> {
        for member in &self.members {
            let status = member.run("admin", doc! { "replSetGetStatus": 1 }).await?;
            let voters = status.get_document("quire").and_then(|quire| quire.get_array("voters"));
            if !voters.is_ok_and(|voters| voters.len() == self.members.len()) {
                return Err(TestFailure::new(format!("not every member is a voter: {status}")));
            }
        }
        Ok(())
    }

    /// Describes the nodes that discarded history at any time during the run.
    pub(crate) fn discarded_histories(&self) -> Vec<String> {
        let nodes = self.nodes.iter().filter(|node| node.has_discarded_history());
        nodes.map(|node| format!("{} discarded its history", node.name())).collect()
    }
}
