//! Converts the query planner's chosen plan into the key ranges that a scan reads.
//!
//! Used for both reads and writes. Also selects the indexes offered to the planner, and produces
//! the plan summary for logs and the stage tree for `explain`.

mod explain;
mod index_filters;
mod index_only;
mod plan_cache;
mod plan_shape;
mod rejected;
mod statistics;
mod time_series;

pub use explain::{
    BY_ID, COVERED, EmptyResultReason, ExplainablePlan, NOTHING, PlanNode, StageRole,
};
pub use index_filters::{IndexFilter, IndexFilters};
pub use plan_cache::{PlanCache, PlanCacheEntry};
pub use plan_shape::{PlanShape, PlanShapeHash};
pub use quire_query::plan::Hint;
pub use rejected::RejectedPlan;
pub use time_series::series_fields;

use crate::collection_cache::indexes_of;
use crate::{EntryUse, QueryWorkStats, ScanAccess, SortedPart};
use index_filters::only_natural;
use quire_bson::{RawDoc, shell_text};
use quire_documents::{Collection, Direction, Documents, FieldOrder, Index, Layout};
use quire_errors::{Code, CommandError, Result};
use quire_query::NeededFields;
use quire_query::filter::Filter;
use quire_query::plan::{
    AccessPath as Planned, IndexDescription, IndexScan, IndexStatistics, MergedScan, PlanOptions,
    SeriesReduction,
};
use quire_query::sort::SortPattern;
use rejected::RetainedPlannerInput;
use statistics::StoredStatistics;
use std::cell::OnceCell;
use std::sync::Arc;
use time_series::SeriesQuery;

/// Planner options other than the filter and sort.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlanRequest<'a> {
    pub hint: Option<&'a Hint>,
    /// Inclusive lower bound on the hinted index; `max` is the exclusive upper bound.
    pub min: Option<RawDoc<'a>>,
    pub max: Option<RawDoc<'a>>,
    /// The number of documents after which the query stops, if limited.
    pub wanted: Option<u64>,
    /// The document store, which the planner uses to count index keys and so compare the costs of
    /// candidate plans.
    pub documents: Option<&'a Documents>,
    /// The fields that the query reads, if it does not need whole documents.
    pub needed: Option<&'a NeededFields>,
    /// True if the query's outcome does not depend on the order in which documents are scanned.
    pub any_order: bool,
    /// An array of index names and key patterns that restricts the usable indexes. Overrides hints
    /// and index filters.
    pub allowed: Option<RawDoc<'a>>,
    /// The measurements of a time series that the query needs, if it does not need all matches.
    pub reduction: Option<&'a SeriesReduction>,
}

#[derive(Debug)]
pub struct ChosenPlan {
    pub access: ScanAccess,
    /// True if the scan returns documents in the requested sort order.
    pub sorted: bool,
    pub summary: String,
    /// True if an index filter restricted the usable indexes.
    pub has_index_filter: bool,
    /// Statistics on the keys and documents that queries of this shape typically examine, if there
    /// were several candidate plans.
    pub account: Option<Arc<QueryWorkStats>>,
    pub explainable: ExplainablePlan,
}

impl ChosenPlan {
    /// Returns true if two query plans for one filter read the same documents or index entries,
    /// possibly in a different order. A scan of the `_id` index can replace a collection scan.
    pub fn reads_same_as(&self, other: &ChosenPlan) -> bool {
        let reads_all = match &self.access {
            ScanAccess::Index { index, .. } => index.is_on_id(),
            _ => self.is_collection_scan(),
        };
        self.summary == other.summary || (reads_all && other.is_collection_scan())
    }

    pub fn is_collection_scan(&self) -> bool {
        self.explainable.is_collection_scan()
    }
}

/// The indexes of a collection that a query may use.
#[derive(Debug)]
pub(crate) struct UsableIndexes {
    indexes: Vec<Arc<Index>>,
    descriptions: Vec<IndexDescription>,
    summaries: Vec<String>,
}

