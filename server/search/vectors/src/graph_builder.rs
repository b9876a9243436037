//! Deterministic HNSW construction, directly in the column's output buffer.

use std::collections::HashMap;

use bytes::Bytes;

use crate::column::Records;
use crate::graph::{Beam, Candidate, FANOUT_BITS, GraphLayout, HnswGraph, UNUSED};
use crate::progress::WorkCounter;

/// Appends a graph that has only the edges of `base`, whose nodes must be a prefix of the new ones.
pub fn allocate(
    layout: &GraphLayout,
    base: Option<&HnswGraph<Bytes>>,
    out: &mut Vec<u8>,
    progress: &mut WorkCounter<'_>,
) -> Option<()> {
    const CHUNK: usize = 1 << 16;
    for (index, section) in layout.sections.iter().enumerate() {
        let end = out.len() + section.len();
        let old = base.and_then(|base| base.bytes.get(base.layout.sections.get(index)?.clone()));
        for chunk in old.unwrap_or_default().chunks(CHUNK) {
            progress.spend(CHUNK)?;
            out.extend(chunk);
        }
        while out.len() < end {
            progress.spend(CHUNK)?;
            out.resize(end.min(out.len() + CHUNK), UNUSED);
        }
    }
    Some(())
}

impl HnswGraph<&mut [u8]> {
    /// Inserts all nodes after the first `linked`.
    pub fn build(
        &mut self,
        records: Records<'_>,
        linked: usize,
        width: usize,
        progress: &mut WorkCounter<'_>,
    ) -> Option<()> {
        let distinct = self.chain_duplicates(records, linked, progress)?;
        for node in distinct {
            let beam = Beam {
                records,
                query: records.get(node),
                width: width.max(1),
                max_visits: usize::MAX,
            };
            let top = top_layer(node, self.layout.layers());
            let mut nearest = self.descend(beam, top, progress)?;
            for layer in (0..=top).rev() {
                nearest = self.search(beam, layer, &nearest, |_, _| Some(true), progress)?;
                let neighbors = select(records, &nearest, self.layout.degree(layer), progress)?;
                self.set_neighbors(node, layer, &neighbors);
                for neighbor in neighbors {
                    self.add_edge(records, neighbor, node, layer, progress)?;
                }
            }
        }
        Some(())
    }

    /// Returns the nodes that remain to be linked, shuffled because sorted input gives a poor graph.
    fn chain_duplicates(
        &mut self,
        records: Records<'_>,
        linked: usize,
        progress: &mut WorkCounter<'_>,
    ) -> Option<Vec<u32>> {
        let mut tails = HashMap::with_capacity(self.layout.count);
        let mut distinct = Vec::new();
        for node in 0..self.layout.count as u32 {
            progress.compared(4)?;
            let record = records.get(node);
            let tail = tails.insert((record.code, record.scale.to_bits()), node);
            if (node as usize) < linked.max(1) {
                continue;
            }
            if let Some(tail) = tail {
                self.bytes.as_chunks_mut().0[tail as usize] = node.to_le_bytes();
            } else {
                let last = distinct.len();
                distinct.push(node);
                distinct.swap(last, hash(node) as usize % (last + 1));
            }
        }
        Some(distinct)
    }

    fn add_edge(
        &mut self,
        records: Records<'_>,
        from: u32,
        to: u32,
        layer: usize,
        progress: &mut WorkCounter<'_>,
    ) -> Option<()> {
        let degree = self.layout.degree(layer);
        let mut neighbors = Vec::with_capacity(degree + 1);
        neighbors.extend(self.neighbors(from, layer).chain([to]));
        if neighbors.len() > degree {
            let origin = records.get(from);
            let mut candidates: Vec<_> =
                neighbors.iter().map(|&node| Candidate::new(records, origin, node)).collect();
            candidates.sort_unstable();
            neighbors = select(records, &candidates, degree, progress)?;
        }
        self.set_neighbors(from, layer, &neighbors);
        Some(())
    }

    fn set_neighbors(&mut self, node: u32, layer: usize, neighbors: &[u32]) {
        let list = &mut self.bytes[self.layout.list(node, layer)];
        list.fill(UNUSED);
        for (entry, neighbor) in list.as_chunks_mut().0.iter_mut().zip(neighbors) {
            *entry = neighbor.to_le_bytes();
        }
    }
}

/// HNSW's diversity heuristic: skips a candidate that is nearer to a selected neighbor than to the node.
fn select(
    records: Records<'_>,
    sorted: &[Candidate],
    degree: usize,
    progress: &mut WorkCounter<'_>,
) -> Option<Vec<u32>> {
    let mut selected = Vec::with_capacity(degree);
    for candidate in sorted {
        if selected.len() == degree {
            break;
        }
        progress.compared(selected.len() / 2 + 1)?;
        let record = records.get(candidate.node);
        if selected.iter().all(|&other| Candidate::new(records, record, other).key >= candidate.key)
        {
            selected.push(candidate.node);
        }
    }
    Some(selected)
}

/// A hash chooses the promoted slot of each group, so that periodic data is sampled evenly.
fn top_layer(node: u32, layers: usize) -> usize {
    let is_promoted =
        |slot: u32| (slot ^ hash(slot >> FANOUT_BITS)).is_multiple_of(1 << FANOUT_BITS);
    (1..layers).take_while(|layer| is_promoted(node >> ((layer - 1) * FANOUT_BITS))).count()
}

/// Maps 0 to 0, which promotes node 0 to every layer.
fn hash(value: u32) -> u32 {
    let value = (value ^ value >> 16).wrapping_mul(0x85eb_ca6b);
    let value = (value ^ value >> 13).wrapping_mul(0xc2b2_ae35);
    value ^ value >> 16
}
