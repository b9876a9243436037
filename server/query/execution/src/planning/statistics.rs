//! Cardinality estimates and trial runs for the query planner.
//!
//! Estimates always use the current data, even if the query reads an older snapshot; the chosen
//! plan is valid for both. An index that has since been dropped is not read, because the storage engine would skip
//! all of its keys. It counts as expensive, so that an index with a known cost is preferred.

use super::{PlanCacheEntry, UsableIndexes, access};
use crate::collection_cache::plans_of;
use crate::scan::scan_index_ranges;
use crate::{EntryUse, Hit, Scan, ScanAccess, TimeSlice, Watch, local_failure};
use quire_bson::RawDoc;
use quire_documents::{Collection, Direction, Documents, Index, Range, ReadView};
use quire_errors::Result;
use quire_query::filter::Filter;
use quire_query::interruption::checkpoint;
use quire_query::pipeline::{Flow, Stopped};
use quire_query::plan::{IndexStatistics, KeyChecks, PlanTrial, QueryPlan};
use std::cell::OnceCell;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Maximum number of time slices for a plan's trial run.
const TRIAL_SLICES_MAX: usize = 8;

/// Provides the planner with key counts from a collection's indexes and rows.
#[derive(Debug)]
pub(super) struct StoredStatistics<'a> {
    pub(super) documents: &'a Documents,
    pub(super) collection: &'a Collection,
    pub(super) indexes: &'a UsableIndexes,
    pub(super) filter: &'a Filter,
    pub(super) sort: &'a [(String, i32)],
    /// The plan cache entry for this query shape, and its typical number of keys and documents
    /// examined. Set only if there are several candidate plans.
    pub(super) cache_entry: OnceCell<(Arc<PlanCacheEntry>, Option<u64>)>,
}

impl StoredStatistics<'_> {
    /// Returns the index at the given position in the planner's list, or the `_id` index for
    /// `None`.
    fn index(&self, index: Option<usize>) -> Option<&Index> {
        match index {
            Some(position) => self.indexes.get(position).map(|index| &**index),
            None => self.collection.indexes.iter().find(|it| it.is_on_id()).map(|index| &**index),
        }
    }

    /// Evaluates the filter, treating an evaluation error as no match, since the real query may
    /// never reach that document.
    fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        match self.filter.matches(doc) {
            // Propagate the error only if the operation was interrupted.
            Err(_) => checkpoint().map(|()| false),
            matches => matches,
        }
    }
}

fn exists_in(view: &ReadView, index: &Index) -> bool {
    let collection = view.catalog().collection(index.collection);
    collection.is_some_and(|collection| collection.index(index.id).is_some())
}

/// Lets a candidate plan's trial run be interrupted, but does not add the run's work to the query's
/// execution statistics.
struct TrialWatch;

impl Watch for TrialWatch {
    fn check(&self) -> Result<()> {
        checkpoint()
    }

    fn examined(&self, _: u64, _: u64) {}
}

impl IndexStatistics for StoredStatistics<'_> {
    fn count(&self, index: Option<usize>, ranges: &[Range], limit: u64) -> Result<u64> {
        let Some(index) = self.index(index) else { return self.documents() };
        let view = self.documents.live();
        if !exists_in(&view, index) {
            return Ok(limit);
        }

        // Seeking to a range costs as much as reading a key, even if the range is empty.
        let mut count = ranges.len() as u64;
        if count < limit {
            scan_index_ranges(&view, (index, ranges, Direction::Forward), &mut |_| {
                count += 1;
                if count < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        Ok(count.min(limit))
    }

    fn estimate(&self, index: Option<usize>, ranges: &[Range]) -> Result<u64> {
        let documents = self.documents()?;
        let part = self.index(index).map_or(1.0, |index| self.documents.fraction_in(index, ranges));
        Ok((documents as f64 * part) as u64)
    }

    fn documents(&self) -> Result<u64> {
        let counts = self.documents.live().counts(self.collection.id);
        Ok(counts.map_err(local_failure)?.documents)
    }

    fn usual_work(&self) -> Option<u64> {
        let cache_entry = self.cache_entry.get_or_init(|| {
            let entry = plans_of(self.collection).query(self.filter, self.sort);
            let usual = entry.work.begin();
            (entry, usual)
        });
        cache_entry.1
    }

    fn try_plan(&self, plan: &QueryPlan, wanted: u64, limit: u64) -> Result<PlanTrial> {
        let view = self.documents.live();
        if !self.collection.indexes.iter().all(|index| exists_in(&view, index)) {
            return Ok(PlanTrial { examined: limit, matching: 0 });
        }

        let mut access = access(&plan.access, self.indexes);
        if let ScanAccess::Index { checks, key_filter, entry_use, .. } = &mut access {
            // In a plan's trial run, fetch a document for every index key, so that counting the
            // documents also counts the keys examined.
            (*checks, *key_filter, *entry_use) = (KeyChecks::default(), None, EntryUse::Documents);
        }
        let everything = Arc::new(Filter::everything());
        let mut scan = Scan::new(self.collection, access, everything, &Arc::default());
        let mut trial = PlanTrial::default();
        let mut visit = |hit: Hit<'_>| {
            trial.examined += 1;
            trial.matching += u64::from(self.matches(hit.row.doc)?);
            let continues = trial.examined < limit && trial.matching < wanted;
            Ok(if continues { Flow::More } else { Flow::Full })
        };
        for _ in 0..TRIAL_SLICES_MAX {
            let slice = &mut TimeSlice::begin();
            if scan.run(&view, &TrialWatch, slice, wanted, &mut visit)? != Stopped::Yield {
                break;
            }
        }
        Ok(trial)
    }
}