impl UsableIndexes {
    pub(crate) fn of(collection: &Collection) -> UsableIndexes {
        let clustered = collection.layout == Layout::ById;
        let candidates = collection.indexes.iter().filter(|index| may_serve(index, clustered));
        // Skip an index whose partial filter cannot be parsed.
        let described = candidates.filter_map(|index| {
            let description = IndexDescription::new(index.spec.clone(), index.multikey).ok()?;
            Some((index.clone(), description))
        });
        UsableIndexes::from_described(described)
    }

    fn from_described(
        described: impl Iterator<Item = (Arc<Index>, IndexDescription)>,
    ) -> UsableIndexes {
        let (indexes, descriptions): (Vec<Arc<Index>>, _) = described.unzip();
        let summary = |index: &Arc<Index>| format!("IXSCAN {}", shell_text(index.spec.key()));
        let summaries = indexes.iter().map(summary).collect();
        UsableIndexes { indexes, descriptions, summaries }
    }

    fn get(&self, position: usize) -> Option<&Arc<Index>> {
        self.indexes.get(position)
    }
}

/// Binds a filter to the collection's indexes: `$text` uses the text index's language rules, and
/// `$geoNear` without `key` uses the only geospatial index.
pub fn filter_for(collection: &Collection, filter: Arc<Filter>) -> Result<Arc<Filter>> {
    if collection.time_series().is_some() {
        filter.reject_near_operator()?;
    }
    if filter.needs_geo_field() {
        return Ok(Arc::new(filter.near_in(only_geo_field(collection)?)));
    }
    if !filter.searches_text() {
        return Ok(filter);
    }
    let rules = collection.ready_indexes().find_map(|index| index.spec.text_rules());
    let rules = rules.ok_or_else(|| {
        CommandError::new(Code::IndexNotFound, "text index required for $text query")
    })?;
    Ok(Arc::new(filter.with_text_rules(rules)))
}

/// Returns the field of the collection's `2d` index, or else of its `2dsphere` index. Fails if
/// there are several of that type.
fn only_geo_field(collection: &Collection) -> Result<&str> {
    let reject = |why: &str| Err(CommandError::new(Code::IndexNotFound, why));
    for order in [FieldOrder::Plane, FieldOrder::Sphere] {
        let position = |index: &Index| index.spec.fields.iter().position(|it| it.order == order);
        let mut indexes = collection.indexes.iter().filter(|index| index.is_usable());
        let found = indexes.find_map(|index| Some((index, position(index)?)));
        let Some((index, at)) = found else { continue };
        if indexes.any(|other| position(other).is_some()) {
            return reject(
                "There is more than one 2d or 2dsphere index; unsure which to use for $geoNear. \
                 Specify the field with the 'key' option",
            );
        }
        return Ok(index.spec.fields.get(at).map_or("", |field| &field.path));
    }
    reject("$geoNear requires a 2d or 2dsphere index, but none were found")
}

pub fn choose(
    collection: &Collection,
    filter: &Filter,
    sort: &SortPattern,
    hint: Option<&Hint>,
) -> Result<ChosenPlan> {
    choose_with(collection, filter, sort, PlanRequest { hint, ..PlanRequest::default() })
}

/// Translates a hint that names a clustered collection's index into the `_id_` hint that the
/// planner expects.
fn clustered_hint(collection: &Collection, hint: &Hint) -> Option<Hint> {
    let Hint::Name(name) = hint else { return None };
    (collection.clustered_name() == Some(name.as_str())).then(|| Hint::Name("_id_".to_owned()))
}

