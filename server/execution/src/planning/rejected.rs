//! The plans that were not taken, for whoever wants to see them. They are found again when he asks: most queries run
//! unasked.

use super::explain::{shown, sorted_above};
use super::{ExplainablePlan, PlanNode, PlanShape, PlanShapeHash, access};
use crate::ScanAccess;
use quire_documents::{Collection, Layout};
use quire_query::filter::Filter;
use quire_query::plan::{PlanOptions, candidates};

/// What the planner was asked besides the filter.
#[derive(Debug)]
pub(super) struct PlannedQuestion {
    pub(super) sort: Vec<(String, i32)>,
    pub(super) wanted: Option<u64>,
    /// The client named the plan.
    pub(super) is_hinted: bool,
    clustered: bool,
    natural_by_id: bool,
    version: u64,
}

/// A plan that would have found the same documents.
#[derive(Debug)]
pub struct RejectedPlan {
    pub tree: PlanNode,
    pub access: ScanAccess,
}

impl PlannedQuestion {
    pub(super) fn new(
        collection: &Collection,
        sort: &[(String, i32)],
        wanted: Option<u64>,
        is_hinted: bool,
    ) -> PlannedQuestion {
        PlannedQuestion {
            sort: sort.to_vec(),
            wanted,
            is_hinted,
            clustered: collection.layout == Layout::ById,
            natural_by_id: collection.arrivals.is_none(),
            version: collection.version,
        }
    }
}

impl ExplainablePlan {
    /// Those between which and the chosen one there was a choice, the best by the rules first.
    pub fn rejected(&self, filter: &Filter) -> Vec<RejectedPlan> {
        let PlannedQuestion { sort, wanted, is_hinted, clustered, natural_by_id, .. } = &self.asked;
        if *is_hinted {
            return Vec::new();
        }
        let options = PlanOptions {
            namespace: "",
            clustered: *clustered,
            natural_by_id: *natural_by_id,
            near_without_index: false,
            hint: None,
            min: None,
            max: None,
            wanted: *wanted,
            // They are shown as ones that read documents.
            needed: None,
            any_order: false,
            numbers: None,
            sort_order: filter.order(),
        };
        // The query ran by the same filter, so a failure here is one of time, which others tell of.
        let plans = candidates(filter, sort, &self.indexes.descriptions, &options);
        let mut told = vec![shown(&self.plan.access, &self.indexes, filter)];
        let mut rejected = Vec::new();
        for plan in plans.unwrap_or_default() {
            let tree = shown(&plan.access, &self.indexes, filter);
            if told.contains(&tree) {
                continue;
            }
            told.push(tree.clone());
            let is_sorted = sort.is_empty() || plan.provides_sort;
            let tree = if is_sorted { tree } else { sorted_above(tree, sort) };
            rejected.push(RejectedPlan { tree, access: access(&plan.access, &self.indexes) });
        }
        rejected
    }

    /// The number of the query's shape, and that of the shape with the indexes that there are.
    pub fn hashes(&self, filter: &Filter) -> [PlanShapeHash; 2] {
        let hash = PlanShape::of(filter, &self.asked.sort).hash();
        [hash, hash.with_version(self.asked.version)]
    }
}
