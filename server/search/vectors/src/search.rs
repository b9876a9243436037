//! Approximate and exhaustive search of one column.

use std::iter::successors;

use crate::codec::Record;
use crate::column::Column;
use crate::estimate::Estimate;
use crate::graph::{Beam, Candidate, Nearest};
use crate::kernels::prefetch;
use crate::progress::WorkCounter;
use crate::vector::Vector;

/// The cost of an unfiltered graph search per candidate, in scanned vectors.
const GRAPH_COST: f64 = 25.0;

impl Column {
    /// Returns the best `candidates` accepted vectors, best first. `accepted_estimate` only chooses
    /// between the graph and a scan. A query of another kind or length matches nothing.
    pub fn search(
        &self,
        query: &Vector,
        candidates: usize,
        accept: &dyn Fn(u32) -> bool,
        accepted_estimate: usize,
        proceed: &mut dyn FnMut() -> bool,
    ) -> Option<Vec<Estimate>> {
        let query = self.encode_query(query);
        let Some(query) = query.as_deref().and_then(Record::read) else {
            return Some(Vec::new());
        };
        let progress = &mut WorkCounter::new(self.codec.dimensions, proceed);
        let records = self.records();
        let accepted = accepted_estimate.min(self.count());
        let selectivity = accepted as f64 / self.count() as f64;
        let mut nodes = Vec::new();
        if candidates > 0 && GRAPH_COST * candidates as f64 / selectivity < accepted as f64 {
            let beam = Beam { records, query, width: candidates, max_visits: accepted };
            nodes = self.search_graph(beam, accept, progress)?;
        }
        if nodes.len() < candidates {
            let mut nearest = Nearest::new(candidates);
            self.for_each_accepted(accept, progress, |node| {
                nearest.offer(Candidate::new(records, query, node))
            })?;
            nodes = nearest.into_sorted().iter().map(|candidate| candidate.node).collect();
        }
        let estimates =
            nodes.iter().map(|&node| progress.compared(1).map(|()| self.estimate(query, node)));
        let mut estimates = estimates.collect::<Option<Vec<_>>>()?;
        // Duplicate codes can have different norms.
        estimates.sort_by(|a, b| b.score.total_cmp(&a.score));
        Some(estimates)
    }

    /// Returns every accepted vector, in no particular order.
    pub fn scan(
        &self,
        query: &Vector,
        accept: &dyn Fn(u32) -> bool,
        proceed: &mut dyn FnMut() -> bool,
    ) -> Option<Vec<Estimate>> {
        let mut estimates = Vec::new();
        if let Some(query) = self.encode_query(query).as_deref().and_then(Record::read) {
            let progress = &mut WorkCounter::new(self.codec.dimensions, proceed);
            self.for_each_accepted(accept, progress, |node| {
                estimates.push(self.estimate(query, node))
            })?;
        }
        Some(estimates)
    }

    fn search_graph(
        &self,
        beam: Beam<'_>,
        accept: &dyn Fn(u32) -> bool,
        progress: &mut WorkCounter<'_>,
    ) -> Option<Vec<u32>> {
        let mut nodes = Vec::new();
        let Some(graph) = &self.graph else { return Some(nodes) };
        let accepts_any = |mut node, progress: &mut WorkCounter<'_>| {
            while !accept(self.doc(node)) {
                progress.filtered()?;
                let Some(next) = graph.next_duplicate(node) else { return Some(false) };
                node = next;
            }
            Some(true)
        };
        let entries = graph.descend(beam, 0, progress)?;
        let nearest = graph.search(beam, 0, &entries, accepts_any, progress)?;
        let chain =
            |head: &Candidate| successors(Some(head.node), |&node| graph.next_duplicate(node));
        for node in nearest.iter().flat_map(chain) {
            progress.filtered()?;
            if nodes.len() == beam.width {
                break;
            }
            if accept(self.doc(node)) {
                nodes.push(node);
            }
        }
        Some(nodes)
    }

    fn for_each_accepted(
        &self,
        accept: &dyn Fn(u32) -> bool,
        progress: &mut WorkCounter<'_>,
        mut visit: impl FnMut(u32),
    ) -> Option<()> {
        // Filtering a block without branches avoids a misprediction per vector.
        const BLOCK: usize = 64;
        let records = self.records();
        let mut block = [0; BLOCK];
        for start in (0..self.count()).step_by(BLOCK) {
            let mut length = 0;
            for node in start as u32..self.count().min(start + BLOCK) as u32 {
                block[length] = node;
                length += usize::from(accept(self.doc(node)));
            }
            progress.compared(length + 3)?;
            block[..length].iter().for_each(|&node| prefetch(records.raw(node)));
            block[..length].iter().for_each(|&node| visit(node));
        }
        Some(())
    }

    fn encode_query(&self, query: &Vector) -> Option<Vec<u8>> {
        let matches =
            query.kind() == self.codec.kind && query.dimensions() == self.codec.dimensions;
        matches.then(|| self.codec.encode_query(query))
    }

    fn estimate(&self, query: Record<'_>, node: u32) -> Estimate {
        Estimate::new(self.doc(node), &self.codec, query, self.records().get(node))
    }
}
