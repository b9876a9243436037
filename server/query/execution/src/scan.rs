//! Collection and index scans that can yield and resume.
//!
//! While suspended, a scan normally keeps only the key to resume from, not an iterator or snapshot.
//! An idle cursor therefore pins nothing, but the scan may see newer data each time it resumes.
//! Documents are passed on by reference, without copying them out of the storage engine.

mod access;
mod count_distinct;
mod covered_scan;
mod interruptible;
mod intersection;
mod morsels;
mod multi_range;
mod parallel;
mod random_seeks;
mod ranges;
mod seek_policy;
mod skip;
mod sort_merge;
mod step;
mod target;
mod text_scores;
mod time_series;

pub use access::ScanAccess;
pub use count_distinct::EntryUse;
pub(crate) use interruptible::scan_index_ranges;
pub(crate) use parallel::{ParallelScan, ScanStep};
pub use skip::SkippedPrefix;
pub use sort_merge::SortedPart;
pub use target::find_again;
pub use time_series::SeriesScan;

use crate::work_stats::{QueryWorkStats, StatsWatch};
use crate::{TimeSlice, Watch, local_failure};
use access::ScanLeaf;
use hashbrown::HashSet;
use quire_bson::DocBuf;
use quire_documents::{Collection, CollectionId, Direction, IndexId, Range, ReadView, Row};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use quire_query::expression::Variables;
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use quire_query::plan::KeyCutoff;
use random_seeks::RowSampler;
use smallvec::SmallVec;
use sort_merge::MergeScan;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use step::ScanContext;
use target::ScanTarget;
use text_scores::TextScores;

/// A row found by a scan, with its key, borrowed from the engine.
#[derive(Clone, Copy, Debug)]
pub struct Hit<'a> {
    pub row_key: &'a [u8],
    pub row: Row<'a>,
}

#[derive(Clone, Debug)]
pub struct OwnedHit {
    pub row_key: Vec<u8>,
    pub revision: Timestamp,
    pub inserted_at: Timestamp,
    pub doc: DocBuf,
}

impl From<Hit<'_>> for OwnedHit {
    fn from(hit: Hit<'_>) -> OwnedHit {
        let Row { revision, inserted_at, doc } = hit.row;
        OwnedHit { row_key: hit.row_key.to_vec(), revision, inserted_at, doc: DocBuf::from(doc) }
    }
}

pub type VisitHit<'s> = dyn FnMut(Hit<'_>) -> Result<Flow> + 's;

/// Memory limit for the row keys retained for deduplication.
const SEEN_BYTES_MAX: usize = 100 << 20;

pub struct Scan {
    target: ScanTarget,
    collection: CollectionId,
    leaves: Vec<ScanLeaf>,
    filter: Arc<Filter>,
    variables: Variables,
    /// The scan's position: the current part of the plan, the key range within it, and the last key
    /// visited.
    leaf: usize,
    range: usize,
    after: Option<Vec<u8>>,
    /// Read-ahead state of a sort-merge scan, retained within a batch.
    merge: Option<MergeScan>,
    /// Row keys already returned. Set only if the scan can visit a document twice.
    seen: Option<Seen>,
    /// The leading results that the consumer has yet to discard.
    skipped: Option<SkippedPrefix>,
    cutoff: Option<KeyCutoff>,
    sampler: Option<Box<RowSampler>>,
    text_scores: Option<Box<TextScores>>,
    memory: Arc<MemoryBudget>,
    _definitions: Option<MemoryCharge>,
    reported: bool,
    /// Statistics on the work done by queries of the same query shape.
    account: Option<Arc<QueryWorkStats>>,
    pins_snapshot: bool,
    /// The snapshot pinned for the whole scan, if it needs one.
    snapshot: Option<ReadView>,
    ended: bool,
}

