//! Planning of distinct scans (loose index scans), which read one document per group of index
//! entries and seek past the others.
//!
//! A distinct scan only removes documents that cannot affect the result. It may return several
//! documents of a group, in order, so the consumer still has to group or deduplicate them.

use super::candidate_plan::index_scan;
use super::covered::covered_fields;
use super::description::IndexDescription;
use super::exact_bounds::bounds_imply_filter;
use super::order;
use super::predicates::PlannerPredicates;
use super::scan::{self, ScanBounds, ScanOrdering};
use super::{AccessPath, IndexScan, NeededFields, QueryPlan};
use crate::filter::Filter;
use quire_collation::ValueOrder;
use quire_keys::{FieldOrder, IndexKind, MISSING_TYPE, is_nullish, skip_value};

/// A consumer that needs only the first document of each group.
#[derive(Clone, Debug, Default)]
pub struct DistinctScanRequest {
    /// The fields that identify a group.
    pub(crate) paths: Vec<String>,
    /// The order of the documents within a group.
    pub(crate) sort: Vec<(String, i32)>,
    /// True if the consumer needs the last document in that order instead of the first.
    pub(crate) from_end: bool,
    /// Fields in which a null or missing value prevents a document from representing its group.
    pub(crate) non_null: Vec<String>,
    /// True for the `distinct` command, which unwinds arrays and ignores missing fields.
    pub(crate) collects_values: bool,
    pub(crate) order: ValueOrder,
}

impl DistinctScanRequest {
    /// Returns the request of the `distinct` command.
    pub fn of_values(path: &str, order: &ValueOrder) -> DistinctScanRequest {
        DistinctScanRequest {
            paths: vec![path.to_owned()],
            non_null: vec![path.to_owned()],
            collects_values: true,
            order: order.clone(),
            ..DistinctScanRequest::default()
        }
    }
}

/// Defines the groups of index entries in a distinct scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DistinctKeys {
    /// The number of leading index fields that the entries of a group share.
    fields: usize,
    /// [`DistinctScanRequest::non_null`] as a bit mask of index fields.
    non_null: u32,
    collects_values: bool,
    /// True if every entry within the bounds belongs to a matching document.
    pub is_exact: bool,
}

/// What an index entry contributes to a distinct scan, if its document matches the filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DistinctEntry<'k> {
    /// The document makes all later entries with this key prefix unnecessary.
    Representative(&'k [u8]),
    /// The document is needed, but so are the following ones.
    Ambiguous,
    /// The document is not needed.
    Missing,
}

impl DistinctKeys {
    /// Classifies an index entry, given its encoded fields and their recorded BSON types.
    pub fn classify<'k>(self, key: &'k [u8], types: &[u8]) -> DistinctEntry<'k> {
        let (mut rest, mut non_null) = (key, self.non_null);
        let (mut position, mut prefix) = (0, 0);
        while position < self.fields || non_null != 0 {
            let split = skip_value(rest).and_then(|length| rest.split_at_checked(length));
            let Some((value, after)) = split else { return DistinctEntry::Ambiguous };
            if non_null & 1 == 1 && is_nullish(value) {
                match types.get(position).filter(|_| self.collects_values) {
                    Some(&MISSING_TYPE) => return DistinctEntry::Missing,
                    Some(_) => {}
                    None => return DistinctEntry::Ambiguous,
                }
            }
            if position < self.fields {
                prefix += value.len();
            }
            (rest, non_null, position) = (after, non_null >> 1, position + 1);
        }
        key.get(..prefix).map_or(DistinctEntry::Ambiguous, DistinctEntry::Representative)
    }
}

