//! Rejected plans for `explain`, recomputed on demand so that ordinary queries do not pay for them.

use super::explain::{explained, sorted_above};
use super::{ExplainablePlan, PlanNode, PlanShape, PlanShapeHash, access};
use crate::ScanAccess;
use quire_documents::{Collection, Layout};
use quire_query::filter::Filter;
use quire_query::plan::{PlanOptions, candidates};

/// The planner's inputs other than the filter, retained to recompute the candidate plans.
#[derive(Debug)]
pub(super) struct RetainedPlannerInput {
    pub(super) sort: Vec<(String, i32)>,
    pub(super) wanted: Option<u64>,
    pub(super) is_hinted: bool,
    pub(super) clustered: bool,
    id_lookups: bool,
    version: u64,
}

#[derive(Debug)]
pub struct RejectedPlan {
    pub tree: PlanNode,
    pub access: ScanAccess,
}

impl RetainedPlannerInput {
    pub(super) fn new(
        collection: &Collection,
        sort: &[(String, i32)],
        wanted: Option<u64>,
        is_hinted: bool,
    ) -> RetainedPlannerInput {
        RetainedPlannerInput {
            sort: sort.to_vec(),
            wanted,
            is_hinted,
            clustered: collection.layout == Layout::ById,
            id_lookups: collection.has_binary_id_keys(),
            version: collection.version,
        }
    }
}

impl ExplainablePlan {
    /// Returns the candidate plans that were not chosen, best first by the planner's rules.
    pub fn rejected(&self, filter: &Filter) -> Vec<RejectedPlan> {
        let RetainedPlannerInput { sort, wanted, is_hinted, clustered, id_lookups, .. } =
            &self.planner_input;
        if *is_hinted {
            return Vec::new();
        }
        let options = PlanOptions {
            namespace: "",
            clustered: *clustered,
            id_lookups: *id_lookups,
            near_without_index: false,
            hint: None,
            min: None,
            max: None,
            wanted: *wanted,
            // `explain` shows rejected plans as fetching documents, never as covered queries.
            needed: None,
            ignores_order: false,
            numbers: None,
            sort_order: filter.order(),
        };
        // Planning already succeeded for this filter, so an error here is an interruption, which is
        // reported elsewhere.
        let plans = candidates(filter, sort, &self.indexes.descriptions, &options);
        let mut seen = vec![explained(&self.plan.access, &self.indexes, filter)];
        let mut rejected = Vec::new();
        for plan in plans.unwrap_or_default() {
            let tree = explained(&plan.access, &self.indexes, filter);
            if seen.contains(&tree) {
                continue;
            }
            seen.push(tree.clone());
            let is_sorted = sort.is_empty() || plan.provides_sort;
            let tree = if is_sorted { tree } else { sorted_above(tree, sort) };
            rejected.push(RejectedPlan { tree, access: access(&plan.access, &self.indexes) });
        }
        rejected
    }

    /// Returns the `planCacheShapeHash` and the `planCacheKey`.
    pub fn hashes(&self, filter: &Filter) -> [PlanShapeHash; 2] {
        let hash = PlanShape::of(filter, &self.planner_input.sort).hash();
        [hash, hash.with_version(self.planner_input.version)]
    }
}
