//! The layout and traversal of an [HNSW](https://arxiv.org/abs/1603.09320) graph.
//!
//! Each layer is an array of fixed-size adjacency lists. One of every 16 consecutive slots is
//! promoted to the next layer, so a node's slot needs no lookup. Node 0 is in every layer.
//!
//! Duplicates would fill each other's lists and trap a search. Only the first is linked; the others
//! form a chain from it, in an array that precedes the layers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use crate::codec::Record;
use crate::column::Records;
use crate::kernels::prefetch;
use crate::progress::WorkCounter;

pub const FANOUT_BITS: usize = 4;
/// Fills unused entries, which then read as a node beyond the column.
pub const UNUSED: u8 = 0xff;

pub fn read_u32(bytes: &[u8], index: u32) -> Option<u32> {
    bytes.as_chunks().0.get(index as usize).copied().map(u32::from_le_bytes)
}

pub struct GraphLayout {
    pub count: usize,
    edges: usize,
    /// The byte ranges of the duplicate chains, then of each layer from the bottom.
    pub sections: Vec<Range<usize>>,
}

impl GraphLayout {
    pub fn new(count: usize, edges: usize) -> Self {
        let mut layout = Self { count, edges, sections: Vec::new() };
        layout.sections.push(0..count * 4);
        let mut slots = count;
        while slots > 1 {
            let start = layout.size();
            layout.sections.push(start..start + slots * 4 * layout.degree(layout.layers()));
            slots = slots.div_ceil(1 << FANOUT_BITS);
        }
        layout
    }

    pub fn size(&self) -> usize {
        self.sections.last().map_or(0, |section| section.end)
    }

    pub fn layers(&self) -> usize {
        self.sections.len() - 1
    }

    pub fn degree(&self, layer: usize) -> usize {
        if layer == 0 { self.edges * 2 } else { self.edges }
    }

    pub fn list(&self, node: u32, layer: usize) -> Range<usize> {
        let size = self.degree(layer) * 4;
        self.sections.get(layer + 1).map_or(0..0, |section| {
            let start = section.start + (node as usize >> (layer * FANOUT_BITS)) * size;
            start..start + size
        })
    }
}

/// Ordered by distance, then by node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidate {
    /// An integer that sorts like the distance.
    pub key: i64,
    pub node: u32,
}

impl Candidate {
    #[inline]
    pub fn new(records: Records<'_>, query: Record<'_>, node: u32) -> Self {
        let bits = records.distance(query, node).to_bits() as i64;
        Self { key: bits ^ (bits >> 63 & i64::MAX), node }
    }
}

/// Retains the nearest `width` candidates.
pub struct Nearest {
    heap: BinaryHeap<Candidate>,
    width: usize,
}

impl Nearest {
    pub fn new(width: usize) -> Self {
        Self { heap: BinaryHeap::new(), width }
    }

    fn admits(&self, candidate: Candidate) -> bool {
        self.heap.len() < self.width || self.heap.peek().is_some_and(|worst| candidate <= *worst)
    }

    pub fn offer(&mut self, candidate: Candidate) {
        if self.heap.len() < self.width {
            self.heap.push(candidate);
        } else if let Some(mut worst) = self.heap.peek_mut()
            && candidate < *worst
        {
            *worst = candidate;
        }
    }

    pub fn into_sorted(self) -> Vec<Candidate> {
        let mut candidates = self.heap.into_vec();
        candidates.sort_unstable();
        candidates
    }
}

/// The parameters of a beam search.
#[derive(Clone, Copy)]
pub struct Beam<'a> {
    pub records: Records<'a>,
    pub query: Record<'a>,
    pub width: usize,
    pub max_visits: usize,
}

pub struct HnswGraph<B> {
    pub layout: GraphLayout,
    pub bytes: B,
}

impl<B: AsRef<[u8]>> HnswGraph<B> {
    pub fn neighbors(&self, node: u32, layer: usize) -> impl Iterator<Item = u32> {
        let list = self.bytes.as_ref().get(self.layout.list(node, layer)).unwrap_or_default();
        let nodes = list.as_chunks().0.iter().copied().map(u32::from_le_bytes);
        nodes.take_while(|&node| (node as usize) < self.layout.count)
    }

    pub fn next_duplicate(&self, node: u32) -> Option<u32> {
        read_u32(self.bytes.as_ref(), node)
            .filter(|&next| next > node && (next as usize) < self.layout.count)
    }

    /// Returns the entry points into `layer`.
    pub fn descend(
        &self,
        beam: Beam<'_>,
        layer: usize,
        progress: &mut WorkCounter<'_>,
    ) -> Option<Vec<Candidate>> {
        // A greedy descent, of width 1, too often ends in the wrong cluster.
        let beam = Beam { width: 4, max_visits: usize::MAX, ..beam };
        let mut entries = vec![Candidate::new(beam.records, beam.query, 0)];
        for layer in (layer + 1..self.layout.layers()).rev() {
            entries = self.search(beam, layer, &entries, |_, _| Some(true), progress)?;
        }
        Some(entries)
    }

    /// Returns the nearest accepted nodes in order, or no nodes if the search exceeds `max_visits`.
    /// Rejected nodes are traversed, so that a filter cannot disconnect the graph.
    pub fn search(
        &self,
        beam: Beam<'_>,
        layer: usize,
        entries: &[Candidate],
        accept: impl Fn(u32, &mut WorkCounter<'_>) -> Option<bool>,
        progress: &mut WorkCounter<'_>,
    ) -> Option<Vec<Candidate>> {
        let shift = layer * FANOUT_BITS;
        let mut visited = vec![0u64; (self.layout.count >> shift) / 64 + 1];
        let mut first_visit = |node: &u32| {
            let slot = *node as usize >> shift;
            let (word, bit) = (&mut visited[slot / 64], 1 << (slot % 64));
            std::mem::replace(word, *word | bit) & bit == 0
        };
        let mut nearest = Nearest::new(beam.width);
        let mut frontier = BinaryHeap::new();
        let mut batch: Vec<u32> =
            entries.iter().map(|entry| entry.node).filter(&mut first_visit).collect();
        let mut visits = 0;
        while visits <= beam.max_visits {
            visits += batch.len();
            progress.compared(batch.len() + 1)?;
            batch.iter().for_each(|&node| prefetch(beam.records.raw(node)));
            for node in batch.drain(..) {
                let candidate = Candidate::new(beam.records, beam.query, node);
                if nearest.admits(candidate) {
                    frontier.push(Reverse(candidate));
                    if accept(node, progress)? {
                        nearest.offer(candidate);
                    }
                }
            }
            let Some(Reverse(next)) = frontier.pop().filter(|next| nearest.admits(next.0)) else {
                return Some(nearest.into_sorted());
            };
            batch.extend(self.neighbors(next.node, layer).filter(&mut first_visit));
        }
        Some(Vec::new())
    }
}
