//! A replica set of local processes, optionally behind proxies.
//!
//! With proxies, the configuration contains the proxy addresses, so that partitions affect the
//! traffic between members.

use crate::backup::ClusterBackup;
use crate::member::{ClusterMember, MemberCommandResult, MemberHello};
use crate::node::ChaosNode;
use crate::proxy::{self, NodeProcesses, ProxyLinks};
use crate::security::ClusterSecurity;
use mongodb::bson::doc;
use quire_harness::{DaemonLaunch, TestFailure, TestResult, free_port};
use std::path::Path;
use std::time::{Duration, Instant};

mod data_loss;
mod disks;
mod members;

pub(crate) use data_loss::DataLoss;
pub(crate) use disks::NodeDiskFault;

pub(crate) const SET: &str = "chaos";

/// Timeout for the replica set to become healthy, generous enough for a busy machine.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(90);

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<ChaosNode>,
    pub(crate) members: Vec<ClusterMember>,
    pub(crate) backup: Option<ClusterBackup>,
    /// The ports in the replica set configuration.
    public_ports: Vec<u16>,
    links: ProxyLinks,
    processes: NodeProcesses,
    security: Option<ClusterSecurity>,
    /// The nodes on which the disk fail point is enabled.
    failing_disks: Vec<bool>,
    /// The nodes that lost data since all members were last known to be voters.
    victims: Vec<usize>,
    /// Whether the replica set configuration may differ from the initial one.
    is_reconfigured: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Network {
    Direct,
    Proxied,
}

impl Cluster {
    pub(crate) async fn start(
        binary: &Path,
        directory: &Path,
        size: usize,
        network: Network,
        parameters: &[&str],
        security: Option<ClusterSecurity>,
        backup: Option<ClusterBackup>,
    ) -> TestResult<Cluster> {
        let mut launch = DaemonLaunch::of(binary).with(&["--replSet", SET]);
        for parameter in parameters {
            launch = launch.with(&["--setParameter", parameter]);
        }
        if let Some(backup) = &backup {
            launch = launch.with(&Vec::from_iter(backup.server_flags()));
        }
        if let Some(security) = &security {
            launch = launch.with(&security.server_flags());
        }

        let nodes: Vec<ChaosNode> = (0..size)
            .map(|index| ChaosNode::new(&launch, &directory.join(format!("node{index}"))))
            .collect();
        let own_ports: Vec<u16> = nodes.iter().map(|node| node.server.address().port()).collect();

        let links = ProxyLinks::healthy(size);
        let processes = NodeProcesses::default();
        let public_ports = match network {
            Network::Direct => own_ports.clone(),
            Network::Proxied => (0..size).map(|_| free_port()).collect(),
        };
        if network == Network::Proxied {
            for (node, (own, public)) in own_ports.iter().zip(&public_ports).enumerate() {
                proxy::serve(node, *own, *public, links.clone(), processes.clone()).await?;
            }
        }

        let members = own_ports.iter().map(|port| ClusterMember::at(*port, security.as_ref()));
        let members = members.collect::<TestResult<_>>()?;
        let mut cluster = Cluster {
            nodes,
            members,
            backup,
            public_ports,
            links,
            processes,
            security,
            failing_disks: vec![false; size],
            victims: Vec::new(),
            is_reconfigured: false,
        };

        cluster.start_all()?;
        cluster.initiate().await?;
        let primary = cluster.wait_until_healthy().await?;
        if cluster.security.is_some() {
            cluster.members[primary].run("admin", ClusterSecurity::create_user()).await?;
            cluster.wait_until_healthy().await?;
        }
        Ok(cluster)
    }

    pub(crate) fn security(&self) -> Option<&ClusterSecurity> {
        self.security.as_ref()
    }

    pub(crate) fn links(&self) -> &ProxyLinks {
        &self.links
    }

    pub(crate) fn public_ports(&self) -> &[u16] {
        &self.public_ports
    }

    /// Starts a node unless it is running. Blocks only the calling thread: the proxies and workloads
    /// run on the runtime's worker threads.
    pub(crate) fn start_node(&mut self, node: usize) -> TestResult<()> {
        let server = &mut self.nodes[node].server;
        if server.is_started() {
            return Ok(());
        }

        // Register the process at once, so that partitions also apply to its first connections.
        server.start_with(|process| self.processes.set(node, Some(process)))
    }

    pub(crate) fn start_all(&mut self) -> TestResult<()> {
        for node in 0..self.nodes.len() {
            self.start_node(node)?;
        }
        Ok(())
    }

