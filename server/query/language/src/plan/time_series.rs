//! Planning for time series scans: the time range of a filter, the evaluation of a filter on a
//! block's summary, and the measurements that later stages cannot use.

use super::bounds::is_plain;
use super::description::IndexDescription;
use super::predicates::PlannerPredicates;
use super::scan;
use crate::filter::{FieldPredicate, Filter, FilterNode, Op, Predicate, PredicateTarget};
use crate::limits::interruption::checkpoint;
use quire_bson::{RawValue, compare};
use quire_errors::Result;
use quire_keys::{IndexSpec, is_within};
use quire_time_series::column_block::{BlockSummary, PathSummary};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// A longer `$in` list is not compared with a block's bounds, since that would cost more than
/// decoding the block.
const LIST_MAX: usize = 1024;

/// The field names of a time series collection.
#[derive(Clone, Copy, Debug)]
pub struct SeriesFields<'a> {
    pub time: &'a str,
    pub meta: Option<&'a str>,
}

impl SeriesFields<'_> {
    /// Returns whether `path` is the meta field or one of its subfields.
    pub fn is_meta(self, path: &str) -> bool {
        self.meta.is_some_and(|meta| is_within(path, meta))
    }

    /// If a sort orders the measurements of each series by time alone, returns whether the latest
    /// comes first.
    pub fn latest_first(self, sort: &[(String, i32)]) -> Option<bool> {
        let mut others = sort.iter().filter(|(path, _)| !self.is_meta(path));
        let (path, direction) = others.next()?;
        (path == self.time && others.next().is_none()).then_some(*direction < 0)
    }
}

/// The subset of the matching measurements that determines a query's result. The scan may return
/// any superset of it, because the query's stages still run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SeriesReduction {
    /// The `count` earliest or latest measurements of each series.
    Ends {
        count: u64,
        latest: bool,
        /// False if the query ranks measurements by time alone, whatever their meta value.
        per_meta: bool,
    },
    /// The minimum and maximum of these paths in each series. The scan may return synthetic
    /// documents that hold a block's bounds.
    Extremes(Vec<String>),
}

impl SeriesReduction {
    /// Returns the reduction for a sort of which only the first `count` results are used.
    pub fn of_top(
        fields: SeriesFields<'_>,
        sort: &[(String, i32)],
        count: u64,
    ) -> Option<SeriesReduction> {
        let latest = fields.latest_first(sort)?;
        Some(SeriesReduction::Ends { count, latest, per_meta: sort.len() > 1 })
    }
}

/// Returns a range of milliseconds that contains the time of every matching measurement.
/// `time_index` is an index on the time field alone.
pub fn time_range(filter: &Filter, time_index: &Arc<IndexSpec>) -> RangeInclusive<i64> {
    let index = IndexDescription { spec: Arc::clone(time_index), multikey: 0, partial: None };
    let predicates = PlannerPredicates::of(filter.root(), filter.order());
    let scan = scan::of_hinted_index(&predicates, &index);
    let intervals = || scan.bounds.iter().flat_map(|intervals| intervals.iter());
    let millis = |value: RawValue<'_>| match value {
        RawValue::DateTime(millis) => millis,
        other if compare(other, RawValue::DateTime(0)).is_lt() => i64::MIN,
        _ => i64::MAX,
    };
    let first = intervals().next().map_or(i64::MAX, |first| millis(first.low.value()));
    first..=intervals().next_back().map_or(i64::MIN, |last| millis(last.high.value()))
}

/// Which measurements of a block match a filter. The order makes a conjunction the minimum of its
/// operands, and a disjunction the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlockMatch {
    None,
    Unknown,
    All,
}

impl BlockMatch {
    /// Evaluates a filter on the summary of a block.
    pub fn of(filter: &Filter, summary: &BlockSummary<'_>, time_field: &str) -> Result<BlockMatch> {
        SummarisedBlock { summary, time_field }.node(filter.root())
    }

    fn exactly(matches: bool) -> BlockMatch {
        if matches { BlockMatch::All } else { BlockMatch::None }
    }
}

struct SummarisedBlock<'a> {
    summary: &'a BlockSummary<'a>,
    time_field: &'a str,
}

impl SummarisedBlock<'_> {
    fn node(&self, node: &FilterNode) -> Result<BlockMatch> {
        let any = |branches: &[FilterNode]| -> Result<BlockMatch> {
            branches.iter().try_fold(BlockMatch::None, |all, one| Ok(all.max(self.node(one)?)))
        };
        checkpoint()?;
        Ok(match node {
            FilterNode::And(conjunction) => {
                let fields = conjunction.fields().iter().map(|field| self.field(field));
                let mut all = BlockMatch::All;
                for one in fields.chain(conjunction.others().iter().map(|node| self.node(node))) {
                    all = all.min(one?);
                    if all == BlockMatch::None {
                        break;
                    }
                }
                all
            }
            FilterNode::Or(branches) => any(branches)?,
            FilterNode::Nor(branches) => match any(branches)? {
                BlockMatch::Unknown => BlockMatch::Unknown,
                known => BlockMatch::exactly(known == BlockMatch::None),
            },
            FilterNode::Field(field) => self.field(field)?,
            FilterNode::Constant(matches) => BlockMatch::exactly(*matches),
            _ => BlockMatch::Unknown,
        })
    }

    fn field(&self, FieldPredicate { path, predicate }: &FieldPredicate) -> Result<BlockMatch> {
        let (min, max) = match self.summary.path(path.as_str()) {
            PathSummary::Constant => {
                let target = PredicateTarget::Document(self.summary.constants, path);
                return predicate.matches(target).map(BlockMatch::exactly);
            }
            PathSummary::Between(min, max) => (min, max),
            PathSummary::Unknown => return Ok(BlockMatch::Unknown),
        };
        let may_equal =
            |value| !is_plain(value) || compare(min, value).is_le() && compare(value, max).is_le();
        let (some, all) = match predicate {
            Predicate::Compare(comparison) if is_plain(comparison.operand().value()) => {
                let value = comparison.operand().value();
                let (low, high) = (compare(min, value), compare(max, value));
                let (some, all) = match comparison.op() {
                    Op::Eq => (may_equal(value), false),
                    Op::Gt => (high.is_gt(), low.is_gt()),
                    Op::Gte => (high.is_ge(), low.is_ge()),
                    Op::Lt => (low.is_lt(), high.is_lt()),
                    Op::Lte => (low.is_le(), high.is_le()),
                };
                // Only the time field is known to be present in every measurement.
                let is_time = path.as_str() == self.time_field && value.tag() == min.tag();
                (some, all && is_time)
            }
            Predicate::In(list)
                if list.patterns().is_empty() && list.values().len() <= LIST_MAX =>
            {
                (list.values().iter().any(|value| may_equal(value.value())), false)
            }
            _ => (true, false),
        };
        Ok(if some && !all { BlockMatch::Unknown } else { BlockMatch::exactly(all) })
    }
}
