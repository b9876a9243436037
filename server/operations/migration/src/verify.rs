//! Compares Quire with MongoDB while MongoDB keeps accepting writes.
//!
//! | Subject | Comparison | Protection from concurrent writes |
//! |---|---|---|
//! | options and indexes | ignoring default values | namespaces that changed are read again |
//! | users and roles | byte for byte | they are copied again before a difference is reported |
//! | documents | byte for byte, range by range | both sides are at the same oplog timestamp |
//! | sample queries | by hashes of their results | a query is repeated if its data changed |
//!
//! The verification applies MongoDB's changes to Quire itself, and only between comparisons.

mod definitions;
mod digest;
mod documents;
mod queries;
mod query_sample;

pub use query_sample::QuerySample;

use crate::follower::SourceFollower;
use crate::principals::PrincipalType;
use quire_bson::{DateTime, Document, RawDoc, doc};
use quire_documents::{CollectionId, Namespace};
use quire_errors::Result;
use std::collections::HashSet;

/// The maximum number of differences that a report describes. Further ones are only counted.
const LISTED_DIFFERENCES_MAX: usize = 1000;
const LISTED_ID_BYTES_MAX: usize = 1024;

/// Compares Quire with MongoDB, and returns the report that `quired migrate verify` prints.
pub(crate) async fn run(
    follower: &mut SourceFollower<'_>,
    supplied_queries: &[Document],
) -> Result<Document> {
    let mut report = Report::default();
    definitions::compare(follower, &mut report).await?;
    compare_principals(follower, &mut report).await?;
    let not_compared = documents::compare(follower, &mut report).await?;
    let queries = queries::compare(follower, supplied_queries).await?;

    Ok(doc! {
        "time": DateTime::from_millis(follower.local.server.now_millis()),
        "notCompared": Vec::from_iter(not_compared),
        "collections": report.compared.len() as i64,
        "documents": report.document_count,
        "differenceCount": report.difference_count,
        "differences": report.differences,
        "queries": queries,
    })
}

async fn compare_principals(follower: &SourceFollower<'_>, report: &mut Report) -> Result<()> {
    let SourceFollower { local, source, state, .. } = follower;

    for kind in PrincipalType::ALL {
        let mut differences = kind.differences(local, source, state).await?;

        // Users and roles are polled, so Quire's may merely be a few seconds old. Copy them again,
        // and report only the differences that remain.
        if !state.is_one_time_copy {
            follower.synchronise_principals().await?;
            let remaining = kind.differences(local, source, state).await?;
            differences.retain(|difference| remaining.contains(difference));
        }

        for difference in differences {
            report.add(&kind.namespace()?, "changed", doc! { "id": difference.id });
        }
    }
    Ok(())
}

/// The differences that a verification has found so far, and how much data it has compared.
#[derive(Default)]
struct Report {
    /// The collections whose documents have all been compared.
    compared: HashSet<CollectionId>,
    document_count: i64,
    difference_count: i64,
    differences: Vec<Document>,
}

impl Report {
    fn add(&mut self, namespace: &Namespace, kind: &str, details: Document) {
        self.difference_count += 1;

        if self.differences.len() < LISTED_DIFFERENCES_MAX {
            let mut difference = doc! { "ns": namespace.to_string(), "kind": kind };
            difference.extend(details);
            self.differences.push(difference);
        }
    }

    /// Reports a document that is missing, extra or changed in Quire. Only its `_id` is included.
    fn add_document(&mut self, namespace: &Namespace, kind: &str, doc: RawDoc<'_>) {
        let mut id = doc.get("_id").map(quire_bson::shell_value).unwrap_or_default();
        id.truncate(id.floor_char_boundary(LISTED_ID_BYTES_MAX));
        self.add(namespace, kind, doc! { "id": id });
    }
}
