//! Enumerates the candidate plans for a query and selects one.
//!
//! Candidates are ordered by the rules in [`Rank`], and by counting keys where the rules cannot
//! decide.

use super::candidate::Conditions;
use super::covered::{self, ToldFields};
use super::description::IndexDescription;
use super::measure::{self, IndexNumbers};
use super::scan::{self, Manner, ScanBounds};
use super::way::{QueryWay, ROWS, Rank, Target};
use super::{PlanOptions, QueryPlan, hint, place, text, wildcard};
use crate::filter::{Filter, FilterNode, NearCondition};
use crate::limits::interruption::checkpoint;
use crate::plan::NeededFields;
use quire_collation::ValueOrder;
use quire_errors::Result;
use quire_keys::IndexKind;
use quire_text::TextSearch;
use std::borrow::Cow;

/// Maximum number of scans in a sort-merge. Each needs a seek before the first result.
const SCANS_MAX: usize = 200;

/// Maximum number of `$or` branches for which keys are counted. Larger unions are planned by rules
/// alone, since a query that stops early never reaches most branches.
const MEASURED_BRANCHES_MAX: usize = 32;

/// The inputs for choosing a plan.
#[derive(Clone, Copy)]
pub(super) struct Question<'q> {
    pub(super) sort: &'q [(String, i32)],
    sort_order: &'q ValueOrder,
    pub(super) indexes: &'q [IndexDescription],
    pub(super) clustered: bool,
    pub(super) natural_by_id: bool,
    near_without_index: bool,
    wanted: Option<u64>,
    needed: Option<&'q NeededFields>,
    any_order: bool,
    numbers: Option<&'q dyn IndexNumbers>,
}

/// Chooses a plan for `filter`, providing the order of `sort` where that is cheap.
pub fn choose(
    filter: &Filter,
    sort: Option<&[(String, i32)]>,
    indexes: &[IndexDescription],
    options: &PlanOptions<'_>,
) -> Result<QueryPlan> {
    let sort = sort.unwrap_or_default();
    let question = Question::new(sort, indexes, options);
    let conditions = Conditions::of(filter.root(), filter.order());
    if filter.searches_text() {
        text::check(sort, options)?;
    }
    if conditions.near.is_some() {
        place::check(sort, options)?;
    }
    if let Some(hint) = options.hint {
        return question.hinted(&conditions, hint, filter, options);
    }
    if options.min.is_some() || options.max.is_some() {
        return Err(hint::hint_required());
    }
    if let [(path, direction)] = sort
        && path == "$natural"
    {
        return Ok(QueryPlan::collection(*direction < 0, true));
    }
    Ok(question.best(&conditions)?.into_plan())
}

/// Returns the candidate plans that [`choose`] considers, best rank first, excluding the collection
/// scan. The list is empty if the query forces one plan.
pub fn candidates(
    filter: &Filter,
    sort: &[(String, i32)],
    indexes: &[IndexDescription],
    options: &PlanOptions<'_>,
) -> Result<Vec<QueryPlan>> {
    let question = Question::new(sort, indexes, options);
    let conditions = Conditions::of(filter.root(), filter.order());
    let is_free = options.hint.is_none()
        && !conditions.never
        && !filter.searches_text()
        && conditions.near.is_none()
        && !sort.iter().any(|(path, _)| path == "$natural");
    let rows = question.collection(&conditions);
    if !is_free || rows.rank == Rank::RowLookup {
        return Ok(Vec::new());
    }
    let mut ways = question.ways(&conditions, rows)?;
    ways.retain(|way| {
        let is_sorted = !sort.is_empty() && way.provides_sort;
        way.rank.is_bounded() || is_sorted && !matches!(way.target, Target::Rows { .. })
    });
    ways.sort_by_key(QueryWay::preference);
    Ok(ways.into_iter().map(QueryWay::into_plan).collect())
}

/// Maximum number of `$or`s in a conjunction that are considered for union plans.
const UNIONS_MAX: usize = 16;

/// Each branch of a union repeats the bounds of the enclosing conjunction, and each merged scan repeats those of
/// the other fields. A plan whose bounds would take more memory is not considered.
const BOUNDS_BYTES_MAX: usize = 96 << 20;

