//! The final consistency checks of a chaos run, after all faults are healed.
//!
//! Every member is read directly and compared with the others. The common state is then passed to
//! each workload's checker.

use super::ChaosReport;
use crate::cluster::Cluster;
use crate::member::ClusterMember;
use crate::workload::{DATABASE, FinalCollection, FinalState, WorkloadResult};
use mongodb::bson::{Document, doc};
use mongodb::options::{ReadPreference, SelectionCriteria};
use quire_harness::{TestFailure, TestResult};
use std::time::{Duration, Instant};

/// Maximum number of findings to report per check.
const REPORTED_MAX: usize = 20;

/// How long to retry comparing hashes. The primary may apply a no-op entry between two `dbHash`
/// calls.
const HASH_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for two passes of the TTL monitor, which runs every second.
const TTL_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn check_final_state(
    cluster: &mut Cluster,
    results: &[WorkloadResult],
    report: &mut ChaosReport,
) -> TestResult<()> {
    cluster.heal().await?;
    if let Err(failure) = wait_for_replication_and_ttl(cluster).await {
        report.findings.push(failure.to_string());
        return Ok(());
    }
    for result in results {
        *report.events.entry(result.workload).or_default() += result.events;
    }
    report.findings.extend(report.counts.unexpected().collect::<Vec<_>>());
    hashes_are_equal(&cluster.members, report).await?;
    let states = states_are_equal(&cluster.members, report).await?;
    if let Some(state) = states.first() {
        for result in results {
            let found = (result.checker)(state).into_iter().take(REPORTED_MAX);
            report.findings.extend(found.map(|what| format!("{}: {what}", result.workload)));
        }
    }
    if let Some(backup) = &cluster.backup {
        let checked = backup.check(&cluster.members[cluster.wait_until_healthy().await?]).await;
        report.findings.extend(checked.err().map(|failure| format!("backup: {failure}")));
    }
    for node in &cluster.nodes {
        report.findings.extend(node.unexpected_errors()?.into_iter().take(REPORTED_MAX));
    }
    Ok(())
}