/// Chooses a query plan like [`choose`], but accepts all planner options.
pub fn choose_with(
    collection: &Collection,
    filter: &Filter,
    sort: &SortPattern,
    plan_request: PlanRequest<'_>,
) -> Result<ChosenPlan> {
    let indexes = indexes_of(collection);
    // The `min` and `max` options apply to the hinted index, so the hint must not be overridden.
    let has_ends = plan_request.min.or(plan_request.max).is_some();
    let allowed = plan_request.allowed.filter(|_| !has_ends);
    let filtered = match allowed {
        Some(_) => None,
        None => IndexFilters::of(collection).allowed(filter, sort.fields(), &indexes),
    };
    let has_index_filter = filtered.is_some();
    let is_free = allowed.is_none() && !has_index_filter;
    let natural_hint = allowed.and_then(only_natural);
    let hint = natural_hint.as_ref().or(plan_request.hint.filter(|_| is_free));
    let rows = hint.and_then(|hint| clustered_hint(collection, hint));
    let hint = rows.as_ref().or(hint);
    let kept = allowed.map(|allowed| indexes.restricted_to(allowed)).or(filtered);
    let indexes = kept.map_or(indexes, Arc::new);
    let natural = sort.natural().map(|direction| [("$natural".to_owned(), direction)]);
    let order = natural.as_ref().map_or(sort.fields(), |natural| natural.as_slice());
    let namespace = collection.namespace.to_string();
    let numbers = plan_request.documents.map(|documents| StoredStatistics {
        documents,
        collection,
        indexes: &indexes,
        filter,
        sort: order,
        cache_entry: OnceCell::new(),
    });
    let options = PlanOptions {
        namespace: &namespace,
        clustered: collection.layout == Layout::ById,
        id_lookups: collection.has_binary_id_keys(),
        near_without_index: collection.time_series().is_some(),
        hint,
        min: plan_request.min,
        max: plan_request.max,
        wanted: plan_request.wanted,
        needed: plan_request.needed,
        ignores_order: plan_request.any_order,
        numbers: numbers.as_ref().map(|numbers| numbers as &dyn IndexStatistics),
        sort_order: sort.order(),
    };
    let mut plan = quire_query::plan::choose(filter, Some(order), &indexes.descriptions, &options)?;
    let series = series_fields(collection).map(|fields| SeriesQuery {
        fields,
        filter,
        sort: order,
        request: plan_request,
    });
    if let (Some(series), Some(numbers), None) = (&series, &numbers, hint)
        && is_free
    {
        plan = series.cheaper_plan(plan, &indexes, numbers)?;
    }
    let key_filter = plan.key_filter(filter, &indexes.descriptions, options.clustered)?;
    let mut access = access(&plan.access, &indexes);
    if let (Some(series), Planned::Rows { backwards, .. }) = (&series, &plan.access) {
        access = ScanAccess::Series(Arc::new(series.scan(collection, *backwards)));
    }
    if let ScanAccess::Index { key_filter: planner_input, entry_use, pins_snapshot, .. } =
        &mut access
    {
        planner_input.clone_from(&key_filter);
        // A covered scan pins its snapshot only if order is irrelevant. Such queries read all input
        // before replying, so idle cursors hold no snapshot.
        let sees_order = !plan_request.any_order || !order.is_empty();
        *pins_snapshot = !sees_order && matches!(entry_use, EntryUse::Fields(_));
    }
    let summary = summary(&plan.access, &indexes);
    let sorted = plan.provides_sort;
    let cached = numbers.and_then(|numbers| numbers.cache_entry.into_inner());
    let planner_input =
        RetainedPlannerInput::new(collection, order, plan_request.wanted, hint.is_some());
    let explainable = ExplainablePlan::new(plan, indexes, key_filter, planner_input);
    let account = cached.map(|(entry, _)| {
        entry.record_plan(&summary, has_index_filter, || explainable.tree(filter));
        entry.work.clone()
    });
    Ok(ChosenPlan { access, sorted, summary, has_index_filter, account, explainable })
}

/// Returns true if the index may be offered to the planner.
fn may_serve(index: &Index, clustered: bool) -> bool {
    index.is_usable() && !(clustered && index.is_on_id())
}

