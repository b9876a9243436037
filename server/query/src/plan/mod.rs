//! Choosing how to find the documents of a filter: a pure function of filter, sort and indexes.
//!
//! Owns the plan. A plan says which keys to visit; the filter is checked on every document it leads
//! to, so bounds may hold too much but never too little. The choice follows fixed rules, best first (see
//! [`way::Rank`]), and counts where they cannot know which way is shorter ([`measure`]). Collections are
//! clustered by `_id` unless told otherwise, so conditions on `_id` are served by the rows themselves.

mod alternatives;
mod bounds;
mod candidate;
mod choose;
mod covered;
mod description;
mod expressed;
mod hint;
mod hinted;
mod implied;
mod interval;
mod key_checks;
mod key_filter;
mod measure;
mod needed;
mod order;
mod place;
mod proof;
mod ranges;
mod scan;
mod show;
mod text;
mod way;
mod wildcard;

pub use choose::{candidates, choose};
pub use covered::ToldFields;
pub use description::IndexDescription;
pub use hint::Hint;
pub use key_checks::KeyChecks;
pub use key_filter::KeyFilter;
pub use measure::{IndexNumbers, PlanTrial};
pub use needed::NeededFields;

use interval::Intervals;
use quire_bson::{DocBuf, RawDoc};
use quire_collation::ValueOrder;
use quire_keys::{IndexField, IndexSpec, Range};
use std::sync::Arc;

/// How to find the documents of a query.
#[derive(Clone, Debug)]
pub struct QueryPlan {
    pub access: AccessPath,
    /// The documents come in the order of the sort.
    pub provides_sort: bool,
}

/// Where to look. Ranges are in key order and do not overlap; a backwards scan takes the last one
/// first, each from its end.
#[derive(Clone, Debug)]
pub enum AccessPath {
    /// No document can match.
    Nothing,
    /// All rows: in the order of their `_id`s, which a sort or a hint asks for, or in natural order.
    Rows {
        backwards: bool,
        by_id: bool,
    },
    /// The rows with these keys (encoded `_id`s), ascending.
    RowLookups {
        keys: Vec<Vec<u8>>,
        backwards: bool,
        bounds: VisitedBounds,
    },
    /// The rows in these ranges of keys.
    RowRanges {
        ranges: Vec<Range>,
        backwards: bool,
        bounds: VisitedBounds,
    },
    Index(IndexScan),
    /// Scans side by side: the keys of all are in one order behind what each scan's own keys begin with.
    Merged(Vec<MergedScan>),
    /// What all of these find. Each has one value in all fields of its index, so its keys are in the order of their
    /// rows.
    Intersection(Vec<MergedScan>),
    /// What any of these finds, each document once.
    Union(Vec<AccessPath>),
}

/// One of several scans whose keys are visited in their common order.
#[derive(Clone, Debug)]
pub struct MergedScan {
    pub scan: IndexScan,
    /// What all of its keys begin with.
    pub prefix: Vec<u8>,
}

/// A scan of one index.
#[derive(Clone, Debug)]
pub struct IndexScan {
    /// The position in the list of indexes that was given.
    pub index: usize,
    /// Relative to the index: they begin with the first field's bytes. Unbounded ends are the ends
    /// of the index.
    pub ranges: Vec<Range>,
    /// What the ranges leave open of the bounds.
    pub checks: KeyChecks,
    pub backwards: bool,
    /// A document may be found more than once; only its first finding counts.
    pub repeats: bool,
    /// What its entries tell of the documents, where that is all that anybody looks at.
    pub told: Option<ToldFields>,
    pub bounds: VisitedBounds,
}

/// The values that a scan visits, kept for explain.
#[derive(Clone, Debug)]
pub struct VisitedBounds {
    spec: Arc<IndexSpec>,
    /// One set for each field.
    intervals: Vec<Intervals>,
    backwards: bool,
}

impl VisitedBounds {
    /// The fields of the index, which for a wildcard has the path of the scan.
    pub fn fields(&self) -> &[IndexField] {
        &self.spec.fields
    }

    /// Explain's `indexBounds`.
    pub fn to_bson(&self) -> DocBuf {
        show::bounds(&self.spec, &self.intervals, self.backwards)
    }
}

/// What a plan depends on besides filter, sort and indexes.
#[derive(Clone, Debug)]
pub struct PlanOptions<'a> {
    /// For error messages: `db.collection`.
    pub namespace: &'a str,
    /// Rows are keyed by `_id`; otherwise by insertion, and `_id_` is among the indexes.
    pub clustered: bool,
    /// The natural order of a clustered collection is that of `_id`, and so is that of equal keys in its
    /// indexes.
    pub natural_by_id: bool,
    /// What is near is found without an index too, as in a time series.
    pub near_without_index: bool,
    pub hint: Option<&'a Hint>,
    pub min: Option<RawDoc<'a>>,
    pub max: Option<RawDoc<'a>>,
    /// The query stops after so many documents, so finding them in order is worth more.
    pub wanted: Option<u64>,
    /// What is looked at of the documents that are found, if that may be less than all.
    pub needed: Option<&'a NeededFields>,
    /// Nobody sees in what order they come, unless it is sorted.
    pub any_order: bool,
    /// Who can tell how many keys a plan visits.
    pub numbers: Option<&'a dyn IndexNumbers>,
    /// The order of values that the sort asks for.
    pub sort_order: &'a ValueOrder,
}

impl QueryPlan {
    fn collection(backwards: bool, provides_sort: bool) -> QueryPlan {
        QueryPlan { access: AccessPath::Rows { backwards, by_id: false }, provides_sort }
    }
}

#[cfg(test)]
mod tests;
