//! From a filter and a collection to the ranges a scan walks.
//!
//! Owns the one place where the planner's answer becomes an [`AccessPath`], for reads and writes alike:
//! which indexes the planner may know of, the text by which logs name a plan, and the tree that
//! `explain` shows.

mod by_keys;
mod explain;
mod index_filters;
mod numbers;
mod plan_cache;
mod plan_shape;
mod rejected;

pub use explain::{BY_ID, COVERED, ExplainablePlan, NOTHING, NothingToFind, PlanNode, StageRole};
pub use index_filters::{IndexFilter, IndexFilters};
pub use plan_cache::{PlanCache, PlanCacheEntry};
pub use plan_shape::{PlanShape, PlanShapeHash};
pub use quire_query::plan::Hint;
pub use rejected::RejectedPlan;

use crate::known::indexes_of;
use crate::{Effort, EntryUse, ScanAccess, SortedPart, WorkAccount};
use index_filters::only_natural;
use numbers::StoredNumbers;
use quire_bson::{RawDoc, shell_text};
use quire_documents::{Collection, Direction, Documents, FieldOrder, Index, Layout};
use quire_errors::{Code, CommandError, Result};
use quire_query::NeededFields;
use quire_query::filter::Filter;
use quire_query::plan::{
    AccessPath as Planned, IndexDescription, IndexNumbers, IndexScan, MergedScan, PlanOptions,
};
use quire_query::sort::SortPattern;
use rejected::PlannedQuestion;
use std::cell::OnceCell;
use std::sync::Arc;

/// What is asked of the planner besides the filter.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlanRequest<'a> {
    pub hint: Option<&'a Hint>,
    /// The first and, excluded, the last key of a hinted index.
    pub min: Option<RawDoc<'a>>,
    pub max: Option<RawDoc<'a>>,
    /// The query stops after so many documents, if it does.
    pub wanted: Option<u64>,
    /// Where keys may be counted, so that the shortest of several ways is found.
    pub documents: Option<&'a Documents>,
    /// What is looked at of the documents that are found, if that may be less than all.
    pub needed: Option<&'a NeededFields>,
    /// Nobody sees in what order documents come that are not sorted.
    pub any_order: bool,
    /// An array of names and key patterns: the only indexes that the query may use, whatever its client and index
    /// filters say.
    pub allowed: Option<RawDoc<'a>>,
}

/// How the documents of a query are found.
#[derive(Debug)]
pub struct ChosenPlan {
    pub access: ScanAccess,
    /// They come in the order of the sort.
    pub sorted: bool,
    /// As logs and the profiler show it.
    pub summary: String,
    /// Somebody has told which indexes such queries may use.
    pub has_index_filter: bool,
    /// Where it is noted what such queries take, if there was a choice.
    pub account: Option<Arc<WorkAccount>>,
    pub explainable: ExplainablePlan,
}

impl ChosenPlan {
    /// Whether another plan leads to the same rows or entries, if perhaps in another order.
    pub fn goes_the_way_of(&self, other: &ChosenPlan) -> bool {
        self.summary == other.summary || (self.walks_all_rows() && other.walks_all_rows())
    }

    pub fn walks_all_rows(&self) -> bool {
        self.explainable.walks_all_rows()
    }
}

/// The indexes of a collection that a query may use.
#[derive(Debug)]
pub(crate) struct UsableIndexes {
    indexes: Vec<Arc<Index>>,
    /// The same indexes, as the planner takes them.
    descriptions: Vec<IndexDescription>,
    /// How logs name a scan of each.
    summaries: Vec<String>,
}

