//! Chooses between an index and the block scan of a time series collection.
//!
//! A block scan skips most blocks by their keys and summaries, whereas a fetch through an index
//! decodes a whole block. An index is therefore preferred only for a small part of the collection.

use super::{PlanRequest, Planned, UsableIndexes, direction};
use crate::scan::SeriesScan;
use quire_documents::{Collection, IndexKind};
use quire_errors::Result;
use quire_query::filter::Filter;
use quire_query::plan::{
    IndexScan, IndexStatistics, QueryPlan, SeriesFields, SeriesReduction, time_range,
};

/// An index plan with at most this many keys is always kept.
const KEYS_MIN: u64 = 64;

/// Maximum number of index keys to count. Larger numbers are estimated.
const COUNTED_MAX: u64 = 2048;

/// An index that starts with the meta field fetches neighbouring rows, and a covering index fetches
/// none. Such an index is kept if it selects at most one in this many measurements.
const CLUSTERED_RATIO: u64 = 32;
/// The same ratio for other indexes, and for queries that need few measurements of each series.
const SCATTERED_RATIO: u64 = 512;

/// Returns the field names of a time series collection, or `None` for other collections.
pub fn series_fields(collection: &Collection) -> Option<SeriesFields<'_>> {
    let series = collection.time_series()?;
    Some(SeriesFields { time: series.time_field, meta: series.meta_field })
}

/// A query on a time series collection.
pub(super) struct SeriesQuery<'a> {
    pub(super) fields: SeriesFields<'a>,
    pub(super) filter: &'a Filter,
    pub(super) sort: &'a [(String, i32)],
    pub(super) request: PlanRequest<'a>,
}

impl SeriesQuery<'_> {
    /// Returns the block scan if it is cheaper than `plan`, and otherwise `plan`.
    pub(super) fn cheaper_plan(
        &self,
        plan: QueryPlan,
        indexes: &UsableIndexes,
        statistics: &dyn IndexStatistics,
    ) -> Result<QueryPlan> {
        let is_replaced = match &plan.access {
            Planned::Rows { .. } => !plan.provides_sort || self.sort.is_empty(),
            Planned::Index(scan) => {
                !self.prefers_index(&[scan], plan.provides_sort, indexes, statistics)?
            }
            Planned::Merged(parts) | Planned::Intersection(parts) => {
                let scans: Vec<&IndexScan> = parts.iter().map(|part| &part.scan).collect();
                !self.prefers_index(&scans, plan.provides_sort, indexes, statistics)?
            }
            Planned::Union(branches) => {
                let scans = branches.iter().map(|branch| match branch {
                    Planned::Index(scan) => Some(scan),
                    _ => None,
                });
                match scans.collect::<Option<Vec<&IndexScan>>>() {
                    Some(scans) => !self.prefers_index(&scans, false, indexes, statistics)?,
                    None => false,
                }
            }
            _ => false,
        };
        if !is_replaced {
            return Ok(plan);
        }
        // Without a meta field there is one series, so the rows are sorted by time.
        let by_time = self.fields.latest_first(self.sort).filter(|_| self.fields.meta.is_none());
        let backwards = by_time.unwrap_or(matches!(
            self.request.reduction,
            Some(SeriesReduction::Ends { latest: true, .. })
        ));
        let provides_sort = self.sort.is_empty() || by_time.is_some();
        Ok(QueryPlan { access: Planned::Rows { backwards, by_id: false }, provides_sort })
    }

    fn prefers_index(
        &self,
        scans: &[&IndexScan],
        provides_sort: bool,
        indexes: &UsableIndexes,
        statistics: &dyn IndexStatistics,
    ) -> Result<bool> {
        let specs = || scans.iter().filter_map(|scan| Some(&indexes.get(scan.index)?.spec));
        let is_clustered = specs()
            .all(|spec| spec.fields.first().is_some_and(|first| self.fields.is_meta(&first.path)));
        let is_sorted = provides_sort && !self.sort.is_empty();
        let is_covered = scans.iter().all(|scan| scan.covered_fields.is_some());
        let reads_all = self.request.reduction.is_none();
        if specs().any(|spec| matches!(spec.kind, IndexKind::Sphere | IndexKind::Plane(_)))
            || self.request.wanted.is_some() && (is_sorted || self.sort.is_empty())
            || reads_all && is_sorted && (is_covered || is_clustered)
        {
            return Ok(true);
        }
        let is_cheap = reads_all && (is_covered || is_clustered);
        let ratio = if is_cheap { CLUSTERED_RATIO } else { SCATTERED_RATIO };
        let mut left = (statistics.documents()? / ratio).max(KEYS_MIN);
        let mut uncounted = COUNTED_MAX;
        for IndexScan { index, ranges, .. } in scans {
            let limit = uncounted.min(left + 1);
            let mut keys = statistics.count(Some(*index), ranges, limit)?;
            uncounted -= keys;
            if uncounted == 0 {
                keys = keys.max(statistics.estimate(Some(*index), ranges)?);
            }
            let Some(rest) = left.checked_sub(keys) else { return Ok(false) };
            left = rest;
        }
        Ok(true)
    }

    /// Returns the scan that executes a collection scan plan.
    pub(super) fn scan(&self, collection: &Collection, backwards: bool) -> SeriesScan {
        let time_index = collection.indexes.first();
        let needed = self.request.needed;
        let reads_meta = |meta: &str| needed.is_none_or(|it| it.has_field(meta.as_bytes()));
        let reduction = match self.request.reduction {
            // The reduction keeps the first measurements in scan order, so it applies only if the
            // scan starts at the needed end. A hint or a sort can force the opposite direction.
            Some(&SeriesReduction::Ends { count, latest, per_meta }) => {
                let per_meta = per_meta && self.fields.meta.is_some_and(reads_meta);
                (latest == backwards).then_some(SeriesReduction::Ends { count, latest, per_meta })
            }
            other => other.cloned(),
        };
        SeriesScan {
            time_field: self.fields.time.to_owned(),
            meta_field: self.fields.meta.map(str::to_owned),
            times: time_index.map_or(i64::MIN..=i64::MAX, |it| time_range(self.filter, &it.spec)),
            direction: direction(backwards),
            needed: needed.cloned(),
            reduction,
        }
    }
}
