//! The state of this member's indexes, for `$listSearchIndexes` and the metrics.

use super::SearchService;
use crate::catalog::StoredIndex;
use crate::index::{LocalIndex, OpenIndex};
use quire_bson::{DateTime, DocBuf, Document, RawValue, doc};
use quire_documents::Collection;
use std::sync::atomic::Ordering;

pub struct SearchStats {
    pub indexes: usize,
    pub failed_indexes: usize,
    pub memory_bytes: usize,
    pub memory_limit_bytes: usize,
}

impl SearchService {
    pub fn stats(&self) -> SearchStats {
        let indexes = self.registry.all();
        SearchStats {
            indexes: indexes.len(),
            failed_indexes: indexes.iter().filter(|index| index.failure().is_some()).count(),
            memory_bytes: self.ledger.bytes(),
            memory_limit_bytes: self.ledger.limits.total,
        }
    }

    /// Returns an index's entry in `$listSearchIndexes`.
    pub fn describe(
        &self,
        collection: &Collection,
        stored: &StoredIndex<'_>,
        host: &str,
    ) -> DocBuf {
        let latest = self.registry.get(collection, stored);
        let open = latest.opened();
        let failure = latest.failure();
        let status = match failure {
            Some(_) => "FAILED",
            None if latest.is_built() => "READY",
            None => "BUILDING",
        };
        let older = self.registry.serving(latest.key).filter(|serving| serving.key != latest.key);
        let older = older.and_then(|index| describe_older(&index));
        let queryable = status == "READY" || older.is_some();

        let version = doc! {
            "version": stored.version,
            "createdAt": DateTime::from_millis(stored.created_millis),
        };
        let own = doc! {
            "status": status,
            "queryable": status == "READY",
            "definitionVersion": &version,
            "definition": stored.definition.to_document(),
        };
        let mut detail = doc! { "hostname": host, "status": status, "queryable": queryable };
        detail.extend(match older {
            Some(older) => doc! { "mainIndex": older, "stagedIndex": own },
            None => doc! { "mainIndex": own },
        });
        detail.extend(sizes(open.as_deref()));

        let mut entry = doc! {
            "id": stored.id.to_hex(),
            "name": stored.name,
            "type": stored.kind.type_name(),
            "status": status,
            "queryable": queryable,
            "latestDefinitionVersion": version,
            "latestDefinition": stored.definition.to_document(),
            "statusDetail": [detail],
        };
        let synonyms = stored.definition.get("synonyms").and_then(RawValue::as_array);
        if synonyms.is_some_and(|mappings| !mappings.is_empty()) {
            entry.insert("synonymMappingStatus", status);
        }
        let message = failure.map(|error| error.message().to_owned());
        if let Some(message) = message.or_else(|| warnings(open.as_deref()?)) {
            entry.insert("message", message);
        }
        DocBuf::from(&entry)
    }
}

/// Describes the version that serves queries until the latest one is built.
fn describe_older(index: &LocalIndex) -> Option<Document> {
    Some(doc! {
        "status": "READY",
        "queryable": true,
        "definitionVersion": { "version": index.key.version },
        "definition": index.opened()?.definition.normalized().as_raw().to_document(),
    })
}

fn sizes(open: Option<&OpenIndex>) -> Document {
    let published = open.and_then(OpenIndex::published);
    let segments = published.as_ref().map_or(&[][..], |published| &published.segments);
    doc! {
        "documents": segments.iter().map(|part| i64::from(part.live_count())).sum::<i64>(),
        "indexBytes": segments.iter().map(|part| part.segment.bytes() as i64).sum::<i64>(),
        "memoryBytes": open.map_or(0, |open| open.grant.account.footprint_bytes() as i64),
        "segments": segments.len() as i64,
        "merging": open.is_some_and(OpenIndex::is_merging),
    }
}

fn warnings(open: &OpenIndex) -> Option<String> {
    let mut warnings = Vec::new();
    for (subject, counter) in [
        ("damaged files that were rebuilt", &open.damaged_files),
        ("documents that reached a limit and were partly indexed", &open.truncated_documents),
    ] {
        let count = counter.load(Ordering::Relaxed);
        if count > 0 {
            warnings.push(format!("{subject}: {count}"));
        }
    }
    (!warnings.is_empty()).then(|| warnings.join("; "))
}
