//! Random sampling of rows in a number of seeks that is logarithmic in the collection's size.
//!
//! The row after a random key is not a random row, because keys are spread very unevenly: record ids
//! are timestamps, dense within a second and with large gaps between seconds. The sampler instead
//! treats the keys as a binary trie and corrects for its shape by importance sampling (Knuth,
//! "Estimating the Efficiency of Backtrack Programs", 1975):
//!
//! 1. It explores the trie breadth first. Once the frontier has reached its width, it follows one
//!    random child of each node and doubles that child's weight.
//! 2. A subtree becomes a leaf if it has only a few keys, or is a dense run of record ids.
//! 3. The weighted leaves estimate the document count. If the estimate is far from the stored count,
//!    the leaves are not representative, and the search is repeated at twice the width.
//! 4. Rows are drawn from the leaves by weight. A record id without a row is rejected.
//!
//! The sample is exactly uniform if no child was left out, as after a bulk load. If the search or
//! the draws cost about as much as a collection scan, the sampler returns all rows instead. The
//! `$sample` stage follows in either case.

use super::interruptible::scan_rows;
use super::step::ScanContext;
use super::{Hit, Seen, VisitHit, range_after};
use crate::local_failure;
use quire_documents::{Direction, Range};
use quire_errors::Result;
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser};
use quire_query::RandomStream;
use quire_query::pipeline::{Flow, Stopped};
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Maximum number of keys in a leaf that lists them. One seek reads one more.
const LEAF_KEYS_MAX: usize = 16;

/// A run of record ids is dense if at least one in this many has a row.
const SPARSENESS_MAX: u64 = 8;

/// The width of the first search is this plus half the sample size.
const WIDTH_MIN: u64 = 8;

/// The factor by which the estimated document count may differ from the stored one.
const ESTIMATE_ERROR_MAX: f64 = 1.25;

/// The number of draws per sampled row after which the sampler gives up.
const DRAWS_PER_ROW_MAX: u64 = 4 * SPARSENESS_MAX;

/// Seeks and draws that are allowed however small the collection or the sample is.
const ATTEMPTS_MIN: u64 = 128;

/// Maximum number of rows fetched in one batch.
const DRAWS_AT_ONCE: u64 = 64;

/// Estimated memory overhead of a retained key.
const KEY_BYTES: usize = 48;

/// A subtree that has yet to be split, given by its smallest and largest key.
struct Subtree {
    first: Vec<u8>,
    last: Vec<u8>,
    /// The inverse of the probability that the search reaches this subtree.
    weight: f64,
}

enum Candidates {
    Keys(Vec<Vec<u8>>),
    /// Consecutive record ids, not all of which need to have a row.
    Run {
        first: u64,
        length: u64,
    },
}

struct Leaf {
    candidates: Candidates,
    /// The total weight of the candidates in this leaf and in all earlier ones.
    cumulative_weight: f64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Start,
    Search,
    Draw,
    CollectionScan,
}

pub(super) struct RowSampler {
    phase: Phase,
    random: RandomStream,
    /// The number of rows still to return.
    missing: u64,
    returned: Seen,
    documents: u64,
    width: u64,
    frontier: VecDeque<Subtree>,
    /// Keys whose subtrees are never left out. A repeated search protects the first and the last
    /// key, because a bulk load at either end is the usual cause of a wrong estimate.
    protected: Vec<Vec<u8>>,
    leaves: Vec<Leaf>,
    estimated_documents: f64,
    /// True if the current search has left out no subtree.
    is_exhaustive: bool,
    seeks: u64,
    draws_left: u64,
    /// The size of the keys that the current search has retained.
    bytes: usize,
    memory: MemoryCharge,
}

impl RowSampler {
    pub(super) fn new(size: u64, random: RandomStream, memory: &Arc<MemoryBudget>) -> RowSampler {
        RowSampler {
            phase: Phase::Start,
            random,
            missing: size,
            returned: Seen::new(memory),
            documents: 0,
            width: WIDTH_MIN + size / 2,
            frontier: VecDeque::new(),
            protected: Vec::new(),
            leaves: Vec::new(),
            estimated_documents: 0.0,
            is_exhaustive: true,
            seeks: 0,
            draws_left: size.saturating_mul(DRAWS_PER_ROW_MAX).saturating_add(ATTEMPTS_MIN),
            bytes: 0,
            memory: MemoryCharge::new(memory, MemoryUser::Stages),
        }
    }

