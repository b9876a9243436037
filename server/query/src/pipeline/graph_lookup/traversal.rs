//! The way of one row through the graph, breadth first.

use super::graph::Graph;
use crate::limits::interruption::checkpoint;
use hashbrown::HashSet;
use quire_errors::Result;

/// What each document and each value on the way takes in memory.
const STEP_BYTES: usize = 48;

#[derive(Default)]
pub(super) struct Traversal {
    /// The values that are followed next.
    pub(super) next: Vec<usize>,
    followed: HashSet<usize>,
    seen: HashSet<usize>,
    /// The documents in the order in which they were found, each with its depth.
    pub(super) found: Vec<(usize, i64)>,
    /// The bytes that were counted for it.
    pub(super) held: usize,
}

impl Traversal {
    /// Follows the next values to documents that were not seen yet. Gives how many bytes it takes more.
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
