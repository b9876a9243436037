//! The shortest of several ways, by numbers.
//!
//! Owns the choice where rules cannot know it: how many documents have a value depends on the value. Keys are
//! counted on all ways side by side, a few and then more, until one is at its end. That costs a part of what
//! the shortest way costs itself, and rests on no earlier choice, which would be wrong for other values. What
//! earlier queries of the same shape have cost tells how much counting is worth, so that to choose stays cheap
//! beside what is chosen for. What is longer than anybody counts is estimated by what it takes on disk. Where
//! numbers do not tell either which way ends first, ways are tried ([`trial`]).

mod trial;

use super::QueryPlan;
use super::way::{QueryWay, Rank};
use crate::limits::interruption::checkpoint;
use quire_errors::Result;
use quire_keys::Range;
use std::fmt::Debug;

/// What can be told of the keys of a collection.
pub trait IndexNumbers: Debug {
    /// How many keys are in these ranges, of an index or, without one, of the rows. Nobody counts further
    /// than `most`. To begin a range counts as a key.
    fn count(&self, index: Option<usize>, ranges: &[Range], most: u64) -> Result<u64>;

    /// About how many they are.
    fn estimate(&self, index: Option<usize>, ranges: &[Range]) -> Result<u64>;

    /// All documents.
    fn documents(&self) -> Result<u64>;

    /// How many keys and documents a query of this shape has looked at lately, `None` where nobody knows. It is
    /// asked once for each query that has a choice.
    fn usual_work(&self) -> Option<u64>;

    /// Follows a plan until it has come by `sought` documents that match, or by `most` documents.
    fn try_plan(&self, plan: &QueryPlan, sought: u64, most: u64) -> Result<PlanTrial>;
}

/// How far a plan came that was tried.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlanTrial {
    /// Documents that were looked at.
    pub examined: u64,
    /// Those of them that match.
    pub matching: u64,
}

/// A way of so few keys is taken as it is.
const FEW: u64 = 64;

/// So many keys are counted on all ways together, and about a third more on the way there. It takes about a
/// millisecond.
const COUNTED_MAX: u64 = 8192;

/// So many ways are compared, the first by the rules.
const WAYS_MAX: usize = 8;

/// So many keys at the least are visited in the time that the document of one takes.
const KEYS_FOR_DOCUMENT: u64 = 4;

/// Two ways are only brought together where the shorter one is so long: to read a few documents takes no time.
const MEETING_MIN: u64 = 1024;

/// What is shortest.
enum Shortest {
    /// The way at this place.
    One(usize),
    /// To look for what both of these lead to.
    Both(usize, usize),
}

/// A way in comparison.
struct Contender<'w> {
    /// Its place among all ways.
    place: usize,
    is_bounded: bool,
    provides_sort: bool,
    /// It reads no documents.
    is_covered: bool,
    visited: Vec<(Option<usize>, Vec<Range>)>,
    numbers: &'w dyn IndexNumbers,
    length: u64,
    is_at_end: bool,
    /// How many keys are likely to be visited until the query is done.
    cost: u64,
}

/// The best way. `wanted` says after how many documents the query ends, if it does.
pub(super) fn best<'q>(
    mut ways: Vec<QueryWay<'q>>,
    sorts: bool,
    wanted: Option<u64>,
    numbers: Option<&dyn IndexNumbers>,
) -> Result<QueryWay<'q>> {
    ways.sort_by_key(QueryWay::preference);
    let shortest = match numbers {
        Some(numbers) => shortest(&ways, sorts, wanted, numbers)?,
        None => Shortest::One(0),
    };
    Ok(match shortest {
        Shortest::One(place) => ways.swap_remove(place),
        Shortest::Both(first, second) => {
            // The last way comes to the place of one that is taken out, so the later one goes first.
            let later = ways.swap_remove(first.max(second));
            ways.swap_remove(first.min(second)).meeting(later)
        }
    })
}

