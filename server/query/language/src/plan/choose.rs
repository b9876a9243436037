//! Enumerates the candidate plans for a query and selects one.
//!
//! Candidates are ranked by the rules in `PlanRank`. Where those rules cannot decide, the planner
//! counts the index keys that each candidate would scan.

use super::candidate_plan::{CandidatePlan, PlanRank, PlanTarget, ROWS};
use super::cost::{self, IndexStatistics};
use super::covered::{self, CoveredFields};
use super::description::IndexDescription;
use super::predicates::PlannerPredicates;
use super::scan::{self, ScanBounds, ScanOrdering};
use super::{PlanOptions, QueryPlan, geospatial, hint, text, wildcard};
use crate::filter::{Filter, FilterNode, NearCondition};
use crate::limits::interruption::checkpoint;
use crate::plan::NeededFields;
use quire_collation::ValueOrder;
use quire_errors::Result;
use quire_keys::IndexKind;
use quire_text_index::TextSearch;
use std::borrow::Cow;

/// Maximum number of scans in a sort-merge. Each needs a seek before the first result.
const SCANS_MAX: usize = 200;

/// Maximum number of `$or` branches for which the planner counts index keys to estimate cost.
/// Larger `$or`s are planned by rules alone, since a query that stops early never reaches most
/// branches.
const MEASURED_BRANCHES_MAX: usize = 32;

#[derive(Clone, Copy)]
pub(super) struct PlannerInput<'q> {
    pub(super) sort: &'q [(String, i32)],
    sort_order: &'q ValueOrder,
    pub(super) indexes: &'q [IndexDescription],
    pub(super) clustered: bool,
    id_lookups: bool,
    near_without_index: bool,
    wanted: Option<u64>,
    needed: Option<&'q NeededFields>,
    ignores_order: bool,
    numbers: Option<&'q dyn IndexStatistics>,
}

/// Chooses a plan for `filter`, preferring one that cheaply provides the sort order.
pub fn choose(
    filter: &Filter,
    sort: Option<&[(String, i32)]>,
    indexes: &[IndexDescription],
    options: &PlanOptions<'_>,
) -> Result<QueryPlan> {
    let sort = sort.unwrap_or_default();
    let input = PlannerInput::new(sort, indexes, options);
    let conditions = PlannerPredicates::of(filter.root(), filter.order());
    if filter.searches_text() {
        text::check(sort, options)?;
    }
    if conditions.near.is_some() {
        geospatial::check(sort, options)?;
    }
    if let Some(hint) = options.hint {
        return input.hinted(&conditions, hint, filter, options);
    }
    if options.min.is_some() || options.max.is_some() {
        return Err(hint::hint_required());
    }
    if let [(path, direction)] = sort
        && path == "$natural"
    {
        return Ok(QueryPlan::collection(*direction < 0, true));
    }
    Ok(input.best(&conditions)?.into_plan())
}

/// Returns the candidate plans that [`choose`] considers, best rank first, excluding the collection
/// scan. The list is empty if the query forces one plan.
pub fn candidates(
    filter: &Filter,
    sort: &[(String, i32)],
    indexes: &[IndexDescription],
    options: &PlanOptions<'_>,
) -> Result<Vec<QueryPlan>> {
    let input = PlannerInput::new(sort, indexes, options);
    let conditions = PlannerPredicates::of(filter.root(), filter.order());
    let is_free = options.hint.is_none()
        && !conditions.never
        && !filter.searches_text()
        && conditions.near.is_none()
        && !sort.iter().any(|(path, _)| path == "$natural");
    let rows = input.collection(&conditions);
    if !is_free || rows.rank == PlanRank::RowLookup {
        return Ok(Vec::new());
    }
    let mut plans = input.plans(&conditions, rows)?;
    plans.retain(|plan| {
        let is_sorted = !sort.is_empty() && plan.provides_sort;
        plan.rank.is_bounded() || is_sorted && !matches!(plan.target, PlanTarget::Rows { .. })
    });
    plans.sort_by_key(CandidatePlan::preference);
    Ok(plans.into_iter().map(CandidatePlan::into_plan).collect())
}

/// Maximum number of `$or`s in a conjunction that are considered for union plans.
const UNIONS_MAX: usize = 16;

/// Maximum memory for the index bounds of a candidate plan; larger plans are not considered. Each
/// union branch repeats the bounds of the enclosing conjunction, and each merged scan repeats the
/// bounds of the other fields.
const BOUNDS_BYTES_MAX: usize = 96 << 20;

