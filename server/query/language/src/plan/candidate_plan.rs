//! Candidate plans: their ranking rules and their conversion into a `QueryPlan`.
//!
//! Candidates are compared by their bounds. Encoded key ranges are built only when they are scanned
//! or counted.

use super::covered::CoveredFields;
use super::description::IndexDescription;
use super::interval::Intervals;
use super::scan::{self, ScanBounds};
use super::{AccessPath, IndexScan, KeyChecks, MergedScan, QueryPlan, VisitedBounds, ranges};
use quire_keys::{FieldOrder, IndexKind, IndexSpec, Range};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::{Arc, LazyLock};

/// The rule-based rank of a candidate plan, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PlanRank {
    /// Point lookups by `_id`.
    RowLookup,
    UniqueEquality,
    Equality,
    UnionOfEqualities,
    /// A range scan that provides the sort order.
    SortedRange,
    /// A full index scan that provides the sort order, and can stop early because the query has a
    /// limit.
    SortedEarly,
    Range,
    UnionOfRanges,
    /// A full index scan that provides the sort order, for a query without a limit.
    Sorted,
    /// A full scan of a sparse or partial index, which is smaller than the collection.
    FullPartialIndex,
    /// A full scan of an index that covers the query.
    FullCoveringIndex,
    Collection,
}

impl PlanRank {
    /// Returns whether the plan restricts the range that it scans. Every branch of a union must do
    /// so.
    pub(super) fn is_bounded(self) -> bool {
        matches!(
            self,
            PlanRank::RowLookup
                | PlanRank::UniqueEquality
                | PlanRank::Equality
                | PlanRank::UnionOfEqualities
                | PlanRank::SortedRange
                | PlanRank::Range
                | PlanRank::UnionOfRanges
        )
    }
}

#[derive(Clone)]
pub(super) struct CandidatePlan<'i> {
    pub(super) rank: PlanRank,
    pub(super) provides_sort: bool,
    pub(super) backwards: bool,
    pub(super) target: PlanTarget<'i>,
}