    /// Visits the sampled rows, each once. Returns why it stopped, or `None` at the end.
    pub(super) fn run(
        &mut self,
        walk: &mut ScanContext<'_>,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        while self.missing > 0 {
            let stopped = match self.phase {
                Phase::Start => self.start(walk).map(|()| None),
                Phase::Search => self.search(walk).map(|()| None),
                Phase::Draw => self.draw(walk, visit),
                Phase::CollectionScan => {
                    (self.frontier, self.leaves) = Default::default();
                    self.memory.hold_anyway(0);
                    let rest = range_after(Range::ALL, walk.after.clone(), Direction::Forward);
                    return walk.rows(&rest, Direction::Forward, &mut |hit: Hit<'_>| {
                        if self.returned.has(hit.row_key) { Ok(Flow::More) } else { visit(hit) }
                    });
                }
            };
            if let Some(stopped) = stopped? {
                return Ok(Some(stopped));
            }
            if walk.slice.is_over() {
                return Ok(Some(Stopped::Yield));
            }
        }
        Ok(None)
    }

    /// Starts a search at the root of the trie.
    fn start(&mut self, walk: &ScanContext<'_>) -> Result<()> {
        self.documents = walk.view.counts(walk.collection).map_err(local_failure)?.documents;
        self.leaves.clear();
        (self.estimated_documents, self.is_exhaustive, self.bytes) = (0.0, true, 0);
        let is_repeated = self.seeks > 0;
        let first = self.seek(walk, &Range::ALL, Direction::Forward, 1)?.pop();
        let Some(first) = first else {
            self.missing = 0;
            return Ok(());
        };
        self.phase = Phase::Search;
        self.explore(walk, (Bound::Unbounded, first), Direction::Backward, 1.0)?;
        if let Some(root) = self.frontier.front().filter(|_| is_repeated) {
            self.protected = vec![root.first.clone(), root.last.clone()];
        }
        Ok(())
    }

    /// Splits the next subtree, or ends the search if none is left.
    fn search(&mut self, walk: &ScanContext<'_>) -> Result<()> {
        let seeks_max = self.documents / LEAF_KEYS_MAX as u64 + ATTEMPTS_MIN;
        if self.seeks > seeks_max || !self.memory.try_hold(self.bytes) {
            self.phase = Phase::CollectionScan;
            return Ok(());
        }
        let Some(Subtree { first, last, mut weight }) = self.frontier.pop_front() else {
            let ratio = self.estimated_documents / self.documents as f64;
            if self.is_exhaustive || ratio.max(ratio.recip()) <= ESTIMATE_ERROR_MAX {
                self.phase = Phase::Draw;
            } else {
                (self.phase, self.width) = (Phase::Start, self.width.saturating_mul(2));
            }
            return Ok(());
        };
        let is_protected = self.protected.iter().any(|key| *key == first || *key == last);
        let middle = branch_point(&first, &last);
        let mut children = vec![
            ((Bound::Excluded(middle.clone()), first), Direction::Backward),
            ((Bound::Included(middle), last), Direction::Forward),
        ];
        if self.frontier.len() as u64 + 2 > self.width && !is_protected {
            children.swap_remove(usize::from(self.random.next_f64() < 0.5));
            (weight, self.is_exhaustive) = (weight * 2.0, false);
        }
        children
            .into_iter()
            .try_for_each(|(ends, towards)| self.explore(walk, ends, towards, weight))
    }

    /// Adds the subtree between the bound `from` and the existing key `to` to the leaves or to the
    /// frontier. `direction` leads from the former to the latter.
    fn explore(
        &mut self,
        walk: &ScanContext<'_>,
        (from, to): (Bound<Vec<u8>>, Vec<u8>),
        direction: Direction,
        weight: f64,
    ) -> Result<()> {
        let range = match direction {
            Direction::Forward => Range { lower: from, upper: Bound::Included(to.clone()) },
            Direction::Backward => Range { lower: Bound::Included(to.clone()), upper: from },
        };
        let keys = self.seek(walk, &range, direction, LEAF_KEYS_MAX + 1)?;
        let (Some(near), Some(further)) = (keys.first(), keys.get(LEAF_KEYS_MAX)) else {
            self.bytes += keys.iter().map(|key| key.len() + KEY_BYTES).sum::<usize>();
            let count = keys.len() as f64;
            self.add_leaf(Candidates::Keys(keys), weight * count, 1.0);
            return Ok(());
        };
        let (first, last) = if *near < to { (near.clone(), to) } else { (to, near.clone()) };
        let sampled =
            distance(near, further).filter(|it| *it <= SPARSENESS_MAX * LEAF_KEYS_MAX as u64);
        // A run cannot be much longer than the collection, and so cannot span two seconds.
        let whole = distance(&first, &last).filter(|it| it / SPARSENESS_MAX <= self.documents);
        if let (Some(sampled), Some(whole), Some(first)) = (sampled, whole, record_id(&first)) {
            let (length, density) = (whole + 1, LEAF_KEYS_MAX as f64 / sampled as f64);
            self.add_leaf(Candidates::Run { first, length }, weight * length as f64, density);
        } else {
            self.bytes += first.len() + last.len() + KEY_BYTES;
            self.frontier.push_back(Subtree { first, last, weight });
        }
        Ok(())
    }

    /// `weight` is the sum over all candidates, of which the fraction `density` have a row.
    fn add_leaf(&mut self, candidates: Candidates, weight: f64, density: f64) {
        self.estimated_documents += weight * density;
        self.leaves.push(Leaf { candidates, cumulative_weight: self.total_weight() + weight });
    }

    fn total_weight(&self) -> f64 {
        self.leaves.last().map_or(0.0, |leaf| leaf.cumulative_weight)
    }

    /// Returns the first row keys in `range`.
    fn seek(
        &mut self,
        walk: &ScanContext<'_>,
        range: &Range,
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>> {
        self.seeks += 1;
        let mut keys = Vec::with_capacity(limit);
        scan_rows(walk.view, (walk.collection, range, direction), &mut |key, _| {
            keys.push(key.to_vec());
            if keys.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        walk.watch.examined(keys.len() as u64, 0);
        Ok(keys)
    }

    /// Draws a batch of candidates, and visits the rows that exist and are new.
    fn draw(
        &mut self,
        walk: &mut ScanContext<'_>,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let count = self.missing.min(DRAWS_AT_ONCE);
        let Some(draws_left) = self.draws_left.checked_sub(count) else {
            self.phase = Phase::CollectionScan;
            return Ok(None);
        };
        self.draws_left = draws_left;
        let keys: Vec<Vec<u8>> = (0..count).filter_map(|_| self.candidate()).collect();
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let (fetched, stopped) = walk.look_up(&keys, &mut |hit: Hit<'_>| {
            if !self.returned.add(hit.row_key)? {
                return Ok(Flow::More);
            }
            self.missing -= 1;
            visit(hit)
        });
        walk.watch.examined(0, fetched as u64);
        stopped
    }

    fn candidate(&self) -> Option<Vec<u8>> {
        let point = self.random.next_f64() * self.total_weight();
        let leaf = self.leaves.partition_point(|leaf| leaf.cumulative_weight <= point);
        let below = |count: u64| self.random.next_u64().checked_rem(count);
        match &self.leaves.get(leaf)?.candidates {
            Candidates::Keys(keys) => keys.get(below(keys.len() as u64)? as usize).cloned(),
            Candidates::Run { first, length } => {
                Some((first + below(*length)?).to_be_bytes().to_vec())
            }
        }
    }
}

fn record_id(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_be_bytes)
}

fn distance(a: &[u8], b: &[u8]) -> Option<u64> {
    Some(record_id(a)?.abs_diff(record_id(b)?))
}

/// Returns `last`, cut off after the first bit in which it differs from the smaller key `first`.
/// The result is greater than `first` and not greater than `last`.
fn branch_point(first: &[u8], last: &[u8]) -> Vec<u8> {
    let shared = first.iter().zip(last).take_while(|(a, b)| a == b).count();
    let mut point: Vec<u8> = last.iter().take(shared + 1).copied().collect();
    if let Some((low, high)) = first.get(shared).zip(point.get_mut(shared)) {
        *high &= u8::MAX << (*low ^ *high).ilog2();
    }
    point
}