impl<'q> PlannerInput<'q> {
    fn new(
        sort: &'q [(String, i32)],
        indexes: &'q [IndexDescription],
        options: &PlanOptions<'q>,
    ) -> PlannerInput<'q> {
        let PlanOptions {
            clustered, id_lookups, wanted, ignores_order, numbers, sort_order, ..
        } = *options;
        PlannerInput {
            sort,
            sort_order,
            indexes,
            clustered,
            id_lookups,
            near_without_index: options.near_without_index,
            wanted,
            // A query that needs no fields, such as an unfiltered count, gains nothing from a
            // covering index.
            needed: options.needed.filter(|needed| !needed.is_empty()),
            ignores_order,
            numbers,
        }
    }

    fn best(self, conditions: &PlannerPredicates<'_>) -> Result<CandidatePlan<'q>> {
        if conditions.never {
            let target = PlanTarget::Nothing;
            return Ok(CandidatePlan {
                rank: PlanRank::RowLookup,
                provides_sort: true,
                backwards: false,
                target,
            });
        }
        if let Some(search) = conditions.text {
            return self.search(conditions, search.search()?);
        }
        if let Some(near) = conditions.near {
            return self.near(conditions, near);
        }
        if let Some(branches) = conditions.unions.iter().find(|union| text::is_in(union)) {
            return self.union(conditions, branches)?.ok_or_else(text::no_index_error);
        }
        let rows = self.collection(conditions);
        if rows.rank == PlanRank::RowLookup {
            // Fast path: an `_id` lookup is optimal and the most common query.
            return Ok(rows);
        }
        let plans = self.plans(conditions, rows)?;
        cost::best(plans, !self.sort.is_empty(), self.wanted, self.numbers)
    }

    /// Enumerates all candidate plans, starting with the given collection scan.
    fn plans(
        self,
        conditions: &PlannerPredicates<'_>,
        rows: CandidatePlan<'q>,
    ) -> Result<Vec<CandidatePlan<'q>>> {
        let mut plans = vec![rows];
        for (at, index) in self.indexes.iter().enumerate() {
            match &index.spec.kind {
                IndexKind::Plain | IndexKind::Sphere | IndexKind::Plane(_)
                    if self.may_help(conditions, index) =>
                {
                    let Some(mut scan) = scan::of_index(conditions, index) else { continue };
                    if let Some(numbers) = self.numbers {
                        scan.has_range |= cost::is_selective_negation(at, index, &scan, numbers)?;
                    }
                    plans.extend(self.through_index(at, Cow::Borrowed(index), scan));
                }
                IndexKind::Wildcard(scope) => {
                    for (index, scan) in wildcard::scans(conditions, index, scope) {
                        plans.extend(self.through_index(at, Cow::Owned(index), scan));
                    }
                }
                IndexKind::Plain
                | IndexKind::Sphere
                | IndexKind::Plane(_)
                | IndexKind::Text(_)
                | IndexKind::Unknown => {}
            }
        }
        for branches in conditions.unions.iter().take(UNIONS_MAX) {
            plans.extend(self.union(conditions, branches)?);
            plans.extend(self.sorted_union(conditions, branches)?);
        }
        Ok(plans)
    }

    /// Plans a `$text` query as a scan of the text index for the search terms.
    fn search(
        self,
        conditions: &PlannerPredicates<'_>,
        search: &TextSearch,
    ) -> Result<CandidatePlan<'q>> {
        let provides_sort = self.sort.is_empty();
        let plan = |target| CandidatePlan {
            rank: PlanRank::Equality,
            provides_sort,
            backwards: false,
            target,
        };
        if search.terms().len() == 0 {
            return Ok(plan(PlanTarget::Nothing));
        }
        let mut indexes = self.indexes.iter().enumerate();
        let found = indexes.find_map(|(at, index)| {
            let scan = text::scan(conditions, index, search)?;
            let index = Cow::Borrowed(index);
            Some(plan(PlanTarget::Index {
                at,
                index,
                scan,
                exploded_fields: 0,
                covered_fields: None,
            }))
        });
        found.ok_or_else(text::no_index_error)
    }

    /// Plans a `$near` query on a geospatial index. The index scan itself does not return documents
    /// in distance order.
    fn near(
        self,
        conditions: &PlannerPredicates<'_>,
        near: &NearCondition,
    ) -> Result<CandidatePlan<'q>> {
        let indexes = self.indexes.iter().enumerate();
        let plans = indexes.filter_map(|(at, index)| {
            let scan = geospatial::near_scan(conditions, index, near)?;
            let index = Cow::Borrowed(index);
            Some(CandidatePlan {
                rank: PlanRank::Range,
                provides_sort: self.sort.is_empty(),
                backwards: false,
                target: PlanTarget::Index {
                    at,
                    index,
                    scan,
                    exploded_fields: 0,
                    covered_fields: None,
                },
            })
        });
        let plan = plans.min_by_key(CandidatePlan::preference);
        let rows = || self.near_without_index.then(|| self.collection(conditions));
        let plan = plan.or_else(rows).ok_or_else(geospatial::no_index_error)?;
        if let PlanTarget::Index { index, .. } = &plan.target {
            geospatial::check_center(near.query(), &index.spec)?;
        }
        Ok(plan)
    }

    /// Returns the scan direction that provides the sort order, if any.
    pub(super) fn direction(
        self,
        scan: &ScanBounds,
        index: &IndexDescription,
        manner: ScanOrdering,
    ) -> Option<bool> {
        if !self.sort.is_empty() && *self.sort_order != index.spec.order {
            return None;
        }
        // Primary keys are in binary order, so they cannot provide a collated sort.
        let ends_in_id = manner.ends_in_id && self.sort_order.collation().is_none();
        scan.direction(index, self.sort, ScanOrdering { ends_in_id, ..manner })
    }

    /// Finds an index scan order that satisfies the sort. Returns how many leading fields to split
    /// into one scan per value (for a merge sort), and whether to scan backwards.
    pub(super) fn order(
        self,
        scan: &ScanBounds,
        index: &IndexDescription,
        is_or_branch: bool,
    ) -> Option<(usize, bool)> {
        let ends_in_id = self.clustered;
        let manners = (0..=scan.equal_fields).map(|exploded_fields| ScanOrdering {
            ends_in_id,
            exploded_fields,
            is_or_branch,
        });
        let bytes = || scan.bounds.iter().map(|bounds| bounds.bytes()).sum::<usize>();
        let mut few = manners.take_while(|manner| {
            let scans = scan.points_of(manner.exploded_fields);
            scans <= 1 || scans <= SCANS_MAX && bytes() <= BOUNDS_BYTES_MAX / scans
        });
        few.find_map(|manner| Some((manner.exploded_fields, self.direction(scan, index, manner)?)))
    }

    /// A quick check whether the index could be useful: it might provide bounds or the sort order,
    /// might cover the query, or is sparse or partial.
    fn may_help(self, conditions: &PlannerPredicates<'_>, index: &IndexDescription) -> bool {
        let first = index.spec.fields.first().map_or("", |field| &*field.path);
        !self.sort.is_empty()
            || index.is_incomplete()
            || self.ignores_order && self.needed.is_some()
            || conditions.constrains(first)
    }

    /// Returns the fields to read from index entries, if the index covers the query. A plan that
    /// merges several index scans is never covered.
    pub(super) fn covered_fields(
        self,
        index: &IndexDescription,
        apart: usize,
    ) -> Option<CoveredFields> {
        let needed = self.needed.filter(|_| apart == 0)?;
        covered::covered_fields(index, needed, self.clustered)
    }

    /// Plans point lookups by `_id` or a scan of the collection itself. In a clustered collection,
    /// `_id` predicates bound the scan.
    fn collection(self, conditions: &PlannerPredicates<'_>) -> CandidatePlan<'q> {
        let ids = self.id_lookups.then(|| scan::of_index(conditions, &ROWS)).flatten();
        let is_points = |scan: &ScanBounds| {
            scan.equal_fields > 0 && scan.bounds.iter().all(|ids| ids.is_points())
        };
        let scan = match ids {
            Some(scan) if self.clustered || is_points(&scan) => scan,
            None if self.clustered => scan::unbounded(&ROWS),
            _ => {
                return CandidatePlan {
                    rank: PlanRank::Collection,
                    provides_sort: self.sort.is_empty(),
                    backwards: false,
                    target: PlanTarget::Rows { scan: scan::unbounded(&ROWS), by_id: false },
                };
            }
        };
        let direction = self.direction(&scan, &ROWS, ScanOrdering::default());
        let sorted = direction.is_some() && !self.sort.is_empty();
        let rank = match (scan.equal_fields, scan.has_range, sorted) {
            (1.., ..) => PlanRank::RowLookup,
            (0, true, true) => PlanRank::SortedRange,
            (0, true, false) => PlanRank::Range,
            (0, false, true) if self.wanted.is_some() => PlanRank::SortedEarly,
            (0, false, true) => PlanRank::Sorted,
            (0, false, false) => PlanRank::Collection,
        };
        CandidatePlan {
            rank,
            provides_sort: direction.is_some() || scan.is_single(&ROWS),
            backwards: direction.unwrap_or(false),
            target: PlanTarget::Rows { scan, by_id: sorted },
        }
    }

    fn through_index(
        self,
        at: usize,
        index: Cow<'q, IndexDescription>,
        scan: ScanBounds,
    ) -> Option<CandidatePlan<'q>> {
        let order = self.order(&scan, &index, false);
        let single = scan.is_single(&index);
        let sorted = order.is_some() && !self.sort.is_empty();
        let (exploded_fields, backwards) = order.unwrap_or_default();
        let covered_fields = self.covered_fields(&index, exploded_fields);
        let rank = match (scan.equal_fields, scan.has_range, sorted) {
            _ if single => PlanRank::UniqueEquality,
            (1.., ..) => PlanRank::Equality,
            (0, true, true) => PlanRank::SortedRange,
            (0, true, false) => PlanRank::Range,
            (0, false, true) if self.wanted.is_some() => PlanRank::SortedEarly,
            (0, false, true) => PlanRank::Sorted,
            (0, false, false) if index.is_incomplete() => PlanRank::FullPartialIndex,
            (0, false, false) if covered_fields.is_some() && self.ignores_order => {
                PlanRank::FullCoveringIndex
            }
            (0, false, false) => return None,
        };
        Some(CandidatePlan {
            rank,
            provides_sort: order.is_some() || single,
            backwards,
            target: PlanTarget::Index { at, index, scan, exploded_fields, covered_fields },
        })
    }

    /// Plans an `$or` as a union, if every branch has a bounded plan.
    fn union(
        self,
        conditions: &PlannerPredicates<'_>,
        branches: &[FilterNode],
    ) -> Result<Option<CandidatePlan<'q>>> {
        let numbers = self.numbers.filter(|_| branches.len() <= MEASURED_BRANCHES_MAX);
        // The branches of an `$or` union cannot be covered queries, because the union fetches
        // documents to remove duplicates.
        let unsorted = PlannerInput { sort: &[], wanted: None, needed: None, numbers, ..self };
        let (mut plans, mut bytes) = (Vec::with_capacity(branches.len()), 0);
        for branch in branches {
            checkpoint()?;
            let plan = unsorted.best(&conditions.with_branch(branch))?;
            if !plan.rank.is_bounded() {
                return Ok(None);
            }
            bytes += plan.bounds_bytes();
            if bytes > BOUNDS_BYTES_MAX {
                return Ok(None);
            }
            match plan.target {
                PlanTarget::Nothing => {}
                PlanTarget::Union(inner) => plans.extend(inner),
                _ => plans.push(plan),
            }
        }
        let worst = plans.iter().map(|plan| plan.rank).max().unwrap_or(PlanRank::RowLookup);
        Ok(Some(CandidatePlan {
            rank: if worst <= PlanRank::UnionOfEqualities {
                PlanRank::UnionOfEqualities
            } else {
                PlanRank::UnionOfRanges
            },
            provides_sort: self.sort.is_empty(),
            backwards: false,
            target: PlanTarget::Union(plans),
        }))
    }

    /// Plans an `$or` as a sort-merge, if every branch has an index with the same key suffix that
    /// provides the sort order.
    fn sorted_union(
        self,
        conditions: &PlannerPredicates<'_>,
        branches: &[FilterNode],
    ) -> Result<Option<CandidatePlan<'q>>> {
        if self.sort.is_empty() || branches.len() > SCANS_MAX {
            return Ok(None);
        }
        let mut plans: Vec<CandidatePlan<'q>> = Vec::with_capacity(branches.len());
        let (mut scans, mut bytes) = (0_usize, 0_usize);
        for branch in branches {
            checkpoint()?;
            let found = self.sorted_branch(&conditions.with_branch(branch), plans.first());
            let Some((plan, points)) = found else { return Ok(None) };
            scans = scans.saturating_add(points);
            bytes = bytes.saturating_add(plan.bounds_bytes().saturating_mul(points));
            if bytes > BOUNDS_BYTES_MAX {
                return Ok(None);
            }
            plans.push(plan);
        }
        let backwards = plans.first().is_some_and(|plan| plan.backwards);
        Ok((scans <= SCANS_MAX).then_some(CandidatePlan {
            rank: PlanRank::UnionOfEqualities,
            provides_sort: true,
            backwards,
            target: PlanTarget::SortedUnion(plans),
        }))
    }

    /// Plans an `$or` branch as index scans in the same sort order as the first branch. Also
    /// returns the number of scans.
    fn sorted_branch(
        self,
        conditions: &PlannerPredicates<'_>,
        first: Option<&CandidatePlan<'_>>,
    ) -> Option<(CandidatePlan<'q>, usize)> {
        let plain =
            self.indexes.iter().enumerate().filter(|(_, it)| it.spec.kind == IndexKind::Plain);
        let plans = plain.filter_map(|(at, index)| {
            let scan = scan::of_index(conditions, index).filter(|scan| scan.equal_fields > 0)?;
            let (exploded_fields, backwards) = self.order(&scan, index, true)?;
            let points = scan.points_of(exploded_fields);
            let index = Cow::Borrowed(index);
            let target =
                PlanTarget::Index { at, index, scan, exploded_fields, covered_fields: None };
            let plan =
                CandidatePlan { rank: PlanRank::Equality, provides_sort: true, backwards, target };
            first.is_none_or(|first| first.has_same_suffix(&plan)).then_some((plan, points))
        });
        plans.min_by_key(|(plan, _)| plan.preference())
    }
}
