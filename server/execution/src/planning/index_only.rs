//! Index-only plans for `count` and `distinct`, which avoid fetching documents.

use super::{ChosenPlan, ExplainablePlan, Planned};
use crate::{EntryUse, ScanAccess};
use quire_query::filter::Filter;

/// Stage name for a count answered from the collection's stored document count.
pub(super) const FAST_COUNT: &str = "RECORD_STORE_FAST_COUNT";

impl ChosenPlan {
    /// Adapts the plan for a query that only counts matching documents.
    #[must_use]
    pub fn for_count(mut self, filter: &Filter) -> ChosenPlan {
        if filter.is_everything() && matches!(self.explainable.plan.access, Planned::Rows { .. }) {
            self.access = ScanAccess::FastCount;
            self.explainable.is_fast_count = true;
            FAST_COUNT.clone_into(&mut self.summary);
            return self;
        }
        self.with_entry_use(filter, EntryUse::Count)
    }

    /// Returns true if every document that the plan scans matches the filter, so the filter need
    /// not be evaluated.
    pub fn finds_only_matches(&self, filter: &Filter) -> bool {
        self.explainable.plan.has_only_matching_rows(filter)
    }

    /// Converts the plan into a distinct scan on `path`, if the index allows skipping to the next
    /// value.
    pub fn distinct(self, filter: &Filter, path: &str) -> Option<ChosenPlan> {
        let fields = &self.only_index().filter(|_| self.sorted)?.spec.fields;
        let position = fields.iter().position(|field| *field.path == *path)?;
        // A distinct scan may skip index keys only if the index bounds alone decide whether a key
        // matches.
        let is_in_ranges = |access: &ScanAccess| match access {
            ScanAccess::Index { checks, .. } => checks.is_empty(),
            _ => false,
        };
        if !is_in_ranges(&self.access) {
            return None;
        }
        let covered = match self.explainable.entry_use {
            EntryUse::Fields(covered) => Some(covered),
            _ => None,
        };
        let wanted = EntryUse::Distinct { fields: position + 1, covered };
        let plan = self.with_entry_use(filter, wanted);
        (plan.explainable.entry_use == wanted).then_some(plan)
    }

    /// Switches an index scan to counting or to a distinct scan, provided that each index entry
    /// corresponds to exactly one matching document.
    fn with_entry_use(mut self, filter: &Filter, wanted: EntryUse) -> ChosenPlan {
        let ExplainablePlan { plan, indexes, .. } = &self.explainable;
        let is_proven = plan.is_exact_index_scan(filter, &indexes.descriptions);
        if let ScanAccess::Index { entry_use, .. } = &mut self.access
            && is_proven
        {
            *entry_use = wanted;
            self.explainable.entry_use = wanted;
            self.summary = self.summary.replacen("IXSCAN", wanted.stage(), 1);
        }
        self
    }
}

impl EntryUse {
    /// Returns the `explain` stage name of an index scan: `IXSCAN`, `COUNT_SCAN` or
    /// `DISTINCT_SCAN`.
    pub(super) fn stage(self) -> &'static str {
        match self {
            EntryUse::Documents | EntryUse::Fields(_) => "IXSCAN",
            EntryUse::Count => "COUNT_SCAN",
            EntryUse::Distinct { .. } => "DISTINCT_SCAN",
        }
    }
}