impl<'q> Question<'q> {
    fn new(
        sort: &'q [(String, i32)],
        indexes: &'q [IndexDescription],
        options: &PlanOptions<'q>,
    ) -> Question<'q> {
        let PlanOptions {
            clustered, natural_by_id, wanted, any_order, numbers, sort_order, ..
        } = *options;
        Question {
            sort,
            sort_order,
            indexes,
            clustered,
            natural_by_id: clustered && natural_by_id,
            near_without_index: options.near_without_index,
            wanted,
            // A query that needs no fields, such as an unfiltered count, gains nothing from a
            // covering index.
            needed: options.needed.filter(|needed| !needed.is_empty()),
            any_order,
            numbers,
        }
    }

    fn best(self, conditions: &Conditions<'_>) -> Result<QueryWay<'q>> {
        if conditions.never {
            let target = Target::Nothing;
            return Ok(QueryWay {
                rank: Rank::RowLookup,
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
            return self.union(conditions, branches)?.ok_or_else(text::unanswerable);
        }
        let rows = self.collection(conditions);
        if rows.rank == Rank::RowLookup {
            // Fast path: an `_id` lookup is optimal and the most common query.
            return Ok(rows);
        }
        let ways = self.ways(conditions, rows)?;
        measure::best(ways, !self.sort.is_empty(), self.wanted, self.numbers)
    }

    /// Enumerates all candidate plans, starting with the primary key scan `rows`.
    fn ways(self, conditions: &Conditions<'_>, rows: QueryWay<'q>) -> Result<Vec<QueryWay<'q>>> {
        let mut ways = vec![rows];
        for (at, index) in self.indexes.iter().enumerate() {
            match &index.spec.kind {
                IndexKind::Plain | IndexKind::Sphere | IndexKind::Plane(_)
                    if self.may_help(conditions, index) =>
                {
                    let scan = scan::of_index(conditions, index);
                    let way = |scan| self.through_index(at, Cow::Borrowed(index), scan);
                    ways.extend(scan.and_then(way));
                }
                IndexKind::Wildcard(scope) => {
                    for (index, scan) in wildcard::scans(conditions, index, scope) {
                        ways.extend(self.through_index(at, Cow::Owned(index), scan));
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
            ways.extend(self.union(conditions, branches)?);
            ways.extend(self.sorted_union(conditions, branches)?);
        }
        Ok(ways)
    }

    /// Plans a `$text` query as a scan of the text index for the search terms.
    fn search(self, conditions: &Conditions<'_>, search: &TextSearch) -> Result<QueryWay<'q>> {
        let provides_sort = self.sort.is_empty();
        let way =
            |target| QueryWay { rank: Rank::Equality, provides_sort, backwards: false, target };
        if search.terms().len() == 0 {
            return Ok(way(Target::Nothing));
        }
        let mut indexes = self.indexes.iter().enumerate();
        let found = indexes.find_map(|(at, index)| {
            let scan = text::scan(conditions, index, search)?;
            let index = Cow::Borrowed(index);
            Some(way(Target::Index { at, index, scan, apart: 0, told: None }))
        });
        found.ok_or_else(text::unanswerable)
    }

    /// Plans a proximity query on a geospatial index. No index provides distance order.
    fn near(self, conditions: &Conditions<'_>, near: &NearCondition) -> Result<QueryWay<'q>> {
        let indexes = self.indexes.iter().enumerate();
        let ways = indexes.filter_map(|(at, index)| {
            let scan = place::near_scan(conditions, index, near)?;
            let index = Cow::Borrowed(index);
            Some(QueryWay {
                rank: Rank::Range,
                provides_sort: self.sort.is_empty(),
                backwards: false,
                target: Target::Index { at, index, scan, apart: 0, told: None },
            })
        });
        let way = ways.min_by_key(QueryWay::preference);
        let rows = || self.near_without_index.then(|| self.collection(conditions));
        let way = way.or_else(rows).ok_or_else(place::unanswerable)?;
        if let Target::Index { index, .. } = &way.target {
            place::check_center(near.question(), &index.spec)?;
        }
        Ok(way)
    }

    /// Returns the scan direction that provides the sort order, if any.
    pub(super) fn direction(
        self,
        scan: &ScanBounds,
        index: &IndexDescription,
        manner: Manner,
    ) -> Option<bool> {
        if !self.sort.is_empty() && *self.sort_order != index.spec.order {
            return None;
        }
        // Primary keys are in binary order, so they cannot provide a collated sort.
        let ends_in_id = manner.ends_in_id && self.sort_order.collation().is_none();
        scan.direction(index, self.sort, Manner { ends_in_id, ..manner })
    }

    /// Finds how an index scan can provide the sort order. Returns the number of leading equality
    /// fields to explode into separate merged scans, and the direction.
    pub(super) fn order(
        self,
        scan: &ScanBounds,
        index: &IndexDescription,
        among_others: bool,
    ) -> Option<(usize, bool)> {
        let ends_in_id = self.natural_by_id;
        let manners =
            (0..=scan.equal_fields).map(|apart| Manner { ends_in_id, apart, among_others });
        let bytes = || scan.bounds.iter().map(|bounds| bounds.bytes()).sum::<usize>();
        let mut few = manners.take_while(|manner| {
            let scans = scan.points_of(manner.apart);
            scans <= 1 || scans <= SCANS_MAX && bytes() <= BOUNDS_BYTES_MAX / scans
        });
        few.find_map(|manner| Some((manner.apart, self.direction(scan, index, manner)?)))
    }

    /// Quickly rules out indexes that cannot provide bounds, order or covering, and are not sparse
    /// or partial.
    fn may_help(self, conditions: &Conditions<'_>, index: &IndexDescription) -> bool {
        let first = index.spec.fields.first().map_or("", |field| &*field.path);
        !self.sort.is_empty()
            || index.is_incomplete()
            || self.any_order && self.needed.is_some()
            || conditions.are_about(first)
    }

    /// Returns the covered fields, if the index covers the query. Merged scans always fetch
    /// documents.
    pub(super) fn told(self, index: &IndexDescription, apart: usize) -> Option<ToldFields> {
        let needed = self.needed.filter(|_| apart == 0)?;
        covered::told(index, needed, self.clustered)
    }

    /// Plans a scan of the primary rows, bounded by any `_id` predicates.
    fn collection(self, conditions: &Conditions<'_>) -> QueryWay<'q> {
        if !self.clustered {
            return QueryWay {
                rank: Rank::Collection,
                provides_sort: self.sort.is_empty(),
                backwards: false,
                target: Target::Rows { scan: scan::whole(&ROWS), by_id: false },
            };
        }
        let scan = scan::of_index(conditions, &ROWS).unwrap_or_else(|| scan::whole(&ROWS));
        let direction = self.direction(&scan, &ROWS, Manner::default());
        let sorted = direction.is_some() && !self.sort.is_empty();
        let rank = match (scan.equal_fields, scan.has_range, sorted) {
            (1.., ..) => Rank::RowLookup,
            (0, true, true) => Rank::SortedRange,
            (0, true, false) => Rank::Range,
            (0, false, true) if self.wanted.is_some() => Rank::SortedEarly,
            (0, false, true) => Rank::Sorted,
            (0, false, false) => Rank::Collection,
        };
        QueryWay {
            rank,
            provides_sort: direction.is_some() || scan.is_single(&ROWS),
            backwards: direction.unwrap_or(false),
            target: Target::Rows { scan, by_id: sorted },
        }
    }

    fn through_index(
        self,
        at: usize,
        index: Cow<'q, IndexDescription>,
        scan: ScanBounds,
    ) -> Option<QueryWay<'q>> {
        let order = self.order(&scan, &index, false);
        let single = scan.is_single(&index);
        let sorted = order.is_some() && !self.sort.is_empty();
        let (apart, backwards) = order.unwrap_or_default();
        let told = self.told(&index, apart);
        let rank = match (scan.equal_fields, scan.has_range, sorted) {
            _ if single => Rank::UniqueEquality,
            (1.., ..) => Rank::Equality,
            (0, true, true) => Rank::SortedRange,
            (0, true, false) => Rank::Range,
            (0, false, true) if self.wanted.is_some() => Rank::SortedEarly,
            (0, false, true) => Rank::Sorted,
            (0, false, false) if index.is_incomplete() => Rank::WholePartialIndex,
            (0, false, false) if told.is_some() && self.any_order => Rank::WholeCoveringIndex,
            (0, false, false) => return None,
        };
        Some(QueryWay {
            rank,
            provides_sort: order.is_some() || single,
            backwards,
            target: Target::Index { at, index, scan, apart, told },
        })
    }

    /// Plans an `$or` as a union, if every branch has a bounded plan.
    fn union(
        self,
        conditions: &Conditions<'_>,
        branches: &[FilterNode],
    ) -> Result<Option<QueryWay<'q>>> {
        let numbers = self.numbers.filter(|_| branches.len() <= MEASURED_BRANCHES_MAX);
        // A union deduplicates by row, so its branches are never covered.
        let unsorted = Question { sort: &[], wanted: None, needed: None, numbers, ..self };
        let (mut ways, mut bytes) = (Vec::with_capacity(branches.len()), 0);
        for branch in branches {
            checkpoint()?;
            let way = unsorted.best(&conditions.with_branch(branch))?;
            if !way.rank.is_bounded() {
                return Ok(None);
            }
            bytes += way.bounds_bytes();
            if bytes > BOUNDS_BYTES_MAX {
                return Ok(None);
            }
            match way.target {
                Target::Nothing => {}
                Target::Union(inner) => ways.extend(inner),
                _ => ways.push(way),
            }
        }
        let worst = ways.iter().map(|way| way.rank).max().unwrap_or(Rank::RowLookup);
        Ok(Some(QueryWay {
            rank: if worst <= Rank::UnionOfEqualities {
                Rank::UnionOfEqualities
            } else {
                Rank::UnionOfRanges
            },
            provides_sort: self.sort.is_empty(),
            backwards: false,
            target: Target::Union(ways),
        }))
    }

    /// Plans an `$or` as a sort-merge, if every branch has an index with the same key suffix that
    /// provides the sort order.
    fn sorted_union(
        self,
        conditions: &Conditions<'_>,
        branches: &[FilterNode],
    ) -> Result<Option<QueryWay<'q>>> {
        if self.sort.is_empty() || branches.len() > SCANS_MAX {
            return Ok(None);
        }
        let mut ways: Vec<QueryWay<'q>> = Vec::with_capacity(branches.len());
        let (mut scans, mut bytes) = (0_usize, 0_usize);
        for branch in branches {
            checkpoint()?;
            let found = self.sorted_branch(&conditions.with_branch(branch), ways.first());
            let Some((way, points)) = found else { return Ok(None) };
            scans = scans.saturating_add(points);
            bytes = bytes.saturating_add(way.bounds_bytes().saturating_mul(points));
            if bytes > BOUNDS_BYTES_MAX {
                return Ok(None);
            }
            ways.push(way);
        }
        let backwards = ways.first().is_some_and(|way| way.backwards);
        Ok((scans <= SCANS_MAX).then_some(QueryWay {
            rank: Rank::UnionOfEqualities,
            provides_sort: true,
            backwards,
            target: Target::SortedUnion(ways),
        }))
    }

    /// Plans one branch of a sort-merge, compatible with the `first` branch. Also returns its
    /// number of scans.
    fn sorted_branch(
        self,
        conditions: &Conditions<'_>,
        first: Option<&QueryWay<'_>>,
    ) -> Option<(QueryWay<'q>, usize)> {
        let plain =
            self.indexes.iter().enumerate().filter(|(_, it)| it.spec.kind == IndexKind::Plain);
        let ways = plain.filter_map(|(at, index)| {
            let scan = scan::of_index(conditions, index).filter(|scan| scan.equal_fields > 0)?;
            let (apart, backwards) = self.order(&scan, index, true)?;
            let points = scan.points_of(apart);
            let index = Cow::Borrowed(index);
            let target = Target::Index { at, index, scan, apart, told: None };
            let way = QueryWay { rank: Rank::Equality, provides_sort: true, backwards, target };
            first.is_none_or(|first| first.goes_on_as(&way)).then_some((way, points))
        });
        ways.min_by_key(|(way, _)| way.preference())
    }
}
