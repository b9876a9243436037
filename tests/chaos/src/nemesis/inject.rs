//! Injects faults into the cluster. [`Cluster::heal`] undoes all of them at once.

use super::{ChaosFault, FaultTarget};
use crate::cluster::Cluster;
use crate::proxy::{Party, ProxyLink, ProxyLinks};
use mongodb::bson::doc;
use quire_harness::Random;
use quire_harness::TestResult;
use std::time::Duration;

pub(crate) async fn inject(
    fault: ChaosFault,
    cluster: &mut Cluster,
    random: &mut Random,
) -> TestResult<String> {
    // If there is no primary, target a random node instead.
    let fallback = random.below(cluster.nodes.len());
    let primary = cluster.current_primary().await.unwrap_or(fallback);
    let mut secondaries = cluster.others(primary);
    random.shuffle(&mut secondaries);
    let secondary = secondaries[0];
    let primary_first = [&[primary], secondaries.as_slice()].concat();
    let majority = &primary_first[..=cluster.nodes.len() / 2];
    let node_of = |node_of| match node_of {
        FaultTarget::Primary => primary,
        FaultTarget::Secondary => secondary,
    };

    let links = cluster.links().clone();
    match fault {
        ChaosFault::Kill(target) => cluster.kill(node_of(target)),
        ChaosFault::LoseData(target, loss) => {
            let victim = cluster.lose_data(node_of(target), loss, random)?;
            if random.chance(80) {
                cluster.start_node(victim)?;
            }
            return Ok(format!("{fault:?} (primary {primary}, victim {victim})"));
        }
        ChaosFault::KillMajority => {
            for node in majority {
                cluster.kill(*node);
            }
        }
        ChaosFault::KillAll => {
            for node in 0..cluster.nodes.len() {
                cluster.kill(node);
            }
        }
        ChaosFault::Pause(target) => cluster.nodes[node_of(target)].server.pause(),
        ChaosFault::PauseMajority => {
            for node in majority {
                cluster.nodes[*node].server.pause();
            }
        }
        ChaosFault::IsolateMinority => isolate(cluster, &primary_first[..cluster.minority()]),
        ChaosFault::Isolate(target) => isolate(cluster, &[node_of(target)]),
        ChaosFault::IsolateCompletely(target) => {
            isolate(cluster, &[node_of(target)]);
            links.set_bidirectional(Party::Node(node_of(target)), Party::Clients, ProxyLink::CUT);
        }
        ChaosFault::PartitionPrimaryFromOne => partition(&links, primary, secondary),
        ChaosFault::PartitionSecondaries => partition(&links, secondary, secondaries[1]),
        ChaosFault::BlockLinkFromPrimary => {
            links.set(Party::Node(primary), Party::Node(secondary), ProxyLink::CUT);
        }
        ChaosFault::BlockLinkToPrimary => {
            links.set(Party::Node(secondary), Party::Node(primary), ProxyLink::CUT);
        }
        ChaosFault::BlockOutgoing(target) => {
            for other in cluster.others(node_of(target)) {
                links.set(Party::Node(node_of(target)), Party::Node(other), ProxyLink::CUT);
            }
        }
        ChaosFault::BlockIncoming(target) => {
            for other in cluster.others(node_of(target)) {
                links.set(Party::Node(other), Party::Node(node_of(target)), ProxyLink::CUT);
            }
        }
        ChaosFault::Slow(target) => {
            let delay = random.between(Duration::from_millis(20), Duration::from_millis(250));
            for other in cluster.others(node_of(target)) {
                let slow = ProxyLink { open: true, delay };
                links.set_bidirectional(Party::Node(node_of(target)), Party::Node(other), slow);
            }
        }
        ChaosFault::BackupOutage => cluster.set_backup_reachable(false)?,
        ChaosFault::StepDown => step_down(cluster, primary, random).await,
        ChaosFault::DiskFault(target, fault) => {
            cluster.inject_disk_fault(node_of(target), fault).await
        }
        // Ignore errors: without a primary, the reconfiguration simply does not happen.
        ChaosFault::Remove => drop(cluster.remove_member(secondary).await),
        ChaosFault::Prefer => drop(cluster.prefer_member(secondary).await),
        ChaosFault::Terminate(target) => {
            // Clients keep running during the shutdown. `Cluster::heal` restarts the node.
            cluster.nodes[node_of(target)].server.stop();
        }
    }
    Ok(format!("{fault:?} (primary {primary}, secondary {secondary})"))
}

fn partition(links: &ProxyLinks, one: usize, other: usize) {
    links.set_bidirectional(Party::Node(one), Party::Node(other), ProxyLink::CUT);
}

/// Partitions a group of nodes from all other members.
fn isolate(cluster: &Cluster, group: &[usize]) {
    for other in (0..cluster.nodes.len()).filter(|node| !group.contains(node)) {
        for node in group {
            partition(cluster.links(), *node, other);
        }
    }
}

async fn step_down(cluster: &Cluster, primary: usize, random: &mut Random) {
    let force = random.chance(30);
    let command = doc! {
        "replSetStepDown": 2,
        "secondaryCatchUpPeriodSecs": if force { 0 } else { 2 },
        "force": force,
    };
    // Ignore errors: the node may no longer be primary.
    let _ = cluster.members[primary].try_run("admin", command).await;
}