/// Counts the definitions of a scan's indexes, which an idle cursor keeps after they are dropped.
fn charge_definitions(leaves: &[ScanLeaf], budget: &Arc<MemoryBudget>) -> Option<MemoryCharge> {
    let sizes = leaves.iter().flat_map(ScanLeaf::indexes).map(|index| {
        (index.id, index.spec.document.as_bytes().len() + index.spec.kind.memory_bytes())
    });
    let large: BTreeMap<_, _> =
        sizes.filter(|(_, bytes)| *bytes > Collection::NEGLIGIBLE_DEFINITION_BYTES).collect();
    if large.is_empty() {
        return None;
    }

    let mut charge = MemoryCharge::new(budget, MemoryUser::Cursors);
    charge.hold_anyway(large.values().sum());
    Some(charge)
}

/// A row key retained for deduplication. Record ids and typical `_id`s are stored inline.
type RepeatableKey = SmallVec<u8, 24>;

struct Seen {
    keys: HashSet<RepeatableKey>,
    bytes: usize,
    memory: MemoryCharge,
}

/// Bytes that the deduplication set may grow by before it is charged to the memory budget.
const SEEN_BYTES_AHEAD: usize = 256 << 10;

impl Seen {
    fn new(memory: &Arc<MemoryBudget>) -> Seen {
        let memory = MemoryCharge::new(memory, MemoryUser::Stages);
        Seen { keys: HashSet::new(), bytes: 0, memory }
    }

    fn has(&self, row_key: &[u8]) -> bool {
        self.keys.contains(row_key)
    }

    /// Records a row key. Returns true if it is new.
    fn add(&mut self, row_key: &[u8]) -> Result<bool> {
        if self.has(row_key) {
            return Ok(false);
        }
        self.bytes += row_key.len() + 48;
        check_seen_bytes(self.bytes)?;
        if self.bytes > self.memory.bytes().saturating_add(SEEN_BYTES_AHEAD) {
            self.memory.hold(self.bytes)?;
        }
        Ok(self.keys.insert(RepeatableKey::from(row_key)))
    }
}

fn check_seen_bytes(bytes: usize) -> Result<()> {
    if bytes > SEEN_BYTES_MAX {
        return Err(CommandError::new(
            Code::QueryExceededMemoryLimitNoDiskUseAllowed,
            "the scan exceeded its memory limit for deduplicating documents; use a \
             non-multikey index or a more selective filter",
        ));
    }
    Ok(())
}

impl Scan {
    pub fn new(
        collection: &Collection,
        access: ScanAccess,
        filter: Arc<Filter>,
        memory: &Arc<MemoryBudget>,
    ) -> Scan {
        let pins_snapshot = matches!(
            access,
            ScanAccess::Index { pins_snapshot: true, .. } | ScanAccess::Sample { .. }
        );
        let (leaves, repeats) = access.into_leaves();
        Scan {
            target: ScanTarget::of(collection, &leaves),
            _definitions: charge_definitions(&leaves, memory),
            collection: collection.id,
            leaves,
            filter,
            variables: Variables::default(),
            leaf: 0,
            range: 0,
            after: None,
            merge: None,
            seen: repeats.then(|| Seen::new(memory)),
            skipped: None,
            cutoff: None,
            sampler: None,
            text_scores: None,
            memory: memory.clone(),
            reported: false,
            account: None,
            pins_snapshot,
            snapshot: None,
            ended: false,
        }
    }

    /// Sets the per-query-shape statistics to which the scan adds its work.
    #[must_use]
    pub fn accounted(self, account: Option<Arc<QueryWorkStats>>) -> Scan {
        Scan { account, ..self }
    }

    #[must_use]
    pub fn with_variables(self, variables: Variables) -> Scan {
        Scan { variables, ..self }
    }

    /// Lets the scan return placeholders for the results that the consumer skips.
    #[must_use]
    pub fn skipping(self, skipped: Option<SkippedPrefix>) -> Scan {
        Scan { skipped, ..self }
    }

    /// Lets the scan omit documents that the consumer's top-k sort would discard.
    #[must_use]
    pub fn with_cutoff(self, cutoff: Option<KeyCutoff>) -> Scan {
        // A document that has displaced others must still exist when it is fetched.
        Scan { pins_snapshot: self.pins_snapshot || cutoff.is_some(), cutoff, ..self }
    }

