//! Plan cache: statistics for query shapes that have several candidate plans.
//!
//! Records each shape's latest plan and how many keys and documents it typically examines. Plans
//! are never reused, because other query values may need another plan and planning takes
//! microseconds. The planner uses the statistics to limit how many keys it counts when comparing
//! plans. Any change to the collection's catalog entry, including its indexes, resets the cache.

use super::PlanNode;
use super::plan_shape::{PlanShape, PlanShapeHash};
use crate::work_stats::QueryWorkStats;
use parking_lot::{Mutex, MutexGuard};
use quire_bson::{DateTime, DocBuf, DocBuilder, RawDoc, RawValue};
use quire_query::filter::Filter;
use std::sync::Arc;

/// Maximum number of query shapes per collection. The least recently used is evicted.
const SHAPES_MAX: usize = 100;

/// Maximum size of a query, sort or plan that the plan cache retains for `$planCacheStats`.
const DESCRIPTION_BYTES_MAX: usize = 4 << 10;

#[derive(Debug, Default)]
pub struct PlanCache {
    shapes: Mutex<Vec<Arc<PlanCacheEntry>>>,
}

#[derive(Debug)]
pub struct PlanCacheEntry {
    hash: PlanShapeHash,
    created_at: DateTime,
    /// The query that created this plan cache entry.
    query: DocBuf,
    sort: DocBuf,
    pub(super) work: Arc<QueryWorkStats>,
    plan: Mutex<CachedPlan>,
}

/// The plan most recently chosen for a query shape.
#[derive(Debug, Default)]
struct CachedPlan {
    /// The plan summary, used to detect a change of plan.
    summary: String,
    description: DocBuf,
    has_index_filter: bool,
}

impl PlanCache {
    /// Returns the entry for the query's shape, creating it if needed.
    pub(super) fn query(&self, filter: &Filter, sort: &[(String, i32)]) -> Arc<PlanCacheEntry> {
        let hash = PlanShape::of(filter, sort).hash();
        let mut shapes = self.shapes.lock();
        let entry = match shapes.iter().position(|known| known.hash == hash) {
            Some(at) => shapes.remove(at),
            None => {
                // A large filter takes long to format, and meanwhile another query can add the same shape.
                let entry =
                    MutexGuard::unlocked(&mut shapes, || PlanCacheEntry::new(hash, filter, sort));
                shapes.retain(|known| known.hash != hash);
                Arc::new(entry)
            }
        };
        if shapes.len() >= SHAPES_MAX {
            shapes.remove(0);
        }
        shapes.push(entry.clone());
        entry
    }

    /// Removes the entry for `shape`, or all entries if it is `None`.
    pub fn clear(&self, shape: Option<&PlanShape>) {
        let hash = shape.map(PlanShape::hash);
        self.shapes.lock().retain(|known| hash.is_some_and(|hash| known.hash != hash));
    }

    pub fn list(&self) -> Vec<Arc<PlanCacheEntry>> {
        self.shapes.lock().clone()
    }
}

impl PlanCacheEntry {
    fn new(hash: PlanShapeHash, filter: &Filter, sort: &[(String, i32)]) -> PlanCacheEntry {
        let mut pattern = DocBuilder::new();
        for (path, direction) in sort {
            pattern.append_i32(path, *direction);
        }
        PlanCacheEntry {
            hash,
            created_at: DateTime::now(),
            query: size_limited(filter.to_bson()),
            sort: size_limited(pattern.finish()),
            work: Arc::default(),
            plan: Mutex::default(),
        }
    }

    /// Records the plan that a query chose.
    pub(super) fn record_plan(
        &self,
        summary: &str,
        has_index_filter: bool,
        tree: impl FnOnce() -> PlanNode,
    ) {
        let mut plan = self.plan.lock();
        if plan.summary == summary {
            plan.has_index_filter = has_index_filter;
            return;
        }

        // Building the tree can wait for a CPU.
        drop(plan);
        let description = size_limited(tree().to_bson());
        *self.plan.lock() =
            CachedPlan { summary: summary.to_owned(), description, has_index_filter };
    }

    /// Appends the `$planCacheStats` fields. `version` is the collection's catalog version.
    pub fn show(&self, description: &mut DocBuilder, version: u64) {
        let (works, plan) = (self.work.average(), self.plan.lock());
        description.append_str("version", "1");
        for name in ["queryHash", "planCacheShapeHash"] {
            description.append_str(name, &self.hash.text());
        }
        description.append_str("planCacheKey", &self.hash.with_version(version).text());
        description.append_bool("isActive", works.is_some());
        description.append_bool("indexFilterSet", plan.has_index_filter);
        description.append_i64("works", i64::try_from(works.unwrap_or(0)).unwrap_or(i64::MAX));
        description
            .append("timeOfCreation", RawValue::DateTime(self.created_at.timestamp_millis()));
        description.append_with("createdFromQuery", |query| {
            query.append_doc("query", self.query.as_raw()).append_doc("sort", self.sort.as_raw());
            query.append_doc("projection", RawDoc::EMPTY);
        });
        description.append_doc("cachedPlan", plan.description.as_raw());
        // The plan cache does not retain the results of candidate plans' trial runs, so there are
        // no statistics or scores to report.
        description.append_array("creationExecStats", |_| {});
        description.append_array("candidatePlanScores", |_| {});
        let kept = [&self.query, &self.sort, &plan.description].map(|doc| doc.as_bytes().len());
        let bytes = kept.into_iter().fold(size_of::<PlanCacheEntry>(), usize::saturating_add);
        description.append_i64("estimatedSizeBytes", i64::try_from(bytes).unwrap_or(i64::MAX));
    }
}

fn size_limited(document: DocBuf) -> DocBuf {
    if document.as_bytes().len() <= DESCRIPTION_BYTES_MAX { document } else { DocBuf::new() }
}

#[cfg(test)]
mod tests {
    use super::{PlanCache, SHAPES_MAX};
    use quire_bson::{DocBuf, doc};
    use quire_query::Constants;
    use quire_query::filter::Filter;
    use std::sync::Arc;

    fn on(field: &str) -> Filter {
        let filter = DocBuf::from(&doc! { field: 1 });
        Filter::parse(filter.as_raw(), &Arc::new(Constants::default())).unwrap()
    }

    #[test]
    fn least_recently_used_shape_is_evicted() {
        let cache = PlanCache::default();
        let first = cache.query(&on("first"), &[]);
        for n in 0..SHAPES_MAX - 1 {
            cache.query(&on(&format!("f{n}")), &[]);
        }
        assert!(Arc::ptr_eq(&first, &cache.query(&on("first"), &[])));
        cache.query(&on("another"), &[]);
        assert_eq!(cache.list().len(), SHAPES_MAX);
        assert!(
            Arc::ptr_eq(&first, &cache.query(&on("first"), &[])),
            "a recently used shape must be retained"
        );
        cache.clear(None);
        assert!(cache.list().is_empty());
    }
}