fn access(planned: &Planned, indexes: &UsableIndexes) -> ScanAccess {
    match planned {
        Planned::Nothing => ScanAccess::Union(Vec::new()),
        Planned::Rows { backwards, .. } => ScanAccess::everything(direction(*backwards)),
        Planned::RowLookups { keys, backwards, .. } => {
            ScanAccess::Lookups { id_keys: in_scan_order(keys, *backwards) }
        }
        Planned::RowRanges { ranges, backwards, .. } => ScanAccess::Rows {
            ranges: in_scan_order(ranges, *backwards),
            direction: direction(*backwards),
        },
        Planned::Index(scan) => match indexes.get(scan.index) {
            Some(index) => ScanAccess::Index {
                index: index.clone(),
                ranges: in_scan_order(&scan.ranges, scan.backwards),
                checks: scan.checks.clone(),
                key_filter: None,
                direction: direction(scan.backwards),
                repeats: scan.repeats,
                entry_use: entry_use(scan),
                pins_snapshot: false,
            },
            None => ScanAccess::everything(Direction::Forward),
        },
        Planned::Merged(scans) => {
            let backwards = scans.first().is_some_and(|first| first.scan.backwards);
            let parts = scans.iter().filter_map(|MergedScan { scan, prefix }| {
                let index = indexes.get(scan.index)?.clone();
                let ranges = in_scan_order(&scan.ranges, backwards);
                Some(SortedPart { index, prefix: prefix.clone(), ranges })
            });
            ScanAccess::Merged {
                parts: parts.collect(),
                direction: direction(backwards),
                repeats: scans.iter().any(|part| part.scan.repeats),
            }
        }
        Planned::Intersection(scans) => {
            let parts = scans.iter().filter_map(|MergedScan { scan, prefix }| {
                let (index, ranges) = (indexes.get(scan.index)?.clone(), scan.ranges.clone());
                Some(SortedPart { index, prefix: prefix.clone(), ranges })
            });
            ScanAccess::Intersection(parts.collect())
        }
        Planned::Union(branches) => {
            ScanAccess::Union(branches.iter().map(|branch| access(branch, indexes)).collect())
        }
    }
}

fn entry_use(scan: &IndexScan) -> EntryUse {
    scan.covered_fields.map_or(EntryUse::Documents, EntryUse::Fields)
}

fn direction(backwards: bool) -> Direction {
    if backwards { Direction::Backward } else { Direction::Forward }
}

/// Returns the items in scan order: reversed for a backward scan.
fn in_scan_order<T: Clone>(ascending: &[T], backwards: bool) -> Vec<T> {
    let mut in_scan_order = ascending.to_vec();
    if backwards {
        in_scan_order.reverse();
    }
    in_scan_order
}

/// A longer plan summary omits the remaining branches of an `$or`.
const SUMMARY_BYTES_MAX: usize = 4 << 10;

fn summary(planned: &Planned, indexes: &UsableIndexes) -> String {
    match planned {
        Planned::Nothing => NOTHING.to_owned(),
        Planned::Rows { by_id: false, .. } => COLLECTION_SCAN.to_owned(),
        Planned::RowLookups { keys, .. } if keys.len() == 1 => EXPRESS.to_owned(),
        Planned::Rows { .. } | Planned::RowLookups { .. } | Planned::RowRanges { .. } => {
            "IXSCAN { _id: 1 }".to_owned()
        }
        Planned::Index(scan) => index_summary(scan, indexes).to_owned(),
        Planned::Merged(scans) | Planned::Intersection(scans) => {
            let mut parts: Vec<&str> = Vec::new();
            for MergedScan { scan, .. } in scans {
                let part = index_summary(scan, indexes);
                if !parts.contains(&part) {
                    parts.push(part);
                }
            }
            parts.join(", ")
        }
        Planned::Union(branches) => {
            let mut parts = Vec::new();
            let mut bytes = 0;
            for branch in branches {
                let part = summary(branch, indexes);
                bytes += part.len();
                parts.push(part);
                if bytes > SUMMARY_BYTES_MAX {
                    break;
                }
            }
            parts.join(", ")
        }
    }
}

fn index_summary<'i>(scan: &IndexScan, indexes: &'i UsableIndexes) -> &'i str {
    indexes.summaries.get(scan.index).map_or(COLLECTION_SCAN, String::as_str)
}

pub const COLLECTION_SCAN: &str = "COLLSCAN";

/// Plan summary of a single-document lookup by `_id`.
pub const EXPRESS: &str = "EXPRESS_IXSCAN { _id: 1 }";
