//! The query planner: chooses an access path as a function of the filter, the sort and the indexes.
//!
//! A plan specifies which keys to scan. The filter is rechecked on every document, so index bounds
//! may be too wide but never too narrow. Candidate plans are ranked by fixed rules, and by counting
//! keys where the rules cannot decide. Equalities on `_id` become point lookups. A clustered
//! collection is stored in `_id` order, so it also serves as its own index for ranges and sorts.

mod bounds;
mod candidate_plan;
mod choose;
mod cost;
mod covered;
mod description;
mod distinct;
mod exact_bounds;
mod explain;
mod expr_bounds;
mod geospatial;
mod hint;
mod hinted;
mod implication;
mod interval;
mod key_checks;
mod key_cutoff;
mod key_filter;
mod needed_fields;
mod or_to_in;
mod order;
mod predicates;
mod ranges;
mod scan;
mod text;
mod time_series;
mod wildcard;

pub use choose::{candidates, choose};
pub use cost::{IndexStatistics, PlanTrial};
pub use covered::CoveredFields;
pub use description::IndexDescription;
pub use distinct::{DistinctEntry, DistinctKeys, DistinctScanRequest};
pub use hint::Hint;
pub use key_checks::KeyChecks;
pub use key_cutoff::KeyCutoff;
pub use key_filter::KeyFilter;
pub use needed_fields::NeededFields;
pub use predicates::KEY_PATTERN_BYTES_MAX;
pub use time_series::{BlockMatch, SeriesFields, SeriesReduction, time_range};

use interval::Intervals;
use quire_bson::{DocBuf, RawDoc};
use quire_collation::ValueOrder;
use quire_keys::{IndexField, IndexSpec, Range};
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct QueryPlan {
    pub access: AccessPath,
    /// True if the access path returns documents in the requested sort order.
    pub provides_sort: bool,
}

/// The access method of a plan. Ranges are disjoint and in key order; a backward scan traverses
/// them in reverse.
#[derive(Clone, Debug)]
pub enum AccessPath {
    /// No document can match.
    Nothing,
    /// A collection scan, in `_id` order if a sort or hint requires it and otherwise in natural
    /// order.
    Rows {
        backwards: bool,
        by_id: bool,
    },
    /// Point lookups by encoded `_id`, in ascending order.
    RowLookups {
        keys: Vec<Vec<u8>>,
        backwards: bool,
        bounds: VisitedBounds,
    },
    /// Range scans over the primary key.
    RowRanges {
        ranges: Vec<Range>,
        backwards: bool,
        bounds: VisitedBounds,
    },
    Index(IndexScan),
    /// A sort-merge of index scans, ordered by the key suffix after each scan's prefix.
    Merged(Vec<MergedScan>),
    /// Index intersection. Each scan has equality bounds on all fields, so its entries are in
    /// primary key order.
    Intersection(Vec<MergedScan>),
    /// The deduplicated union of several access paths.
    Union(Vec<AccessPath>),
}

/// One input of a sort-merge or intersection of index scans.
#[derive(Clone, Debug)]
pub struct MergedScan {
    pub scan: IndexScan,
    /// The prefix shared by all keys of this scan.
    pub prefix: Vec<u8>,
}

#[derive(Clone, Debug)]
pub struct IndexScan {
    pub index: usize,
    /// The index key ranges to scan, without the storage prefix.
    pub ranges: Vec<Range>,
    /// Index bounds that the key ranges cannot express, and that are therefore checked on each key.
    pub checks: KeyChecks,
    pub backwards: bool,
    /// True if several index entries can refer to one document, so results must be deduplicated.
    pub repeats: bool,
    /// For a covered query, the fields to read from index entries instead of documents.
    pub covered_fields: Option<CoveredFields>,
    pub bounds: VisitedBounds,
}

/// The index bounds of a scan, retained for `explain`.
#[derive(Clone, Debug)]
pub struct VisitedBounds {
    spec: Arc<IndexSpec>,
    intervals: Vec<Intervals>,
    backwards: bool,
}

impl VisitedBounds {
    /// Returns the index fields. For a wildcard index, they include the concrete path being
    /// scanned.
    pub fn fields(&self) -> &[IndexField] {
        &self.spec.fields
    }

    /// Returns the `indexBounds` document for `explain`.
    pub fn to_bson(&self) -> DocBuf {
        explain::bounds(&self.spec, &self.intervals, self.backwards)
    }
}

/// Planner inputs other than the filter, the sort and the indexes.
#[derive(Clone, Debug)]
pub struct PlanOptions<'a> {
    /// The namespace (`db.collection`), for error messages.
    pub namespace: &'a str,
    /// True if rows are keyed by `_id`. Otherwise they are keyed by insertion order, and `_id_` is
    /// a secondary index.
    pub clustered: bool,
    /// True if documents can be looked up by `_id` encoded without a collation.
    pub id_lookups: bool,
    /// True if geospatial proximity queries may run without an index, as on time series
    /// collections.
    pub near_without_index: bool,
    pub hint: Option<&'a Hint>,
    pub min: Option<RawDoc<'a>>,
    pub max: Option<RawDoc<'a>>,
    /// The number of documents after which the query stops. A limit favours plans that return
    /// documents already sorted.
    pub wanted: Option<u64>,
    /// The fields that the query reads, if it does not need whole documents.
    pub needed: Option<&'a NeededFields>,
    /// True if the caller does not depend on the order of results, other than a requested sort.
    pub ignores_order: bool,
    /// A source of key counts for cost estimation.
    pub numbers: Option<&'a dyn IndexStatistics>,
    pub sort_order: &'a ValueOrder,
}

impl QueryPlan {
    fn collection(backwards: bool, provides_sort: bool) -> QueryPlan {
        QueryPlan { access: AccessPath::Rows { backwards, by_id: false }, provides_sort }
    }
}

#[cfg(test)]
mod tests;
