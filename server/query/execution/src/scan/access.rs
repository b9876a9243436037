//! Access paths: the key ranges that a plan scans, in scan order.

use super::count_distinct::EntryUse;
use super::sort_merge::SortedPart;
use super::time_series::SeriesScan;
use quire_documents::{Direction, Index, Range};
use quire_query::RandomStream;
use quire_query::plan::{KeyChecks, KeyFilter};
use std::sync::Arc;

/// The access path of a query.
#[derive(Clone, Debug)]
pub enum ScanAccess {
    Rows {
        ranges: Vec<Range>,
        direction: Direction,
    },
    /// Point lookups by `_id`.
    Lookups {
        id_keys: Vec<Vec<u8>>,
    },
    /// Scans an index and fetches the rows. `repeats` is true if a document can appear more than
    /// once.
    Index {
        index: Arc<Index>,
        ranges: Vec<Range>,
        /// Additional conditions on keys within the ranges.
        checks: KeyChecks,
        /// Filter evaluated on index entries before fetching their rows.
        key_filter: Option<KeyFilter>,
        direction: Direction,
        repeats: bool,
        entry_use: EntryUse,
        /// Whether the whole scan reads from one snapshot. Otherwise a concurrently updated
        /// document could move in the index and appear twice or not at all, unlike in a collection
        /// scan.
        pins_snapshot: bool,
    },
    /// Merges index ranges that are each sorted by the same key suffix.
    Merged {
        parts: Vec<SortedPart>,
        direction: Direction,
        repeats: bool,
    },
    /// Index intersection: the rows present in all of these ranges, each of which covers a single
    /// index key.
    Intersection(Vec<SortedPart>),
    /// The collection scan of a time series.
    Series(Arc<SeriesScan>),
    /// Answers a count from the collection's stored document count, without scanning.
    FastCount,
    /// Finds `size` random rows by seeks. May return all rows instead.
    Sample {
        size: u64,
        random: RandomStream,
    },
    /// Runs each branch in turn and removes duplicate documents.
    Union(Vec<ScanAccess>),
}

#[derive(Clone, Debug)]
pub(super) enum ScanLeaf {
    Rows {
        ranges: Arc<[Range]>,
        direction: Direction,
    },
    Lookups {
        id_keys: Arc<[Vec<u8>]>,
    },
    Index {
        index: Arc<Index>,
        ranges: Arc<[Range]>,
        checks: KeyChecks,
        key_filter: Option<KeyFilter>,
        direction: Direction,
        entry_use: EntryUse,
    },
    Series(Arc<SeriesScan>),
    FastCount,
    Sample {
        size: u64,
        random: RandomStream,
    },
    Merged {
        parts: Arc<[SortedPart]>,
        direction: Direction,
    },
    Intersection(Arc<[SortedPart]>),
}

impl ScanLeaf {
    /// Returns the indexes that this part of the scan reads, possibly with repeats.
    pub(super) fn indexes(&self) -> impl Iterator<Item = &Arc<Index>> {
        let index = match self {
            ScanLeaf::Index { index, .. } => Some(index),
            _ => None,
        };
        let parts = match self {
            ScanLeaf::Merged { parts, .. } | ScanLeaf::Intersection(parts) => &**parts,
            _ => &[],
        };
        index.into_iter().chain(parts.iter().map(|part| &part.index))
    }

    /// Returns the conditions that must be checked on each index key because the scanned key ranges
    /// cannot express them.
    pub(super) fn checks(&self) -> Option<&KeyChecks> {
        match self {
            ScanLeaf::Index { checks, .. } if !checks.is_empty() => Some(checks),
            _ => None,
        }
    }

    pub(super) fn key_filter(&self) -> Option<&KeyFilter> {
        match self {
            ScanLeaf::Index { key_filter, .. } => key_filter.as_ref(),
            _ => None,
        }
    }

    /// Returns true if this scan reads selected rows by primary key, which counts as using the
    /// `_id` index.
    pub(super) fn is_on_rows_by_id(&self) -> bool {
        match self {
            ScanLeaf::Rows { ranges, .. } => ranges.first() != Some(&Range::ALL),
            ScanLeaf::Lookups { .. } => true,
            _ => false,
        }
    }

    /// Returns the number of ranges or `_id`s to visit.
    pub(super) fn len(&self) -> usize {
        match self {
            ScanLeaf::Rows { ranges, .. } | ScanLeaf::Index { ranges, .. } => ranges.len(),
            ScanLeaf::Merged { .. }
            | ScanLeaf::Intersection(_)
            | ScanLeaf::Series(_)
            | ScanLeaf::Sample { .. }
            | ScanLeaf::FastCount => 1,
            ScanLeaf::Lookups { id_keys } => id_keys.len(),
        }
    }
}

impl ScanAccess {
    pub fn everything(direction: Direction) -> ScanAccess {
        ScanAccess::Rows { ranges: vec![Range::ALL], direction }
    }

    /// Splits the access path into parts that are scanned in sequence. Also returns whether a
    /// document can appear more than once.
    pub(super) fn into_leaves(self) -> (Vec<ScanLeaf>, bool) {
        match self {
            ScanAccess::Rows { ranges, direction } => {
                (vec![ScanLeaf::Rows { ranges: ranges.into(), direction }], false)
            }
            ScanAccess::Lookups { id_keys } => {
                (vec![ScanLeaf::Lookups { id_keys: id_keys.into() }], false)
            }
            ScanAccess::Index {
                index,
                ranges,
                checks,
                key_filter,
                direction,
                repeats,
                entry_use,
                pins_snapshot: _,
            } => {
                let ranges = ranges.into();
                let leaf =
                    ScanLeaf::Index { index, ranges, checks, key_filter, direction, entry_use };
                (vec![leaf], repeats)
            }
            ScanAccess::Series(series) => (vec![ScanLeaf::Series(series)], false),
            ScanAccess::Sample { size, random } => (vec![ScanLeaf::Sample { size, random }], false),
            ScanAccess::FastCount => (vec![ScanLeaf::FastCount], false),
            ScanAccess::Merged { parts, direction, repeats } => {
                (vec![ScanLeaf::Merged { parts: parts.into(), direction }], repeats)
            }
            ScanAccess::Intersection(parts) => (vec![ScanLeaf::Intersection(parts.into())], false),
            ScanAccess::Union(branches) => {
                let leaves = branches.into_iter().flat_map(|branch| branch.into_leaves().0);
                (leaves.collect(), true)
            }
        }
    }
}