    /// Fails if the scan's collection, index or position in a capped collection was removed since
    /// the last step.
    pub fn resume(&mut self, view: &ReadView) -> Result<()> {
        self.target.check(view.catalog())?;
        if self.seen.is_none() && self.target.is_multikey_now(view.catalog()) {
            self.seen = Some(Seen::new(&self.memory));
        }
        let rows = matches!(self.leaves.get(self.leaf), Some(ScanLeaf::Rows { .. }));
        match &self.after {
            Some(after) if rows && self.target.evicts => {
                let found = view.get_row(self.collection, after, &mut |_| {});
                let still_there = found.map_err(local_failure)?;
                if still_there { Ok(()) } else { Err(position_lost(after)) }
            }
            _ => Ok(()),
        }
    }

    /// Creates a second scan for the same query, with another plan and filter. `$indexStats` counts
    /// the two scans as one use.
    pub(crate) fn with_plan(
        &mut self,
        collection: &Collection,
        access: ScanAccess,
        filter: Arc<Filter>,
    ) -> Scan {
        let reported = std::mem::replace(&mut self.reported, true);
        let variables = self.variables.clone();
        let scan = Scan::new(collection, access, filter, &self.memory);
        Scan { reported, variables, account: self.account.clone(), ..scan }
    }

    pub(crate) fn collection(&self) -> CollectionId {
        self.collection
    }

    pub(crate) fn filter(&self) -> &Arc<Filter> {
        &self.filter
    }

    /// Returns true if this is a forward scan over `_id` ranges.
    pub(crate) fn is_by_id(&self) -> bool {
        match self.leaves.as_slice() {
            [rows @ ScanLeaf::Rows { direction: Direction::Forward, .. }] => {
                rows.is_on_rows_by_id()
            }
            [ScanLeaf::Index { index, direction: Direction::Forward, .. }] => {
                index.is_on_id() && index.spec.order.collation().is_none()
            }
            _ => false,
        }
    }

    /// Returns true if the collection is clustered, so record ids are derived from `_id`.
    pub fn is_clustered(&self) -> bool {
        self.target.is_clustered
    }

    /// Lets a finished scan continue with rows appended since. Only applies to capped collections.
    pub fn resume_tailing(&mut self) {
        if self.ended && self.target.evicts {
            self.ended = false;
            self.leaf = self.leaves.len().saturating_sub(1);
            self.range = self.leaves.last().map_or(0, |leaf| leaf.len().saturating_sub(1));
        }
    }

