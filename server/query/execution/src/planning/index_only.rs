//! Adaptations of a plan that avoid fetching documents: for counts, distinct scans, skips, top-k
//! sorts and samples.

use super::{ChosenPlan, ExplainablePlan, Planned, access, summary};
use crate::{EntryUse, ScanAccess, SkippedPrefix};
use quire_query::RandomStream;
use quire_query::filter::Filter;
use quire_query::plan::{DistinctScanRequest, KeyCutoff, NeededFields};
use quire_query::sort::SortPattern;

/// Stage name for a count answered from the collection's stored document count.
const FAST_COUNT: &str = "RECORD_STORE_FAST_COUNT";

/// Stage name for a sample that is found by random seeks.
const RANDOM_SEEKS: &str = "MULTI_ITERATOR";

/// As in MongoDB, random seeks need more documents than this, and a sample of less than 5 %.
const SAMPLED_DOCUMENTS_MIN: u64 = 100;
const DOCUMENTS_PER_SAMPLE: u64 = 20;

/// The largest sample for random seeks, which retain the keys that they have returned.
const SAMPLE_SIZE_MAX: u64 = 1_000_000;

impl ChosenPlan {
    /// Replaces an unfiltered collection scan with random seeks if the sample is a small part of
    /// the `documents`, and returns whether it did.
    pub fn use_random_seeks(&mut self, size: u64, random: RandomStream, documents: u64) -> bool {
        let applies = self.is_collection_scan()
            && documents > SAMPLED_DOCUMENTS_MIN
            && size <= SAMPLE_SIZE_MAX
            && size * DOCUMENTS_PER_SAMPLE < documents;
        if applies {
            self.replace_scan(ScanAccess::Sample { size, random }, RANDOM_SEEKS);
        }
        applies
    }

    /// Returns how the scan can apply a top-k sort to index keys, if it has to fetch documents.
    pub fn key_cutoff(&self, filter: &Filter, top_k: (&SortPattern, u64)) -> Option<KeyCutoff> {
        let ExplainablePlan { plan, indexes, entry_use, .. } = &self.explainable;
        let cutoff = plan.key_cutoff(filter, top_k, &indexes.descriptions);
        cutoff.filter(|_| *entry_use == EntryUse::Documents)
    }

    fn replace_scan(&mut self, access: ScanAccess, stage: &'static str) {
        self.access = access;
        self.explainable.replacement = Some(stage);
        stage.clone_into(&mut self.summary);
    }

    /// Adapts the plan for a query that only counts matching documents.
    #[must_use]
    pub fn for_count(mut self, filter: &Filter) -> ChosenPlan {
        if filter.is_everything() && matches!(self.explainable.plan.access, Planned::Rows { .. }) {
            self.replace_scan(ScanAccess::FastCount, FAST_COUNT);
            return self;
        }
        if self.is_exact_index_scan(filter) {
            self.set_entry_use(EntryUse::Count);
        }
        self
    }

    /// Returns true if every document that the plan scans matches the filter, so the filter need
    /// not be evaluated.
    pub fn finds_only_matches(&self, filter: &Filter) -> bool {
        self.explainable.plan.has_only_matching_rows(filter)
    }

    /// Replaces the plan with a distinct scan if an index allows one, and returns whether it did.
    /// `needed` lists the fields that the query reads.
    pub fn use_distinct_scan(
        &mut self,
        filter: &Filter,
        request: &DistinctScanRequest,
        needed: Option<&NeededFields>,
    ) -> bool {
        let ExplainablePlan { plan, indexes, planner_input: input, .. } = &self.explainable;
        let descriptions = &indexes.descriptions;
        let found =
            plan.distinct(filter, request, descriptions, input.is_hinted, needed, input.clustered);
        let Some((plan, keys)) = found else { return false };
        let Planned::Index(scan) = &plan.access else { return false };
        let distinct = EntryUse::Distinct { keys, covered: scan.covered_fields };
        self.access = access(&plan.access, indexes);
        if let ScanAccess::Index { pins_snapshot, .. } = &mut self.access {
            // The consumer reads all input before it replies, so no idle cursor holds the snapshot.
            *pins_snapshot = true;
        }
        self.summary = summary(&plan.access, indexes);
        self.sorted = true;
        // The work of a distinct scan says nothing about other queries of the same shape.
        self.account = None;
        (self.explainable.plan, self.explainable.key_filter) = (plan, None);
        self.set_entry_use(distinct);
        true
    }

    /// Returns how the scan can pass over its first `results` without fetching them, if index
    /// entries alone decide the filter.
    pub fn skipped_prefix(&self, filter: &Filter, results: u64) -> Option<SkippedPrefix> {
        let ExplainablePlan { plan, indexes, planner_input, .. } = &self.explainable;
        let entry_use = match results {
            0 => return None,
            _ if self.is_exact_index_scan(filter) => EntryUse::Count,
            _ => {
                let is_by_id = planner_input.clustered;
                EntryUse::Fields(plan.covered_filter(filter, &indexes.descriptions, is_by_id)?)
            }
        };
        Some(SkippedPrefix { results, entry_use })
    }

    fn is_exact_index_scan(&self, filter: &Filter) -> bool {
        let ExplainablePlan { plan, indexes, .. } = &self.explainable;
        plan.is_exact_index_scan(filter, &indexes.descriptions)
    }

    fn set_entry_use(&mut self, wanted: EntryUse) {
        if let ScanAccess::Index { entry_use, .. } = &mut self.access {
            *entry_use = wanted;
            self.explainable.entry_use = wanted;
            self.summary = self.summary.replacen("IXSCAN", wanted.stage(), 1);
        }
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
