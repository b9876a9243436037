//! The breadth-first `$graphLookup` traversal for one input row.

use super::graph::Graph;
use crate::limits::interruption::checkpoint;
use hashbrown::HashSet;
use quire_errors::Result;

/// Estimated memory per visited document or value.
const STEP_BYTES: usize = 48;

#[derive(Default)]
pub(super) struct Traversal {
    /// The frontier: ids of the values to follow next.
    pub(super) next: Vec<usize>,
    followed: HashSet<usize>,
    seen: HashSet<usize>,
    /// The visited documents in discovery order, each with its depth.
    pub(super) found: Vec<(usize, i64)>,
    /// Bytes that this traversal has counted against the memory limit.
    pub(super) held: usize,
}

impl Traversal {
    /// Expands the frontier by one level. Returns the additional bytes used.
    pub(super) fn step(&mut self, graph: &Graph, depth: i64) -> Result<usize> {
        for value in std::mem::take(&mut self.next) {
            checkpoint()?;
            if !self.followed.insert(value) {
                continue;
            }
            for node in graph.found(value) {
                if self.seen.insert(*node) {
                    self.found.push((*node, depth));
                    self.next.extend(graph.next(*node));
                }
            }
        }
        let steps = self.next.len() + self.followed.len() + self.seen.len();
        let grown = steps.saturating_mul(STEP_BYTES).saturating_sub(self.held);
        self.held += grown;
        Ok(grown)
    }
}