/// The shortest way; the first unless another one is clearly shorter.
fn shortest(
    ways: &[QueryWay<'_>],
    sorts: bool,
    wanted: Option<u64>,
    numbers: &dyn IndexNumbers,
) -> Result<Shortest> {
    let mut contenders = contenders(ways, sorts && wanted.is_some(), numbers);
    let Some(first) = contenders.first_mut() else { return Ok(Shortest::One(0)) };
    let usual_work = numbers.usual_work();
    if first.is_bounded {
        first.count(FEW)?;
        if first.is_at_end {
            return Ok(Shortest::One(0));
        }
    }
    let documents = numbers.documents()?;
    let worth = worth_counting(contenders.len(), documents, wanted, usual_work);
    measure(&mut contenders, documents, worth)?;
    let bounded = contenders.iter().filter(|contender| contender.is_bounded);
    // No more documents can match than are on the shortest way.
    let matching = bounded.map(|contender| contender.length).min().unwrap_or(documents).max(1);
    for contender in &mut contenders {
        contender.cost = contender.expected_cost(matching, sorts, wanted);
    }
    let costs = contenders.iter().map(|it| (it.cost, it.place));
    let least = costs.clone().min().unwrap_or_default();
    let first = costs.clone().next().unwrap_or_default();
    let is_clear = |than: u64, cost: u64| than > cost.saturating_add(cost / 4);
    if wanted.is_none()
        && least.0 >= MEETING_MIN
        && let Some((cost, [first, second])) = meeting(ways, &contenders, documents)
        && is_clear(least.0, cost)
    {
        return Ok(Shortest::Both(first, second));
    }
    let likely = if is_clear(first.0, least.0) { least.1 } else { first.1 };
    let place = match wanted {
        Some(wanted) => trial::first_to_end(ways, contenders, likely, wanted)?,
        None => likely,
    };
    Ok(Shortest::One(place))
}

/// The places of the two shortest ways that can meet, and what it costs to read the documents that both lead to. Those
/// are taken for as many as if the one way had nothing to do with the other.
fn meeting(
    ways: &[QueryWay<'_>],
    contenders: &[Contender<'_>],
    documents: u64,
) -> Option<(u64, [usize; 2])> {
    let is_by_row = |it: &&Contender<'_>| ways.get(it.place).is_some_and(QueryWay::is_by_row);
    let mut able: Vec<&Contender<'_>> = contenders.iter().filter(is_by_row).collect();
    able.sort_by_key(|it| it.length);
    let [first, second, ..] = able.as_slice() else { return None };
    let product = u128::from(first.length) * u128::from(second.length);
    let common = u64::try_from(product / u128::from(documents.max(1))).unwrap_or(u64::MAX);
    let keys = first.length.saturating_add(second.length);
    Some((common.saturating_add(keys / KEYS_FOR_DOCUMENT), [first.place, second.place]))
}

/// The ways of which any may be the shortest: those that are bounded, those that read no documents, and, if the
/// query ends early, those in the order of its sort. None where there is no choice.
fn contenders<'w>(
    ways: &[QueryWay<'_>],
    ends_early: bool,
    numbers: &'w dyn IndexNumbers,
) -> Vec<Contender<'w>> {
    let mut kept: Vec<(usize, &QueryWay<'_>)> = Vec::new();
    for (place, way) in ways.iter().enumerate() {
        if place == 0 && way.rank <= Rank::UniqueEquality {
            return Vec::new();
        }
        let may_be = way.rank.is_bounded() || way.is_covered() || ends_early && way.provides_sort;
        if may_be && kept.len() < WAYS_MAX && !kept.iter().any(|(_, it)| it.is_as_short_as(way)) {
            kept.push((place, way));
        }
    }
    if kept.len() < 2 {
        return Vec::new();
    }
    let contender = |(place, way): (usize, &QueryWay<'_>)| Contender {
        place,
        is_bounded: way.rank.is_bounded(),
        provides_sort: way.provides_sort,
        is_covered: way.is_covered(),
        visited: way.visited(),
        numbers,
        length: 0,
        is_at_end: false,
        cost: 0,
    };
    kept.into_iter().map(contender).collect()
}

/// How far it is worth to count on each way.
fn worth_counting(
    ways: usize,
    documents: u64,
    wanted: Option<u64>,
    usual_work: Option<u64>,
) -> u64 {
    // Where the order of the sort is there without bounds, it is the better way as soon as the others are
    // longer than this: then documents that match come often enough.
    let is_enough = wanted.map_or(u64::MAX, |wanted| wanted.saturating_mul(documents).isqrt());
    let affordable = usual_work.map_or(COUNTED_MAX, |work| work.min(COUNTED_MAX));
    let each = affordable / u64::try_from(ways).unwrap_or(u64::MAX).max(1);
    each.min(is_enough).max(FEW)
}

/// Finds out how long the ways are, and counts no further than `most` on any.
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
            self.length = self.length.saturating_add(self.numbers.count(*index, ranges, left)?);
        }
        self.is_at_end = self.length < most;
        Ok(())
    }

    fn estimate(&self) -> Result<u64> {
        let mut sum = 0_u64;
        for (index, ranges) in &self.visited {
            sum = sum.saturating_add(self.numbers.estimate(*index, ranges)?);
        }
        Ok(sum)
    }

    /// How many keys are visited until the query is done, if `matching` documents match and lie anywhere. Where
    /// no documents are read, it counts as less.
    fn expected_cost(&self, matching: u64, sorts: bool, wanted: Option<u64>) -> u64 {
        let visited = match wanted {
            Some(wanted) if self.provides_sort => {
                let until_enough = wanted.saturating_mul(self.length) / matching;
                self.length.min(until_enough)
            }
            // To sort them costs something too.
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

    /// Indexes with so many keys in whatever range is asked for.
    #[derive(Debug, Default)]
    struct Fixed {
        documents: u64,
        lengths: Vec<u64>,
        usual_work: Option<u64>,
        counted: Cell<u64>,
        /// So many documents come on each of them before those that match.
        before: Vec<u64>,
        tried: Cell<u64>,
    }

    impl IndexNumbers for Fixed {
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

        fn try_plan(&self, plan: &QueryPlan, sought: u64, most: u64) -> Result<PlanTrial> {
            let AccessPath::Index(scan) = &plan.access else { return Ok(PlanTrial::default()) };
            let before = self.before.get(scan.index).copied().unwrap_or(0);
            let examined = before.saturating_add(sought).min(most);
            self.tried.set(self.tried.get() + examined);
            Ok(PlanTrial { examined, matching: examined.saturating_sub(before) })
        }
    }

    /// The name of the index that is chosen among `a`, `b` and `c`, and how many keys were counted for it.
    fn chosen(
        filter: Document,
        sort: Document,
        wanted: Option<u64>,
        lengths: [u64; 3],
    ) -> (String, u64) {
        chosen_by(filter, sort, wanted, (lengths, None))
    }

    /// The same where queries of this shape are known.
    fn chosen_by(
        filter: Document,
        sort: Document,
        wanted: Option<u64>,
        (lengths, usual_work): ([u64; 3], Option<u64>),
    ) -> (String, u64) {
        let lengths = lengths.to_vec();
        let numbers = Fixed { documents: 1_000_000, lengths, usual_work, ..Fixed::default() };
        (chosen_with(&filter, &sort, wanted, &numbers), numbers.counted.get())
    }

    fn chosen_with(
        filter: &Document,
        sort: &Document,
        wanted: Option<u64>,
        numbers: &Fixed,
    ) -> String {
        let indexes = [index(doc! {"a": 1}), index(doc! {"b": 1}), index(doc! {"c": 1})];
        let options = PlanOptions { wanted, numbers: Some(numbers), ..options() };
        planned(filter, sort, &indexes, &options).chars().take(1).collect()
    }

    /// The index that is chosen where ten documents are wanted and so many others come before those that match,
    /// and how many documents were looked at for it.
    fn chosen_by_trial(
        filter: &Document,
        sort: &Document,
        lengths: [u64; 3],
        before: [u64; 3],
    ) -> (String, u64) {
        let (lengths, before) = (lengths.to_vec(), before.to_vec());
        let numbers = Fixed { documents: 1_000_000, lengths, before, ..Fixed::default() };
        (chosen_with(filter, sort, Some(10), &numbers), numbers.tried.get())
    }

    #[test]
    fn the_index_with_the_fewest_keys_is_taken() {
        let both = || doc! {"a": 1, "b": 2};
        let by = |filter, lengths| chosen(filter, doc! {}, None, lengths).0;
        assert_eq!(by(both(), [500_000, 100, 0]), "b");
        assert_eq!(by(both(), [100, 500_000, 0]), "a");
        assert_eq!(by(both(), [500_000, 200_000, 0]), "b");
        assert_eq!(by(doc! {"a": 1, "b": {"$gt": 2}}, [500_000, 100, 0]), "b");
        // A little shorter is not worth another plan each time.
        assert_eq!(by(both(), [110, 100, 0]), "a");
        assert_eq!(by(both(), [60, 2, 0]), "a");
    }

    #[test]
    fn two_indexes_meet_where_few_documents_are_in_both() {
        let plan = |lengths: [u64; 3], wanted| {
            let lengths = lengths.to_vec();
            let numbers = Fixed { documents: 1_000_000, lengths, ..Fixed::default() };
            let indexes = [index(doc! {"a": 1}), index(doc! {"b": 1}), index(doc! {"c": 1})];
            let options = PlanOptions { wanted, numbers: Some(&numbers), ..options() };
            planned(&doc! {"a": 1, "b": 2, "c": {"$gt": 1}}, &doc! {}, &indexes, &options)
        };
        let most = 1_000_000;
        let both = "both a_1: a: [1, 1] and b_1: b: [2, 2]";
        assert_eq!(plan([20_000, 10_000, most], None), both);
        // Half of what the shorter way leads to would be read all the same; or there is little to be saved.
        assert_eq!(plan([600_000, 400_000, most], None), "b_1: b: [2, 2]");
        assert_eq!(plan([20_000, 900, most], None), "b_1: b: [2, 2]");
        assert_eq!(plan([20_000, 10_000, most], Some(5)), "b_1: b: [2, 2]");
        // Keys of a range are in no order of rows.
        assert_eq!(plan([20_000, most, 10_000], None), "c_1: c: (1, inf.0]");
    }

    #[test]
    fn an_order_that_is_there_is_taken_when_documents_match_often() {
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
    fn a_way_on_which_matches_come_late_is_left_for_one_on_which_they_come_soon() {
        let both = doc! {"a": 1, "b": 1};
        let by = |before| chosen_by_trial(&both, &doc! {}, [500_000, 500_000, 0], before);
        assert_eq!(by([0, 1000, 0]), ("a".to_owned(), 10), "the others are not tried");
        let (chosen, tried) = by([1000, 0, 0]);
        assert_eq!(chosen, "b");
        assert!(tried < 100, "{tried}");
        assert_eq!(by([30, 0, 0]).0, "a", "soon enough");
        assert_eq!(by([1000, 1000, 0]).0, "a", "no way is better");
    }

    #[test]
    fn an_order_on_which_nothing_matches_is_left_for_a_sort() {
        let filter = doc! {"a": 1};
        let by = |before| {
            chosen_by_trial(&filter, &doc! {"c": 1}, [5000, 0, 1_000_000], [0, 0, before]).0
        };
        assert_eq!((by(0), by(900_000)), ("c".to_owned(), "a".to_owned()));
    }

    #[test]
    fn nothing_is_tried_that_comes_to_its_end() {
        let both = doc! {"a": 1, "b": 1};
        let few = chosen_by_trial(&both, &doc! {}, [10, 500_000, 0], [1000, 0, 0]);
        assert_eq!(few, ("a".to_owned(), 0));
        let lengths = vec![500_000, 500_000, 0];
        let numbers = Fixed { documents: 1_000_000, lengths, ..Fixed::default() };
        chosen_with(&both, &doc! {}, None, &numbers);
        assert_eq!(numbers.tried.get(), 0);
    }

    #[test]
    fn nothing_is_counted_where_there_is_no_choice_and_little_where_there_is_one() {
        assert_eq!(chosen(doc! {"a": 1}, doc! {}, None, [500_000, 0, 0]).1, 0);
        assert_eq!(chosen(doc! {"a": 1, "b": 1}, doc! {}, None, [10, 500_000, 0]).1, 10);
        let (_, counted) = chosen(doc! {"a": 1, "b": 1}, doc! {}, None, [500_000, 600_000, 0]);
        assert!(counted < 2 * COUNTED_MAX, "{counted}");
    }

    #[test]
    fn to_choose_takes_no_more_than_such_queries_do() {
        let both = || doc! {"a": 1, "b": 1};
        let known = |work| chosen_by(both(), doc! {}, None, ([500_000, 200_000, 0], Some(work)));
        let (chosen, counted) = known(20);
        assert_eq!(chosen, "b", "what is long enough is told by its size");
        assert!(counted <= 3 * FEW, "{counted}");
        let (_, counted) = known(4000);
        assert!((3 * FEW..8000).contains(&counted), "{counted}");
        assert!(known(1_000_000).1 < 2 * COUNTED_MAX);
    }

    #[test]
    fn not_every_branch_of_a_long_list_is_counted() {
        let counted = |branches: i32| {
            let branches: Vec<Document> = (0..branches).map(|n| doc! {"a": n, "b": n}).collect();
            chosen(doc! {"$or": branches}, doc! {}, None, [500_000, 600_000, 0]).1
        };
        assert!(counted(2) > 0);
        assert!(counted(1000) < 4 * COUNTED_MAX);
    }
}