    pub(crate) fn kill(&mut self, node: usize) {
        self.processes.set(node, None);
        self.nodes[node].server.kill();
    }

    /// Returns all nodes except `node`.
    pub(crate) fn others(&self, node: usize) -> Vec<usize> {
        (0..self.nodes.len()).filter(|other| *other != node).collect()
    }

    pub(crate) fn set_backup_reachable(&self, is_reachable: bool) -> TestResult<()> {
        self.backup.as_ref().map_or(Ok(()), |backup| backup.set_reachable(is_reachable))
    }

    /// Heals all injected faults.
    pub(crate) async fn heal(&mut self) -> TestResult<()> {
        self.links.heal();
        for node in &mut self.nodes {
            node.server.resume();
        }
        self.start_all()?;
        self.set_backup_reachable(true)?;
        self.heal_disks().await?;
        self.restore_members().await
    }

    pub(crate) async fn hellos(&self) -> Vec<Option<MemberHello>> {
        let requests: Vec<_> = self
            .members
            .iter()
            .cloned()
            .map(|member| {
                tokio::spawn(async move {
                    let hello = tokio::time::timeout(Duration::from_secs(2), member.hello()).await;
                    hello.ok().and_then(std::result::Result::ok)
                })
            })
            .collect();
        let mut replies = Vec::new();
        for hello in requests {
            replies.push(hello.await.ok().flatten());
        }
        replies
    }

    /// Returns the current primary. If several members claim the role, returns the most recently
    /// elected one.
    pub(crate) async fn current_primary(&self) -> Option<usize> {
        newest_primary(&self.hellos().await)
    }

    /// Waits until one member is primary, the others are secondaries, and all acknowledge a write.
    /// Returns the primary.
    pub(crate) async fn wait_until_healthy(&self) -> TestResult<usize> {
        let deadline = Instant::now() + HEALTH_TIMEOUT;
        loop {
            let hellos = self.hellos().await;
            let followers = hellos.iter().flatten().filter(|hello| hello.secondary).count();
            let primary = newest_primary(&hellos).filter(|_| followers == self.nodes.len() - 1);
            let healthy = match primary {
                Some(primary) => self.write_to_all(primary).await,
                None => Err(TestFailure::new(format!("{hellos:?}"))),
            };
            match healthy {
                Ok(primary) => return Ok(primary),
                Err(failure) if Instant::now() > deadline => {
                    let statuses = self.statuses().await;
                    let what = format!(
                        "timed out waiting for the replica set to become healthy: \
                         {failure}\n{statuses}"
                    );
                    return Err(TestFailure::new(what));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(30)).await,
            }
        }
    }

    /// Returns each member's `replSetGetStatus` output.
    async fn statuses(&self) -> String {
        let mut statuses = Vec::new();
        for member in &self.members {
            statuses.push(match member.run("admin", doc! { "replSetGetStatus": 1 }).await {
                Ok(status) => status.to_string(),
                Err(failure) => failure.to_string(),
            });
        }
        statuses.join("\n")
    }

    async fn write_to_all(&self, primary: usize) -> TestResult<usize> {
        let concern = doc! { "w": self.nodes.len() as i32, "wtimeout": 8000 };
        let update = doc! { "q": { "_id": 0 }, "u": { "$inc": { "n": 1 } }, "upsert": true };
        let command = doc! { "update": "whole", "updates": [update], "writeConcern": concern };
        match self.members[primary].try_run("harness", command).await? {
            MemberCommandResult::Ok(reply) if reply.contains_key("writeConcernError") => {
                Err(TestFailure::new(format!("{reply}")))
            }
            MemberCommandResult::Ok(reply) if reply.contains_key("writeErrors") => {
                Err(TestFailure::new(format!("{reply}")))
            }
            MemberCommandResult::Ok(_) => Ok(primary),
            MemberCommandResult::Rejected(code, message) => {
                Err(TestFailure::new(format!("{code} {message}")))
            }
        }
    }

    /// Describes the nodes that exited unexpectedly.
    pub(crate) fn unexpected_exits(&mut self) -> Vec<String> {
        let mut found = Vec::new();
        for node in &mut self.nodes {
            if let Some(status) = node.server.unexpected_exit() {
                found.push(format!("{} exited unexpectedly: {status}", node.name()));
            }
        }
        found
    }
}

fn newest_primary(hellos: &[Option<MemberHello>]) -> Option<usize> {
    let primaries = hellos.iter().enumerate().filter_map(|(index, hello)| {
        let hello = hello.as_ref().filter(|hello| hello.primary)?;
        Some((hello.election(), index))
    });
    primaries.max().map(|(_, index)| index)
}