impl QueryPlan {
    /// Returns a distinct scan that can replace this plan, if an index allows one.
    ///
    /// Another index than this plan's is considered only if its key ranges hold nothing but
    /// matches, because a distinct scan then cannot read more entries than this plan.
    pub fn distinct(
        &self,
        filter: &Filter,
        request: &DistinctScanRequest,
        indexes: &[IndexDescription],
        is_hinted: bool,
        needed: Option<&NeededFields>,
        is_by_id: bool,
    ) -> Option<(QueryPlan, DistinctKeys)> {
        let current = match &self.access {
            _ if filter.searches_text() || filter.is_near() => return None,
            AccessPath::Nothing => return None,
            AccessPath::Index(scan) => Some(scan.index),
            _ => None,
        };
        let conditions = PlannerPredicates::of(filter.root(), filter.order());
        let allowed =
            indexes.iter().enumerate().filter(|(at, _)| !is_hinted || current == Some(*at));
        let scans = allowed.filter_map(|(at, index)| {
            let (bounds, backwards, keys) = request.scan_of(filter, &conditions, index)?;
            let covered_fields = needed.and_then(|it| covered_fields(index, it, is_by_id));
            // The consumer tolerates a document that the scan returns twice.
            let scan =
                IndexScan { covered_fields, ..index_scan(at, index, bounds, backwards, false) };
            let is_tight = keys.is_exact && scan.checks.is_empty();
            let rank = (!is_tight, keys.fields, covered_fields.is_none(), index.spec.fields.len());
            (is_tight || current == Some(at)).then_some((rank, scan, keys))
        });
        let (_, scan, keys) = scans.min_by_key(|(rank, ..)| *rank)?;
        Some((QueryPlan { access: AccessPath::Index(scan), provides_sort: true }, keys))
    }
}

impl DistinctScanRequest {
    /// Returns the bounds, direction and grouping of a distinct scan of `index`, if it has one.
    fn scan_of(
        &self,
        filter: &Filter,
        conditions: &PlannerPredicates<'_>,
        index: &IndexDescription,
    ) -> Option<(ScanBounds, bool, DistinctKeys)> {
        let spec = &index.spec;
        if spec.kind != IndexKind::Plain || spec.hidden || spec.order != self.order {
            return None;
        }
        let position = |path: &String| {
            spec.fields.iter().position(|field| {
                *field.path == **path && field.order != FieldOrder::Hashed && !field.has_position()
            })
        };
        let grouped: Vec<usize> = self.paths.iter().map(position).collect::<Option<_>>()?;
        let bounds = match self.collects_values && index.partial.is_none() {
            // The documents that a sparse index omits have no value to collect.
            true => scan::bounded(conditions, index, None),
            false => scan::of_index(conditions, index)?,
        };
        if grouped.iter().any(|n| index.is_multikey(*n)) {
            // Bounds on an array would hide the other elements of the matching documents.
            let mut fields = bounds.bounds.iter().enumerate();
            if !self.collects_values || fields.any(|(n, it)| index.is_multikey(n) && !it.is_all()) {
                return None;
            }
        }
        let fields = grouped.iter().max().map_or(0, |last| last + 1);
        let mut keys = bounds.key_fields(index, ScanOrdering::default());
        // Any other field in the prefix splits the groups, and could leave nothing to skip.
        let is_compact = keys.iter().zip(&bounds.bounds).enumerate().take(fields).all(
            |(n, (key, intervals))| {
                let is_sorted = self.sort.iter().any(|(path, _)| path == key.path);
                grouped.contains(&n) || intervals.is_points() || is_sorted
            },
        );
        let backwards = order::direction(&keys, &self.sort).or_else(|| {
            // Only the order within a group matters, where the grouped fields are constant.
            for (n, key) in keys.iter_mut().enumerate() {
                key.fixed |= grouped.contains(&n);
            }
            order::direction(&keys, &self.sort)
        })?;
        let mut non_null = 0;
        for path in &self.non_null {
            non_null |= 1_u32.checked_shl(u32::try_from(position(path)?).ok()?)?;
        }
        let is_exact = bounds_imply_filter(filter, index, &bounds.bounds);
        let keys =
            DistinctKeys { fields, non_null, collects_values: self.collects_values, is_exact };
        is_compact.then_some((bounds, backwards != self.from_end, keys))
    }
}
