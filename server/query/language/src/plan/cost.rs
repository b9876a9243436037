//! Cost-based plan selection by counting index keys (index dives).
//!
//! Fixed rules cannot know selectivity, which depends on the queried values. The planner therefore
//! counts the keys in each candidate plan's ranges, in rounds with a growing limit, until it has
//! counted all the keys of one plan. That costs a fraction of running the best plan. It needs no
//! cached plans, which could be wrong for other values.
//!
//! The recent cost of queries with the same query shape limits the counting effort. Ranges too long
//! to count are estimated from their size on disk. For queries with a limit, the candidates may
//! also get a short trial run.

mod trial;

use super::QueryPlan;
use super::candidate_plan::{CandidatePlan, PlanRank, ranges_in};
use super::description::IndexDescription;
use super::scan::ScanBounds;
use crate::limits::interruption::checkpoint;
use quire_errors::Result;
use quire_keys::Range;
use std::fmt::Debug;

/// Key counts and trial runs on a collection, supplied to the planner by the executor.
pub trait IndexStatistics: Debug {
    /// Counts the keys in the ranges, up to a limit. Each seek counts as one key. An `index` of
    /// `None` means the collection itself.
    fn count(&self, index: Option<usize>, ranges: &[Range], most: u64) -> Result<u64>;

    /// Estimates the number of keys in `ranges` without scanning.
    fn estimate(&self, index: Option<usize>, ranges: &[Range]) -> Result<u64>;

    fn documents(&self) -> Result<u64>;

    /// Returns how many keys and documents recent queries of this shape examined, if known. Called
    /// once per query with several candidate plans.
    fn usual_work(&self) -> Option<u64>;

    /// Runs a plan until it finds enough matches or reaches the limit on examined documents.
    fn try_plan(&self, plan: &QueryPlan, target_matches: u64, most: u64) -> Result<PlanTrial>;
}

#[derive(Clone, Copy, Debug, Default)]
pub struct PlanTrial {
    pub examined: u64,
    pub matching: u64,
}

/// If the top-ranked plan scans fewer keys than this, it is chosen without estimating other plans.
const FEW: u64 = 64;

/// Maximum number of index keys that the last estimation round counts over all candidate plans
/// (about 1 ms of work).
const COUNTED_MAX: u64 = 8192;

/// Maximum number of candidates compared, taken in rank order.
const CONTENDERS_MAX: usize = 8;

/// Fetching one document costs at least as much as scanning this many index keys.
const KEYS_FOR_DOCUMENT: u64 = 4;

/// Index intersection is considered only if the best single-index plan is expected to scan at least
/// this many keys.
const INTERSECTION_COST_MIN: u64 = 1024;

enum Selection {
    One(usize),
    Both(usize, usize),
}

struct Contender<'w> {
    position: usize,
    is_bounded: bool,
    provides_sort: bool,
    is_covered: bool,
    visited: Vec<(Option<usize>, Vec<Range>)>,
    statistics: &'w dyn IndexStatistics,
    length: u64,
    is_at_end: bool,
    /// Estimated number of keys scanned before the query finishes.
    cost: u64,
}

/// The fixed rules ignore a negation on an index's first field, because most documents usually
/// match it. Returns whether this one is worth a scan, as `{state: {$ne: "done"}}` often is.
pub(super) fn is_selective_negation(
    at: usize,
    index: &IndexDescription,
    scan: &ScanBounds,
    statistics: &dyn IndexStatistics,
) -> Result<bool> {
    let Some((first, rest)) = scan.bounds.split_first() else { return Ok(false) };
    if scan.equal_fields > 0 || scan.has_range || first.is_all() {
        return Ok(false);
    }
    if rest.iter().any(|bounds| !bounds.is_all()) {
        // The other fields reject entries before their documents are fetched.
        return Ok(true);
    }
    let (ranges, most) = (ranges_in(index, scan), statistics.documents()? / KEYS_FOR_DOCUMENT);
    let counted = statistics.count(Some(at), &ranges, FEW)?;
    Ok(counted < most && (counted < FEW || statistics.estimate(Some(at), &ranges)? < most))
}

