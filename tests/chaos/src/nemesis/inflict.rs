//! Injects faults into the cluster. [`Cluster::heal`] undoes all of them at once.

use super::{ChaosFault, Whom};
use crate::cluster::{Cluster, NODES};
use crate::proxy::{Party, ProxyLink, ProxyLinks};
use mongodb::bson::doc;
use quire_tests::Random;
use quire_tests::TestResult;
use std::time::Duration;

/// Injects a fault and returns a description of it.
pub(crate) async fn inflict(
    fault: ChaosFault,
    cluster: &mut Cluster,
    random: &mut Random,
) -> TestResult<String> {
    // If there is no primary, target a random node instead.
    let primary = cluster.primary_now().await.unwrap_or_else(|| random.below(NODES));
    let secondaries = others(primary);
    let secondary = random.pick(&secondaries).copied().unwrap_or(primary);
    let whom = |whom| match whom {
        Whom::Primary => primary,
        Whom::Secondary => secondary,
    };
    let links = cluster.links().clone();
    match fault {
        ChaosFault::Kill(who) => cluster.kill(whom(who))?,
        ChaosFault::LoseDisk(who) => cluster.lose_the_disk(whom(who))?,
        ChaosFault::KillTwo => {
            cluster.kill(primary)?;
            cluster.kill(secondary)?;
        }
        ChaosFault::KillAll => {
            for node in 0..NODES {
                cluster.kill(node)?;
            }
        }
        ChaosFault::Pause(who) => cluster.nodes[whom(who)].pause()?,
        ChaosFault::PauseTwo => {
            cluster.nodes[primary].pause()?;
            cluster.nodes[secondary].pause()?;
        }
        ChaosFault::Isolate(who) => isolate(&links, whom(who)),
        ChaosFault::IsolateWholly(who) => {
            isolate(&links, whom(who));
            links.set_both_ways(Party::Node(whom(who)), Party::Clients, ProxyLink::CUT);
        }
        ChaosFault::PartPrimaryFromOne => part(&links, primary, secondary),
        ChaosFault::PartSecondaries => {
            let [one, other] = secondaries;
            part(&links, one, other);
        }
        ChaosFault::Mute(who) => {
            for other in others(whom(who)) {
                links.set(Party::Node(whom(who)), Party::Node(other), ProxyLink::CUT);
            }
        }
        ChaosFault::Deafen(who) => {
            for other in others(whom(who)) {
                links.set(Party::Node(other), Party::Node(whom(who)), ProxyLink::CUT);
            }
        }
        ChaosFault::Slow(who) => {
            let delay = random.between(Duration::from_millis(20), Duration::from_millis(250));
            for other in others(whom(who)) {
                let slow = ProxyLink { open: true, delay };
                links.set_both_ways(Party::Node(whom(who)), Party::Node(other), slow);
            }
        }
        ChaosFault::StepDown => step_down(cluster, primary, random).await,
        ChaosFault::TroubleDisk(who, fault) => cluster.trouble_disk(whom(who), fault).await,
        // Ignore errors: without a primary, the reconfiguration simply does not happen.
        ChaosFault::Remove => drop(cluster.remove_member(secondary).await),
        ChaosFault::Prefer => drop(cluster.prefer_member(secondary).await),
        ChaosFault::Terminate(who) => {
            // Clients keep running during the shutdown. Healing restarts the node.
            cluster.nodes[whom(who)].ask_to_end()?;
            cluster.nodes[whom(who)].wait_for_end().await?;
        }
    }
    Ok(format!("{fault:?} (primary {primary}, secondary {secondary})"))
}

fn others(node: usize) -> [usize; NODES - 1] {
    std::array::from_fn(|index| (node + 1 + index) % NODES)
}

fn part(links: &ProxyLinks, one: usize, other: usize) {
    links.set_both_ways(Party::Node(one), Party::Node(other), ProxyLink::CUT);
}

fn isolate(links: &ProxyLinks, node: usize) {
    for other in others(node) {
        part(links, node, other);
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
    let _ = cluster.members[primary].answer("admin", command).await;
}