    /// Resumes the scan and visits matching rows. `wanted` is the minimum number of rows that the
    /// caller expects to consume.
    pub fn run(
        &mut self,
        view: &ReadView,
        watch: &dyn Watch,
        slice: &mut TimeSlice,
        wanted: u64,
        visit: &mut VisitHit<'_>,
    ) -> Result<Stopped> {
        if self.pins_snapshot && self.snapshot.is_none() {
            self.snapshot = Some(view.clone());
        }
        let snapshot = self.snapshot.clone();
        let view = snapshot.as_ref().unwrap_or(view);
        if !std::mem::replace(&mut self.reported, true) {
            self.report_indexes(view, watch);
        }
        let account = self.account.clone();
        let accounted = account.as_deref().map(|account| StatsWatch { watch, account });
        let watch = accounted.as_ref().map_or(watch, |accounted| accounted as &dyn Watch);
        while !self.ended {
            watch.check()?;
            if slice.is_over() {
                return Ok(Stopped::Yield);
            }
            let Some(leaf) = self.leaves.get(self.leaf).filter(|leaf| self.range < leaf.len())
            else {
                self.leaf += 1;
                self.range = 0;
                self.ended = self.leaf >= self.leaves.len();
                continue;
            };
            let after = self.after.clone();
            let rest = |ranges: &[Range], direction| {
                let range = ranges.get(self.range).cloned().unwrap_or_else(Range::empty);
                range_after(range, after, direction)
            };
            let mut walk = ScanContext {
                view,
                collection: self.collection,
                filter: &self.filter,
                variables: &self.variables,
                watch,
                slice: &mut *slice,
                wanted,
                seen: &mut self.seen,
                after: &mut self.after,
                records_end: self.target.evicts,
                checks: leaf.checks(),
                key_filter: leaf.key_filter(),
                cutoff: self.cutoff.as_mut(),
                examined: 0,
            };
            let stopped = match leaf {
                ScanLeaf::Rows { ranges, direction } => {
                    walk.rows(&rest(ranges, *direction), *direction, visit)?
                }
                ScanLeaf::Index { index, ranges, direction, entry_use, .. } => {
                    let ranges = (&**index, &**ranges, *direction);
                    let skipped = &mut self.skipped;
                    walk.skip_then_scan(ranges, skipped, *entry_use, &mut self.range, visit)?
                }
                ScanLeaf::Series(series) => series.run(&mut walk, visit)?,
                ScanLeaf::Sample { size, random } => {
                    let begin = || Box::new(RowSampler::new(*size, random.clone(), &self.memory));
                    self.sampler.get_or_insert_with(begin).run(&mut walk, visit)?
                }
                ScanLeaf::FastCount => walk.fast_count(visit)?,
                ScanLeaf::Merged { parts, direction } => {
                    let merge = match self.merge.take() {
                        Some(merge) if merge.is_valid_for(view)? => merge,
                        _ => MergeScan::begin(parts, *direction, &walk)?,
                    };
                    let merge = self.merge.insert(merge);
                    let stopped = merge.run(parts, &mut walk, visit)?;
                    if stopped != Some(Stopped::Yield) {
                        self.merge = None;
                    }
                    stopped
                }
                ScanLeaf::Intersection(parts) => walk.intersection(parts, visit)?,
                ScanLeaf::Lookups { id_keys } => {
                    let id_keys = id_keys.get(self.range..).unwrap_or_default();
                    walk.lookups(id_keys, &mut self.range, visit)?
                }
            };
            match stopped {
                Some(stopped) => return Ok(stopped),
                None => self.end_range(),
            }
        }
        (self.snapshot, self.sampler) = (None, None);
        Ok(Stopped::End)
    }

    /// Records one use of each index that the scan reads, for `$indexStats`.
    fn report_indexes(&self, view: &ReadView, watch: &dyn Watch) {
        let collection = view.catalog().collection(self.collection);
        let id_index = collection.and_then(|collection| collection.id_index());
        let mut reported: Vec<IndexId> = Vec::new();
        for leaf in &self.leaves {
            for index in leaf.indexes().chain(id_index.filter(|_| leaf.is_on_rows_by_id())) {
                if !reported.contains(&index.id) {
                    reported.push(index.id);
                    watch.uses(index);
                }
            }
        }
    }

    /// Advances to the next range. The position in the last range is retained for tailable cursors.
    fn end_range(&mut self) {
        let is_last_leaf = self.leaf + 1 == self.leaves.len();
        let is_last = |leaf: &ScanLeaf| self.range + 1 == leaf.len();
        if is_last_leaf && self.leaves.get(self.leaf).is_some_and(is_last) {
            self.ended = true;
        } else {
            self.range += 1;
            self.after = None;
        }
    }
}

/// Returns the part of `range` that follows the key `after`.
fn range_after(mut range: Range, after: Option<Vec<u8>>, direction: Direction) -> Range {
    if let Some(after) = after {
        let bound = Bound::Excluded(after);
        match direction {
            Direction::Forward => range.lower = bound,
            Direction::Backward => range.upper = bound,
        }
    }
    range
}

/// Returns the `CappedPositionLost` error, for a scan whose current document was evicted from a
/// capped collection.
fn position_lost(after: &[u8]) -> CommandError {
    let number = after.try_into().map_or(0, u64::from_be_bytes);
    CommandError::new(
        Code::CappedPositionLost,
        format!(
            "CollectionScan died due to position in capped collection being deleted. Last seen \
             record id: RecordId({number})"
        ),
    )
}
