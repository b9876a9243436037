//! Verifies that Quire's documents equal MongoDB's, byte for byte.
//!
//! Each range of `_id` values is compared at its own oplog timestamp, because MongoDB does not keep
//! a snapshot for long enough to compare everything at one.

use super::Report;
use crate::document::id_of;
use crate::follower::{RangeReader, ReadOrder, SourceFollower, SourceRange};
use crate::time_series;
use quire_bson::{DocBuf, RawDoc, doc};
use quire_documents::{Collection, Namespace, Range, ReadView};
use quire_errors::Result;
use quire_execution::local_failure;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// The number of passes over the catalog. A collection that MongoDB creates or replaces during one
/// pass is compared in the next.
const PASSES: usize = 3;

/// The number of time series buckets to verify before letting replication catch up again.
const BUCKETS_PER_STEP: usize = 200;

/// Compares the documents of all migrated collections, and adds the differences to the report.
/// Returns the namespaces that could not be compared because MongoDB kept replacing them.
pub(super) async fn compare(
    follower: &mut SourceFollower<'_>,
    report: &mut Report,
) -> Result<BTreeSet<String>> {
    for _ in 0..PASSES {
        follower.complete_copy().await?;
        for collection in remaining_collections(follower, report) {
            compare_collection(follower, &collection, report).await?;
        }
    }

    let mut not_compared = follower.progress.stale.clone();
    for collection in remaining_collections(follower, report) {
        not_compared.insert(collection.namespace.to_string());
    }
    Ok(not_compared)
}

fn remaining_collections(follower: &SourceFollower<'_>, report: &Report) -> Vec<Arc<Collection>> {
    let catalog = follower.local.catalog();
    catalog
        .collections()
        .filter(|collection| follower.state.filter.selects(&collection.namespace))
        .filter(|collection| !collection.is_view() && !report.compared.contains(&collection.id))
        .cloned()
        .collect()
}

async fn compare_collection(
    follower: &mut SourceFollower<'_>,
    collection: &Arc<Collection>,
    report: &mut Report,
) -> Result<()> {
    let mut reader = RangeReader::new(collection.clone(), ReadOrder::Id, None);

    while let Some(mut range) = reader.next_range(follower).await? {
        let view = follower.local.view();
        let mirror = time_series::mirror_of(view.catalog(), collection)?;
        compare_range(&mut range, &view, &mirror, &collection.namespace, report)?;

        if range.last_id.is_none() {
            report.compared.insert(collection.id);
            if collection.time_series().is_some() {
                compare_measurements(follower, &view, collection, &mirror, report).await?;
            }
            break;
        }
    }
    Ok(())
}

/// Compares a range of MongoDB's documents with the same range of Quire's collection `mirror`.
fn compare_range(
    range: &mut SourceRange,
    view: &ReadView,
    mirror: &Collection,
    namespace: &Namespace,
    report: &mut Report,
) -> Result<()> {
    let documents = range.take_documents();
    report.document_count += documents.len() as i64;
    let mut unmatched: BTreeMap<_, _> =
        documents.into_iter().map(|keyed| (keyed.key, keyed.doc)).collect();

    try_scan(view, mirror, &range.keys, |in_quire| {
        let in_source = unmatched.remove(&mirror.id_key(id_of(in_quire)?));
        match in_source {
            Some(doc) if doc.as_bytes() == in_quire.as_bytes() => {}
            Some(_) => report.add_document(namespace, "changed", in_quire),
            None => report.add_document(namespace, "extra", in_quire),
        }
        Ok(())
    })?;

    for doc in unmatched.values() {
        report.add_document(namespace, "missing", doc.as_raw());
    }
    Ok(())
}

/// Checks that a time series in Quire contains exactly the measurements of the buckets that were
/// copied from MongoDB.
async fn compare_measurements(
    follower: &mut SourceFollower<'_>,
    view: &ReadView,
    series: &Collection,
    buckets: &Collection,
    report: &mut Report,
) -> Result<()> {
    let mut remaining_keys = Range::ALL;
    let mut expected_count = 0;

    loop {
        let step = read_buckets(view, buckets, &remaining_keys)?;
        let Some(last) = step.last() else { break };
        remaining_keys.lower = Bound::Excluded(buckets.id_key(id_of(last.as_raw())?));

        for bucket in &step {
            let measurements = time_series::unpack(series, Some(bucket.as_raw()))?;
            expected_count += measurements.len() as u64;

            let rows = time_series::claim_rows(view, series, &measurements, &mut HashSet::new())?;
            if rows.len() != measurements.len() {
                report.add_document(&series.namespace, "changed", bucket.as_raw());
            }
        }

        // Keep replicating during a long comparison. The snapshot being compared does not change.
        follower.catch_up().await?;
    }

    // Compare the total counts to detect measurements that belong to no bucket.
    let stored_count = view.counts(series.id).map_err(local_failure)?.documents;
    if stored_count != expected_count {
        let counts =
            doc! { "mongodb": expected_count.to_string(), "quire": stored_count.to_string() };
        report.add(&series.namespace, "count", counts);
    }
    Ok(())
}

/// Reads up to [`BUCKETS_PER_STEP`] time series buckets from the start of a key range.
fn read_buckets(view: &ReadView, buckets: &Collection, keys: &Range) -> Result<Vec<DocBuf>> {
    let mut found = Vec::new();
    view.scan_by_id(buckets, keys, &mut |_, row| {
        found.push(DocBuf::from(row.doc));
        if found.len() < BUCKETS_PER_STEP {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })
    .map_err(local_failure)?;
    Ok(found)
}

/// Calls `visit` for each document in a range of `_id` values, and stops at the first error.
fn try_scan(
    view: &ReadView,
    collection: &Collection,
    keys: &Range,
    mut visit: impl FnMut(RawDoc<'_>) -> Result<()>,
) -> Result<()> {
    let mut outcome = Ok(());
    view.scan_by_id(collection, keys, &mut |_, row| {
        outcome = visit(row.doc);
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
    .map_err(local_failure)?;
    outcome
}