#[derive(Clone)]
pub(super) enum PlanTarget<'i> {
    Nothing,
    Rows {
        scan: ScanBounds,
        by_id: bool,
    },
    Index {
        at: usize,
        index: Cow<'i, IndexDescription>,
        scan: ScanBounds,
        /// Number of leading index fields expanded into one scan per value, for a merge sort on the
        /// remaining fields.
        exploded_fields: usize,
        covered_fields: Option<CoveredFields>,
    },
    Union(Vec<CandidatePlan<'i>>),
    /// A sort-merge of index scans that share a key suffix.
    SortedUnion(Vec<CandidatePlan<'i>>),
    /// The intersection of two index scans.
    Intersection(Vec<CandidatePlan<'i>>),
}

/// The `_id` key of point lookups and of a clustered collection, described as an index.
pub(super) static ROWS: LazyLock<IndexDescription> = LazyLock::new(|| IndexDescription {
    spec: Arc::new(quire_allocator::infallible(IndexSpec::on_id)),
    multikey: 0,
    partial: None,
});

impl<'i> CandidatePlan<'i> {
    /// Returns the approximate memory size of the bounds of all scans.
    pub(super) fn bounds_bytes(&self) -> usize {
        match &self.target {
            PlanTarget::Nothing => 0,
            PlanTarget::Rows { scan, .. } | PlanTarget::Index { scan, .. } => {
                scan.bounds.iter().map(|bounds| bounds.bytes()).sum()
            }
            PlanTarget::Union(plans)
            | PlanTarget::SortedUnion(plans)
            | PlanTarget::Intersection(plans) => {
                plans.iter().map(CandidatePlan::bounds_bytes).sum()
            }
        }
    }

    /// Returns the key by which candidates are ranked; smaller is better.
    pub(super) fn preference(&self) -> impl Ord + use<> {
        let (equal, ranges, range, fields) = match &self.target {
            PlanTarget::Nothing
            | PlanTarget::Union(_)
            | PlanTarget::SortedUnion(_)
            | PlanTarget::Intersection(_) => (0, 0, false, 0),
            PlanTarget::Rows { scan, .. } => (scan.equal_fields, scan.points(), scan.has_range, 1),
            PlanTarget::Index { index, scan, .. } => {
                (scan.equal_fields, scan.points(), scan.has_range, index.spec.fields.len())
            }
        };
        let reads = !self.is_covered();
        (self.rank, Reverse(equal), !self.provides_sort, reads, ranges, !range, fields)
    }

    pub(super) fn is_covered(&self) -> bool {
        matches!(self.target, PlanTarget::Index { covered_fields: Some(_), .. })
    }

    pub(super) fn into_plan(self) -> QueryPlan {
        let provides_sort = self.provides_sort;
        QueryPlan { access: self.into_access(), provides_sort }
    }

    /// Returns the key ranges that the plan scans, each with its index. The index is `None` for a
    /// scan of the collection itself.
    pub(super) fn visited(&self) -> Vec<(Option<usize>, Vec<Range>)> {
        match &self.target {
            PlanTarget::Nothing => Vec::new(),
            PlanTarget::Rows { scan, .. } => {
                let ids = scan.bounds.first().map(|ids| (FieldOrder::Ascending, ids));
                vec![(None, ranges::of_fields(ids))]
            }
            PlanTarget::Index { at, index, scan, .. } => vec![(Some(*at), ranges_in(index, scan))],
            PlanTarget::Union(plans)
            | PlanTarget::SortedUnion(plans)
            | PlanTarget::Intersection(plans) => {
                plans.iter().flat_map(CandidatePlan::visited).collect()
            }
        }
    }

    /// Returns whether this plan is at least as good as `other` in index bounds, sort order and
    /// covering.
    pub(super) fn dominates(&self, other: &CandidatePlan<'_>) -> bool {
        let (Some(own), Some(others)) = (self.bounds(), other.bounds()) else { return false };
        (self.provides_sort || !other.provides_sort)
            && (self.is_covered() || !other.is_covered())
            && others.iter().all(|bound| own.contains(bound))
    }

    /// Returns the paths and bounds of the equality prefix and of the field after it. Returns
    /// `None` unless the plan is a single scan.
    fn bounds(&self) -> Option<Vec<(&str, &Intervals)>> {
        let (index, scan) = match &self.target {
            PlanTarget::Rows { scan, .. } => (&*ROWS, scan),
            PlanTarget::Index { index, scan, .. } => (&**index, scan),
            PlanTarget::Nothing
            | PlanTarget::Union(_)
            | PlanTarget::SortedUnion(_)
            | PlanTarget::Intersection(_) => return None,
        };
        let fields = index.spec.fields.iter().map(|field| &*field.path).zip(&scan.bounds);
        let leading = fields.take(scan.equal_fields.saturating_add(1));
        Some(leading.filter(|(_, bounds)| !bounds.is_all()).collect())
    }

    /// Returns whether two index scans can be merge-sorted: they have the same direction, and the
    /// same fields after their leading equality fields.
    pub(super) fn has_same_suffix(&self, other: &CandidatePlan<'_>) -> bool {
        let suffix = |plan: &CandidatePlan<'_>| match &plan.target {
            PlanTarget::Index { index, exploded_fields, .. } => {
                Some((plan.backwards, index.spec.fields.get(*exploded_fields..)?.to_vec()))
            }
            _ => None,
        };
        suffix(self).is_some_and(|own| suffix(other) == Some(own))
    }

    /// Returns whether the scan yields one key per row in primary key order, as intersection
    /// requires.
    pub(super) fn is_in_row_order(&self) -> bool {
        match &self.target {
            PlanTarget::Index { index: Cow::Borrowed(index), scan, exploded_fields: 0, .. } => {
                let is_plain = index.spec.kind == IndexKind::Plain && !self.backwards;
                is_plain && scan.fixed_fields == index.spec.fields.len()
            }
            _ => false,
        }
    }

    /// Builds the intersection of two plans that are both in primary key order.
    pub(super) fn intersect(self, other: CandidatePlan<'i>) -> CandidatePlan<'i> {
        CandidatePlan {
            rank: PlanRank::Equality,
            provides_sort: self.provides_sort && other.provides_sort,
            backwards: false,
            target: PlanTarget::Intersection(vec![self, other]),
        }
    }

    fn into_access(self) -> AccessPath {
        let backwards = self.backwards;
        match self.target {
            PlanTarget::Nothing => AccessPath::Nothing,
            PlanTarget::Union(plans) if plans.is_empty() => AccessPath::Nothing,
            PlanTarget::Union(plans) => {
                AccessPath::Union(plans.into_iter().map(CandidatePlan::into_access).collect())
            }
            PlanTarget::Rows { scan, by_id } => rows(scan, by_id, backwards),
            PlanTarget::Index { at, index, scan, exploded_fields: 0, covered_fields } => {
                let repeats = repeats(&index, &scan);
                let scan = index_scan(at, &index, scan, backwards, repeats);
                AccessPath::Index(IndexScan { covered_fields, ..scan })
            }
            PlanTarget::Index { at, index, scan, exploded_fields, .. } => {
                let repeats = repeats(&index, &scan);
                AccessPath::Merged(merged(at, &index, &scan, exploded_fields, backwards, repeats))
            }
            PlanTarget::Intersection(plans) => {
                let scans = plans.into_iter().flat_map(|plan| match plan.target {
                    PlanTarget::Index { at, index, scan, .. } => {
                        merged(at, &index, &scan, scan.fixed_fields, false, false)
                    }
                    _ => Vec::new(),
                });
                AccessPath::Intersection(scans.collect())
            }
            PlanTarget::SortedUnion(plans) => {
                let scans = plans.into_iter().flat_map(|plan| match plan.target {
                    PlanTarget::Index { at, index, scan, exploded_fields, .. } => {
                        merged(at, &index, &scan, exploded_fields, backwards, true)
                    }
                    _ => Vec::new(),
                });
                AccessPath::Merged(scans.collect())
            }
        }
    }
}

/// Returns whether an index scan may find a document more than once. It cannot if every index field
/// is fixed to one value.
fn repeats(index: &IndexDescription, scan: &ScanBounds) -> bool {
    scan.has_several_keys || index.multikey != 0 && scan.fixed_fields < index.spec.fields.len()
}

pub(super) fn index_scan(
    at: usize,
    index: &IndexDescription,
    scan: ScanBounds,
    backwards: bool,
    repeats: bool,
) -> IndexScan {
    let ranges = ranges_in(index, &scan);
    let checks =
        KeyChecks::for_residual_bounds(&index.spec.fields, &scan.bounds).and_cells(&scan.cells);
    let bounds = explain_bounds(index, scan, backwards);
    IndexScan { index: at, ranges, checks, backwards, repeats, covered_fields: None, bounds }
}

/// Builds the inputs of a merge sort: one index scan per combination of values of the leading
/// equality fields.
fn merged(
    at: usize,
    index: &IndexDescription,
    scan: &ScanBounds,
    exploded_fields: usize,
    backwards: bool,
    repeats: bool,
) -> Vec<MergedScan> {
    let (first, suffix) = scan.bounds.split_at_checked(exploded_fields).unwrap_or_default();
    let mut combined: Vec<Vec<Intervals>> = vec![Vec::new()];
    for values in first {
        let with_each = |before: Vec<Intervals>| {
            values.singletons().map(move |value| before.iter().cloned().chain([value]).collect())
        };
        combined = combined.into_iter().flat_map(with_each).collect();
    }
    let orders = || index.spec.fields.iter().map(|field| field.order);
    let scans = combined.into_iter().map(|values| {
        let prefix = ranges::prefix(orders().zip(values.iter().flat_map(Intervals::iter)));
        let bounds = values.into_iter().chain(suffix.iter().cloned()).collect();
        let scan = ScanBounds { bounds, cells: scan.cells.clone(), ..*scan };
        MergedScan { scan: index_scan(at, index, scan, backwards, repeats), prefix }
    });
    scans.collect()
}

pub(super) fn ranges_in(index: &IndexDescription, scan: &ScanBounds) -> Vec<Range> {
    ranges::of_fields(index.spec.fields.iter().map(|field| field.order).zip(&scan.bounds))
}

fn rows(scan: ScanBounds, by_id: bool, backwards: bool) -> AccessPath {
    let Some(ids) = scan.bounds.first().filter(|ids| !ids.is_all()) else {
        return AccessPath::Rows { backwards, by_id };
    };
    if ids.is_points() {
        let keys = ranges::points(ids);
        return AccessPath::RowLookups {
            keys,
            backwards,
            bounds: explain_bounds(&ROWS, scan, backwards),
        };
    }
    let ranges = ranges::of_fields([(FieldOrder::Ascending, ids)]);
    AccessPath::RowRanges { ranges, backwards, bounds: explain_bounds(&ROWS, scan, backwards) }
}

fn explain_bounds(index: &IndexDescription, scan: ScanBounds, backwards: bool) -> VisitedBounds {
    VisitedBounds { spec: index.spec.clone(), intervals: scan.bounds, backwards }
}

impl QueryPlan {
    /// Replaces the scan's bounds with the `min`/`max` range.
    pub(super) fn restrict(&mut self, range: Range) {
        match &mut self.access {
            AccessPath::Index(scan) => {
                scan.ranges = vec![range];
                scan.checks = KeyChecks::default();
            }
            AccessPath::Rows { backwards, .. } => {
                let backwards = *backwards;
                let bounds = explain_bounds(&ROWS, scan::unbounded(&ROWS), backwards);
                self.access = AccessPath::RowRanges { ranges: vec![range], backwards, bounds };
            }
            _ => {}
        }
    }
}