/// Returns the best candidate. `wanted` is the query's limit, if any.
pub(super) fn best<'q>(
    mut plans: Vec<CandidatePlan<'q>>,
    sorts: bool,
    wanted: Option<u64>,
    statistics: Option<&dyn IndexStatistics>,
) -> Result<CandidatePlan<'q>> {
    plans.sort_by_key(CandidatePlan::preference);
    let cheapest = match statistics {
        Some(statistics) => cheapest(&plans, sorts, wanted, statistics)?,
        None => Selection::One(0),
    };
    Ok(match cheapest {
        Selection::One(position) => plans.swap_remove(position),
        Selection::Both(first, second) => {
            // `swap_remove` moves the last element, so remove the higher position first.
            let later = plans.swap_remove(first.max(second));
            plans.swap_remove(first.min(second)).intersect(later)
        }
    })
}

/// Selects the cheapest candidate plan. The plan that the fixed rules rank first wins unless
/// another is clearly cheaper.
fn cheapest(
    plans: &[CandidatePlan<'_>],
    sorts: bool,
    wanted: Option<u64>,
    statistics: &dyn IndexStatistics,
) -> Result<Selection> {
    let mut contenders = contenders(plans, sorts && wanted.is_some(), statistics);
    let Some(first) = contenders.first_mut() else { return Ok(Selection::One(0)) };
    let usual_work = statistics.usual_work();
    if first.is_bounded {
        first.count(FEW)?;
        if first.is_at_end {
            return Ok(Selection::One(0));
        }
    }
    let documents = statistics.documents()?;
    let worth = counting_budget(contenders.len(), documents, wanted, usual_work);
    measure(&mut contenders, documents, worth)?;
    let bounded = contenders.iter().filter(|contender| contender.is_bounded);
    // No more documents can match than the shortest bounded index scan reads.
    let matching = bounded.map(|contender| contender.length).min().unwrap_or(documents).max(1);
    for contender in &mut contenders {
        contender.cost = contender.expected_cost(matching, sorts, wanted);
    }
    let costs = contenders.iter().map(|it| (it.cost, it.position));
    let least = costs.clone().min().unwrap_or_default();
    let first = costs.clone().next().unwrap_or_default();
    let is_clear = |than: u64, cost: u64| than > cost.saturating_add(cost / 4);
    if wanted.is_none()
        && least.0 >= INTERSECTION_COST_MIN
        && let Some((cost, [first, second])) = best_intersection(plans, &contenders, documents)
        && is_clear(least.0, cost)
    {
        return Ok(Selection::Both(first, second));
    }
    let likely = if is_clear(first.0, least.0) { least.1 } else { first.1 };
    let position = match wanted {
        Some(wanted) => trial::choose_by_trial(plans, contenders, likely, wanted)?,
        None => likely,
    };
    Ok(Selection::One(position))
}

/// Picks the two best plans for an index intersection. Returns the intersection's cost and their
/// positions in `plans`. The cost estimate assumes that their predicates are independent.
fn best_intersection(
    plans: &[CandidatePlan<'_>],
    contenders: &[Contender<'_>],
    documents: u64,
) -> Option<(u64, [usize; 2])> {
    let is_by_row =
        |it: &&Contender<'_>| plans.get(it.position).is_some_and(CandidatePlan::is_in_row_order);
    let mut able: Vec<&Contender<'_>> = contenders.iter().filter(is_by_row).collect();
    able.sort_by_key(|it| it.length);
    let [first, second, ..] = able.as_slice() else { return None };
    let product = u128::from(first.length) * u128::from(second.length);
    let common = u64::try_from(product / u128::from(documents.max(1))).unwrap_or(u64::MAX);
    let keys = first.length.saturating_add(second.length);
    Some((common.saturating_add(keys / KEYS_FOR_DOCUMENT), [first.position, second.position]))
}

/// Selects the plans whose cost is worth measuring: bounded plans, covered plans and, with a limit,
/// plans that provide the sort order. Empty if the best plan is already clear.
fn contenders<'w>(
    plans: &[CandidatePlan<'_>],
    ends_early: bool,
    statistics: &'w dyn IndexStatistics,
) -> Vec<Contender<'w>> {
    let mut kept: Vec<(usize, &CandidatePlan<'_>)> = Vec::new();
    for (position, plan) in plans.iter().enumerate() {
        if position == 0 && plan.rank <= PlanRank::UniqueEquality {
            return Vec::new();
        }
        let may_be =
            plan.rank.is_bounded() || plan.is_covered() || ends_early && plan.provides_sort;
        if may_be && kept.len() < CONTENDERS_MAX && !kept.iter().any(|(_, it)| it.dominates(plan)) {
            kept.push((position, plan));
        }
    }
    if kept.len() < 2 {
        return Vec::new();
    }
    let contender = |(position, plan): (usize, &CandidatePlan<'_>)| Contender {
        position,
        is_bounded: plan.rank.is_bounded(),
        provides_sort: plan.provides_sort,
        is_covered: plan.is_covered(),
        visited: plan.visited(),
        statistics,
        length: 0,
        is_at_end: false,
        cost: 0,
    };
    kept.into_iter().map(contender).collect()
}

/// Returns the maximum number of index keys to count when estimating each candidate plan's cost.
fn counting_budget(
    plans: usize,
    documents: u64,
    wanted: Option<u64>,
    usual_work: Option<u64>,
) -> u64 {
    // Stop counting at `sqrt(limit * documents)` keys. With more matches, scanning an index in sort
    // order is cheaper.
    let is_enough = wanted.map_or(u64::MAX, |wanted| wanted.saturating_mul(documents).isqrt());
    let plans = u64::try_from(plans).unwrap_or(u64::MAX).max(1);
    // A query shape does not include the skip and the limit, so its history may be of smaller pages.
    let page = wanted.unwrap_or(0).saturating_mul(KEYS_FOR_DOCUMENT);
    // The margin lets the count reach the end of a scan of the usual length.
    let usual_work = usual_work.map(|work| work.saturating_add(work / 8));
    let each = usual_work.map_or(u64::MAX, |work| page.max(work / plans)).min(COUNTED_MAX / plans);
    each.min(is_enough).max(FEW)
}

/// Finds how many keys each candidate plan would scan, by counting short scans and estimating long
/// ones.
fn measure(contenders: &mut [Contender<'_>], documents: u64, most: u64) -> Result<()> {
    let mut counted = 0_u64;
    while counted < most && !contenders.iter().any(|it| it.is_bounded && it.is_at_end) {
        checkpoint()?;
        counted = counted.saturating_mul(4).clamp(FEW, most);
        for contender in contenders.iter_mut().filter(|contender| contender.is_bounded) {
            contender.count(counted)?;
        }
    }
    for contender in contenders.iter_mut().filter(|contender| !contender.is_at_end) {
        contender.length = match contender.is_bounded {
            true => contender.estimate()?.max(counted),
            false => documents,
        };
    }
    Ok(())
}

impl Contender<'_> {
    fn count(&mut self, most: u64) -> Result<()> {
        self.length = 0;
        for (index, ranges) in &self.visited {
            let left = most.saturating_sub(self.length);
            self.length = self.length.saturating_add(self.statistics.count(*index, ranges, left)?);
        }
        self.is_at_end = self.length < most;
        Ok(())
    }

    fn estimate(&self) -> Result<u64> {
        let mut sum = 0_u64;
        for (index, ranges) in &self.visited {
            sum = sum.saturating_add(self.statistics.estimate(*index, ranges)?);
        }
        Ok(sum)
    }

    /// Estimates the number of index keys scanned, assuming that matches are spread evenly. Covered
    /// scans get a discount.
    fn expected_cost(&self, matching: u64, sorts: bool, wanted: Option<u64>) -> u64 {
        let visited = match wanted {
            Some(wanted) if self.provides_sort => {
                let until_enough = wanted.saturating_mul(self.length) / matching;
                self.length.min(until_enough)
            }
            // Add 25 % for the blocking sort.
            _ if sorts && !self.provides_sort => self.length.saturating_add(self.length / 4),
            _ => self.length,
        };
        if self.is_covered { visited / KEYS_FOR_DOCUMENT } else { visited }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{index, options, planned};
    use super::*;
    use crate::plan::{AccessPath, PlanOptions};
    use quire_bson::{Document, doc};
    use std::cell::Cell;

    /// Fake statistics with a fixed key count per index, regardless of range.
    #[derive(Debug, Default)]
    struct FixedStatistics {
        documents: u64,
        lengths: Vec<u64>,
        usual_work: Option<u64>,
        counted: Cell<u64>,
        /// For each index, the number of non-matching documents that a scan reads before its first
        /// match.
        before: Vec<u64>,
        tried: Cell<u64>,
    }

    impl IndexStatistics for FixedStatistics {
        fn count(&self, index: Option<usize>, ranges: &[Range], most: u64) -> Result<u64> {
            let length = self.estimate(index, ranges)?.min(most);
            self.counted.set(self.counted.get() + length);
            Ok(length)
        }

        fn estimate(&self, index: Option<usize>, _: &[Range]) -> Result<u64> {
            Ok(index.and_then(|index| self.lengths.get(index)).copied().unwrap_or(self.documents))
        }

        fn documents(&self) -> Result<u64> {
            Ok(self.documents)
        }

        fn usual_work(&self) -> Option<u64> {
            self.usual_work
        }

        fn try_plan(&self, plan: &QueryPlan, target_matches: u64, most: u64) -> Result<PlanTrial> {
            let AccessPath::Index(scan) = &plan.access else { return Ok(PlanTrial::default()) };
            let before = self.before.get(scan.index).copied().unwrap_or(0);
            let examined = before.saturating_add(target_matches).min(most);
            self.tried.set(self.tried.get() + examined);
            Ok(PlanTrial { examined, matching: examined.saturating_sub(before) })
        }
    }

    fn chosen(
        filter: Document,
        sort: Document,
        wanted: Option<u64>,
        lengths: [u64; 3],
    ) -> (String, u64) {
        chosen_by(filter, sort, wanted, (lengths, None))
    }

    fn chosen_by(
        filter: Document,
        sort: Document,
        wanted: Option<u64>,
        (lengths, usual_work): ([u64; 3], Option<u64>),
    ) -> (String, u64) {
        let lengths = lengths.to_vec();
        let statistics = FixedStatistics {
            documents: 1_000_000,
            lengths,
            usual_work,
            ..FixedStatistics::default()
        };
        (chosen_with(&filter, &sort, wanted, &statistics), statistics.counted.get())
    }

    fn chosen_with(
        filter: &Document,
        sort: &Document,
        wanted: Option<u64>,
        statistics: &FixedStatistics,
    ) -> String {
        let indexes = [index(doc! {"a": 1}), index(doc! {"b": 1}), index(doc! {"c": 1})];
        let options = PlanOptions { wanted, numbers: Some(statistics), ..options() };
        planned(filter, sort, &indexes, &options).chars().take(1).collect()
    }

    fn chosen_by_trial(
        filter: &Document,
        sort: &Document,
        lengths: [u64; 3],
        before: [u64; 3],
    ) -> (String, u64) {
        let (lengths, before) = (lengths.to_vec(), before.to_vec());
        let statistics =
            FixedStatistics { documents: 1_000_000, lengths, before, ..FixedStatistics::default() };
        (chosen_with(filter, sort, Some(10), &statistics), statistics.tried.get())
    }

    #[test]
    fn index_with_fewest_keys_is_chosen() {
        let both = || doc! {"a": 1, "b": 2};
        let by = |filter, lengths| chosen(filter, doc! {}, None, lengths).0;
        assert_eq!(by(both(), [500_000, 100, 0]), "b");
        assert_eq!(by(both(), [100, 500_000, 0]), "a");
        assert_eq!(by(both(), [500_000, 200_000, 0]), "b");
        assert_eq!(by(doc! {"a": 1, "b": {"$gt": 2}}, [500_000, 100, 0]), "b");
        // A slightly lower key count does not override the rule-based ranking.
        assert_eq!(by(both(), [110, 100, 0]), "a");
        assert_eq!(by(both(), [60, 2, 0]), "a");
    }

    #[test]
    fn selective_indexes_are_intersected() {
        let plan = |lengths: [u64; 3], wanted| {
            let lengths = lengths.to_vec();
            let statistics =
                FixedStatistics { documents: 1_000_000, lengths, ..FixedStatistics::default() };
            let indexes = [index(doc! {"a": 1}), index(doc! {"b": 1}), index(doc! {"c": 1})];
            let options = PlanOptions { wanted, numbers: Some(&statistics), ..options() };
            planned(&doc! {"a": 1, "b": 2, "c": {"$gt": 1}}, &doc! {}, &indexes, &options)
        };
        let most = 1_000_000;
        let both = "both a_1: a: [1, 1] and b_1: b: [2, 2]";
        assert_eq!(plan([20_000, 10_000, most], None), both);
        // No index intersection if it would fetch half the documents, or if one index is already
        // selective.
        assert_eq!(plan([600_000, 400_000, most], None), "b_1: b: [2, 2]");
        assert_eq!(plan([20_000, 900, most], None), "b_1: b: [2, 2]");
        assert_eq!(plan([20_000, 10_000, most], Some(5)), "b_1: b: [2, 2]");
        // The index entries of a range scan are not in primary key order, so the scan cannot take
        // part in an index intersection.
        assert_eq!(plan([20_000, most, 10_000], None), "c_1: c: (1, inf.0]");
    }

    #[test]
    fn sort_index_wins_when_matches_are_dense() {
        let sorted = |a, wanted| chosen(doc! {"a": 1}, doc! {"c": 1}, wanted, [a, 0, 1_000_000]).0;
        assert_eq!(sorted(500_000, Some(10)), "c");
        assert_eq!(sorted(100, Some(10)), "a");
        assert_eq!(sorted(500_000, None), "a");
        let range = |a| {
            let filter = doc! {"a": {"$gt": 1}};
            chosen(filter, doc! {"c": 1}, Some(10), [a, 0, 1_000_000]).0
        };
        assert_eq!((range(100), range(900_000)), ("a".to_owned(), "c".to_owned()));
    }

    #[test]
    fn trial_prefers_plan_with_early_matches() {
        let both = doc! {"a": 1, "b": 1};
        let by = |before| chosen_by_trial(&both, &doc! {}, [500_000, 500_000, 0], before);
        assert_eq!(by([0, 1000, 0]), ("a".to_owned(), 10), "the other plans are not tried");
        let (chosen, tried) = by([1000, 0, 0]);
        assert_eq!(chosen, "b");
        assert!(tried < 100, "{tried}");
        assert_eq!(by([30, 0, 0]).0, "a", "matches come early enough");
        assert_eq!(by([1000, 1000, 0]).0, "a", "no other plan is better");
    }

    #[test]
    fn trial_abandons_sort_index_without_matches() {
        let filter = doc! {"a": 1};
        let by = |before| {
            chosen_by_trial(&filter, &doc! {"c": 1}, [5000, 0, 1_000_000], [0, 0, before]).0
        };
        assert_eq!((by(0), by(900_000)), ("c".to_owned(), "a".to_owned()));
    }

    #[test]
    fn no_trial_when_scan_runs_to_completion() {
        let both = doc! {"a": 1, "b": 1};
        let few = chosen_by_trial(&both, &doc! {}, [10, 500_000, 0], [1000, 0, 0]);
        assert_eq!(few, ("a".to_owned(), 0));
        let lengths = vec![500_000, 500_000, 0];
        let statistics =
            FixedStatistics { documents: 1_000_000, lengths, ..FixedStatistics::default() };
        chosen_with(&both, &doc! {}, None, &statistics);
        assert_eq!(statistics.tried.get(), 0);
    }

    #[test]
    fn key_counting_is_skipped_or_bounded() {
        assert_eq!(chosen(doc! {"a": 1}, doc! {}, None, [500_000, 0, 0]).1, 0);
        assert_eq!(chosen(doc! {"a": 1, "b": 1}, doc! {}, None, [10, 500_000, 0]).1, 10);
        let (_, counted) = chosen(doc! {"a": 1, "b": 1}, doc! {}, None, [500_000, 600_000, 0]);
        assert!(counted < 2 * COUNTED_MAX, "{counted}");
    }

    #[test]
    fn counting_effort_follows_shape_history() {
        let both = || doc! {"a": 1, "b": 1};
        let known = |work| chosen_by(both(), doc! {}, None, ([500_000, 200_000, 0], Some(work)));
        let (chosen, counted) = known(20);
        assert_eq!(chosen, "b", "long ranges are compared by estimate");
        assert!(counted <= 3 * FEW, "{counted}");
        let (_, counted) = known(4000);
        assert!((3 * FEW..8000).contains(&counted), "{counted}");
        assert!(known(1_000_000).1 < 2 * COUNTED_MAX);
    }

    #[test]
    fn large_or_skips_key_counting() {
        let counted = |branches: i32| {
            let branches: Vec<Document> = (0..branches).map(|n| doc! {"a": n, "b": n}).collect();
            chosen(doc! {"$or": branches}, doc! {}, None, [500_000, 600_000, 0]).1
        };
        assert!(counted(2) > 0);
        assert!(counted(1000) < 4 * COUNTED_MAX);
    }
}