impl UsableIndexes {
    pub(crate) fn of(collection: &Collection) -> UsableIndexes {
        let clustered = collection.layout == Layout::ById;
        let candidates = collection.indexes.iter().filter(|index| may_serve(index, clustered));
        // An index whose partial filter cannot be read cannot be trusted.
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

/// The filter as it has to be for a collection: a `$text` in it searches by the rules of the text index,
/// and a `$geoNear` that names no field is about that of the only index on places.
pub fn filter_for(collection: &Collection, filter: Arc<Filter>) -> Result<Arc<Filter>> {
    if filter.leaves_place_open() {
        return Ok(Arc::new(filter.near_in(only_place(collection)?)));
    }
    if !filter.searches_text() {
        return Ok(filter);
    }
    let rules = collection.ready_indexes().find_map(|index| index.spec.text_rules());
    let rules = rules.ok_or_else(|| {
        CommandError::new(Code::IndexNotFound, "text index required for $text query")
    })?;
    Ok(Arc::new(filter.searching(rules)))
}

/// The field that the only index on places has: one on the plane, else one on the sphere.
fn only_place(collection: &Collection) -> Result<&str> {
    let refused = |why: &str| Err(CommandError::new(Code::IndexNotFound, why));
    for order in [FieldOrder::Plane, FieldOrder::Sphere] {
        let place = |index: &Index| index.spec.fields.iter().position(|it| it.order == order);
        let mut indexes = collection.indexes.iter().filter(|index| index.is_usable());
        let found = indexes.find_map(|index| Some((index, place(index)?)));
        let Some((index, at)) = found else { continue };
        if indexes.any(|other| place(other).is_some()) {
            return refused(
                "There is more than one 2d or 2dsphere index; unsure which to use for $geoNear. Say it \
                 by 'key'",
            );
        }
        return Ok(index.spec.fields.get(at).map_or("", |field| &field.path));
    }
    refused("$geoNear requires a 2d or 2dsphere index, but none were found")
}

/// Chooses how to find the documents of `filter`.
pub fn choose(
    collection: &Collection,
    filter: &Filter,
    sort: &SortPattern,
    hint: Option<&Hint>,
) -> Result<ChosenPlan> {
    choose_as_asked(collection, filter, sort, PlanRequest { hint, ..PlanRequest::default() })
}

/// The hint under the name that plans know, if it means the order of a clustered collection.
fn of_rows(collection: &Collection, hint: &Hint) -> Option<Hint> {
    let Hint::Name(name) = hint else { return None };
    (collection.clustered_name() == Some(name.as_str())).then(|| Hint::Name("_id_".to_owned()))
}

/// [`choose`] for those who ask for more than a hint.
pub fn choose_as_asked(
    collection: &Collection,
    filter: &Filter,
    sort: &SortPattern,
    plan_request: PlanRequest<'_>,
) -> Result<ChosenPlan> {
    let indexes = indexes_of(collection);
    // The first and the last key are those of the index that a hint names.
    let has_ends = plan_request.min.or(plan_request.max).is_some();
    let allowed = plan_request.allowed.filter(|_| !has_ends);
    let filtered = match allowed {
        Some(_) => None,
        None => IndexFilters::of(collection).allowed(filter, sort.fields(), &indexes),
    };
    let has_index_filter = filtered.is_some();
    let is_free = allowed.is_none() && !has_index_filter;
    let look_at_all = allowed.and_then(only_natural);
    let hint = look_at_all.as_ref().or(plan_request.hint.filter(|_| is_free));
    let rows = hint.and_then(|hint| of_rows(collection, hint));
    let hint = rows.as_ref().or(hint);
    let kept = allowed.map(|allowed| indexes.among(allowed)).or(filtered);
    let indexes = kept.map_or(indexes, Arc::new);
    let natural = sort.natural().map(|direction| [("$natural".to_owned(), direction)]);
    let order = natural.as_ref().map_or(sort.fields(), |natural| natural.as_slice());
    let namespace = collection.namespace.to_string();
    let numbers = plan_request.documents.map(|documents| StoredNumbers {
        documents,
        collection,
        indexes: &indexes,
        filter,
        sort: order,
        known: OnceCell::new(),
    });
    let options = PlanOptions {
        namespace: &namespace,
        clustered: collection.layout == Layout::ById,
        natural_by_id: collection.arrivals.is_none(),
        near_without_index: collection.time_series().is_some(),
        hint,
        min: plan_request.min,
        max: plan_request.max,
        wanted: plan_request.wanted,
        needed: plan_request.needed,
        any_order: plan_request.any_order,
        numbers: numbers.as_ref().map(|numbers| numbers as &dyn IndexNumbers),
        sort_order: sort.order(),
    };
    let plan = quire_query::plan::choose(filter, Some(order), &indexes.descriptions, &options)?;
    let key_filter = plan.key_filter(filter, &indexes.descriptions, options.clustered)?;
    let mut access = match plan.access {
        Planned::Rows { backwards, by_id: false }
            if plan.provides_sort && !plan_request.any_order =>
        {
            let access = ScanAccess::natural(collection, direction(backwards));
            let is_asked_for =
                sort.natural().is_some() || matches!(hint, Some(Hint::Natural { .. }));
            if is_asked_for { access } else { access.within(Effort::USUAL) }
        }
        _ => access(&plan.access, &indexes),
    };
    if let ScanAccess::Index { key_filter: asked, entry_use, is_of_one_moment, .. } = &mut access {
        asked.clone_from(&key_filter);
        // Whoever sees no order has seen all before he answers, so no idle cursor holds that moment.
        let sees_order = !plan_request.any_order || !order.is_empty();
        *is_of_one_moment = !sees_order && matches!(entry_use, EntryUse::Fields(_));
    }
    let summary = summary(&plan.access, &indexes);
    let sorted = plan.provides_sort;
    let remembered = numbers.and_then(|numbers| numbers.known.into_inner());
    let asked = PlannedQuestion::new(collection, order, plan_request.wanted, hint.is_some());
    let explainable = ExplainablePlan::new(plan, indexes, key_filter, asked);
    let account = remembered.map(|(entry, _)| {
        entry.take(&summary, has_index_filter, || explainable.tree(filter));
        entry.work.clone()
    });
    Ok(ChosenPlan { access, sorted, summary, has_index_filter, account, explainable })
}

/// Whether the planner may know of an index.
fn may_serve(index: &Index, clustered: bool) -> bool {
    index.is_usable() && !(clustered && index.is_on_id())
}

fn access(planned: &Planned, indexes: &UsableIndexes) -> ScanAccess {
    match planned {
        Planned::Nothing => ScanAccess::Union(Vec::new()),
        Planned::Rows { backwards, .. } => ScanAccess::everything(direction(*backwards)),
        Planned::RowLookups { keys, backwards, .. } => {
            ScanAccess::Lookups { row_keys: walked(keys, *backwards) }
        }
        Planned::RowRanges { ranges, backwards, .. } => ScanAccess::Rows {
            ranges: walked(ranges, *backwards),
            direction: direction(*backwards),
        },
        Planned::Index(scan) => match indexes.get(scan.index) {
            Some(index) => ScanAccess::Index {
                index: index.clone(),
                ranges: walked(&scan.ranges, scan.backwards),
                checks: scan.checks.clone(),
                key_filter: None,
                direction: direction(scan.backwards),
                repeats: scan.repeats,
                entry_use: entry_use(scan),
                is_of_one_moment: false,
            },
            None => ScanAccess::everything(Direction::Forward),
        },
        Planned::Merged(scans) => {
            let backwards = scans.first().is_some_and(|first| first.scan.backwards);
            let parts = scans.iter().filter_map(|MergedScan { scan, prefix }| {
                let index = indexes.get(scan.index)?.clone();
                let ranges = walked(&scan.ranges, backwards);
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
    scan.told.map_or(EntryUse::Documents, EntryUse::Fields)
}

fn direction(backwards: bool) -> Direction {
    if backwards { Direction::Backward } else { Direction::Forward }
}

/// A backwards scan takes what comes last first.
fn walked<T: Clone>(ascending: &[T], backwards: bool) -> Vec<T> {
    let mut walked = ascending.to_vec();
    if backwards {
        walked.reverse();
    }
    walked
}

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
            let parts: Vec<String> =
                branches.iter().map(|branch| summary(branch, indexes)).collect();
            parts.join(", ")
        }
    }
}

fn index_summary<'i>(scan: &IndexScan, indexes: &'i UsableIndexes) -> &'i str {
    indexes.summaries.get(scan.index).map_or(COLLECTION_SCAN, String::as_str)
}

/// How a look at every document is named.
pub const COLLECTION_SCAN: &str = "COLLSCAN";

/// How a lookup of one document by its `_id` is named.
pub const EXPRESS: &str = "EXPRESS_IXSCAN { _id: 1 }";