/// Waits until all members have all writes and the TTL monitor has deleted the expired documents.
async fn wait_for_replication_and_ttl(cluster: &Cluster) -> TestResult<()> {
    let mut primary = cluster.wait_until_healthy().await?;
    let (deadline, mut begun_at) = (Instant::now() + TTL_TIMEOUT, None);
    loop {
        let passes = ttl_passes(&cluster.members[primary]).await?;
        // Wait for two TTL monitor passes, since the first may have started before the last write.
        if passes >= *begun_at.get_or_insert(passes) + 2 {
            return cluster.wait_until_healthy().await.map(|_| ());
        }
        if Instant::now() > deadline {
            return Err(TestFailure::new("the TTL monitor is not running".to_owned()));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        if let Some(now) = cluster.current_primary().await
            && now != primary
        {
            (primary, begun_at) = (now, None);
        }
    }
}

async fn ttl_passes(member: &ClusterMember) -> TestResult<i64> {
    let status = member.run("admin", doc! { "serverStatus": 1 }).await?;
    let ttl = status.get_document("metrics").and_then(|metrics| metrics.get_document("ttl"));
    ttl.and_then(|ttl| ttl.get_i64("passes")).map_err(TestFailure::during("reading metrics.ttl"))
}

async fn hashes_are_equal(members: &[ClusterMember], report: &mut ChaosReport) -> TestResult<()> {
    let deadline = Instant::now() + HASH_TIMEOUT;
    loop {
        let mut hashes = Vec::new();
        for member in members {
            let reply = member.run(DATABASE, doc! { "dbHash": 1 }).await?;
            let collections = reply.get_document("collections").cloned().unwrap_or_default();
            hashes.push((reply.get_str("md5").unwrap_or_default().to_owned(), collections));
        }
        let equal = hashes.iter().all(|hash| Some(hash) == hashes.first());
        let empty =
            hashes.iter().any(|(md5, collections)| md5.is_empty() || collections.is_empty());
        if equal && !empty {
            report.hash = hashes.swap_remove(0).0;
            return Ok(());
        }
        if Instant::now() > deadline {
            report.findings.push(format!("members differ: {hashes:#?}"));
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Reads each member's full state and compares the catalog, indexes, documents and document order.
async fn states_are_equal(
    members: &[ClusterMember],
    report: &mut ChaosReport,
) -> TestResult<Vec<FinalState>> {
    let mut states = Vec::new();
    for (index, member) in members.iter().enumerate() {
        let state = state_of(member, index, report).await?;
        if let Some(first) = states.first() {
            let differs = difference(first, &state);
            report.findings.extend(differs.map(|what| format!("nodes 0 and {index}: {what}")));
        }
        states.push(state);
    }
    Ok(states)
}

fn difference(one: &FinalState, other: &FinalState) -> Option<String> {
    let (names, others) = (one.collections.keys(), other.collections.keys());
    if !names.clone().eq(others.clone()) {
        return Some(format!("collections are {names:?} and {others:?}"));
    }
    let mut pairs = one.collections.iter().zip(other.collections.values());
    let ((name, one), other) = pairs.find(|((_, one), other)| one != other)?;
    let mut documents = one.documents.iter().zip(&other.documents);
    let first = documents.find(|(one, other)| one != other);
    let (counts, options) =
        ([one, other].map(|found| found.documents.len()), [&one.listed, &other.listed]);
    let indexes = [&one.indexes, &other.indexes];
    Some(format!("{name} has {counts:?} documents, {options:?}, {indexes:?}, {first:?}"))
}

async fn state_of(
    member: &ClusterMember,
    node: usize,
    report: &mut ChaosReport,
) -> TestResult<FinalState> {
    let mut state = FinalState::default();
    let list = doc! { "listCollections": 1, "cursor": { "batchSize": 1_000_000 } };
    for listed in first_batch(member, list).await? {
        let name = listed.get_str("name").unwrap_or_default().to_owned();
        let validate = doc! { "validate": &name, "full": true };
        let valid = member.run(DATABASE, validate).await?;
        if !valid.get_bool("valid").unwrap_or(false) {
            report.findings.push(format!("node {node}: {name} is not valid: {valid}"));
        }
        let list = doc! { "listIndexes": &name, "cursor": { "batchSize": 1_000_000 } };
        let indexes = first_batch(member, list).await?;
        let documents = documents(member, &name).await?;
        state.collections.insert(name, FinalCollection { listed, indexes, documents });
    }
    Ok(state)
}

async fn first_batch(member: &ClusterMember, command: Document) -> TestResult<Vec<Document>> {
    let reply = member.run(DATABASE, command).await?;
    let batch = reply.get_document("cursor").and_then(|cursor| cursor.get_array("firstBatch"));
    let batch = batch.map_err(TestFailure::during("reading a first batch"))?;
    Ok(batch.iter().filter_map(|listed| listed.as_document().cloned()).collect())
}

async fn documents(member: &ClusterMember, collection: &str) -> TestResult<Vec<Document>> {
    let here =
        SelectionCriteria::ReadPreference(ReadPreference::SecondaryPreferred { options: None });
    let collection = member.client().database(DATABASE).collection::<Document>(collection);
    let reading = async {
        let mut cursor = collection.find(doc! {}).selection_criteria(here).batch_size(1000).await?;
        let mut found = Vec::new();
        while cursor.advance().await? {
            found.push(cursor.deserialize_current()?);
        }
        mongodb::error::Result::Ok(found)
    };
    reading.await.map_err(TestFailure::during("reading the final documents"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_detects_collections_documents_and_order() {
        let state = |name: &str, ids: &[i32]| {
            FinalState::with(name, ids.iter().map(|id| doc! { "_id": *id }).collect())
        };
        let one = state("a", &[1, 2]);
        assert_eq!(difference(&one, &one.clone()), None);
        for other in [state("b", &[1, 2]), state("a", &[1]), state("a", &[2, 1])] {
            assert!(difference(&one, &other).is_some(), "{other:?}");
        }
        let mut other = one.clone();
        other.collections.entry("a".to_owned()).or_default().indexes.push(doc! { "v": 2 });
        assert!(difference(&one, &other).is_some());
    }
}
