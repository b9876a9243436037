//! Cycle detection in a directed graph. An acyclic graph takes linear time and memory.

use std::collections::{HashMap, VecDeque};

/// A directed graph with numbered nodes and labelled edges.
pub(super) struct Digraph<L> {
    edges: Vec<Vec<(L, usize)>>,
}

pub(super) type LabelledEdge<L> = (usize, L, usize);

/// After finding a cycle, search for a shorter one starting from at most this many of its nodes.
const TRIES: usize = 50;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Visit {
    No,
    /// The node is on the current depth-first path.
    Open,
    Done,
}

impl<L: Copy> Digraph<L> {
    pub(super) fn new(nodes: usize) -> Digraph<L> {
        Digraph { edges: (0..nodes).map(|_| Vec::new()).collect() }
    }

    pub(super) fn add(&mut self, from: usize, label: L, to: usize) {
        self.edges[from].push((label, to));
    }

    /// Returns the edges of a cycle that uses only allowed labels, in order. The cycle is short,
    /// but not always the shortest.
    pub(super) fn cycle(&self, is_allowed: impl Fn(L) -> bool) -> Option<Vec<LabelledEdge<L>>> {
        let nodes = self.any_cycle(&is_allowed)?;
        let starts = nodes.iter().step_by(nodes.len().div_ceil(TRIES));
        let mut shortest: Option<Vec<LabelledEdge<L>>> = None;
        for start in starts {
            let length_max = shortest.as_ref().map_or(nodes.len(), |known| known.len() - 1);
            shortest = self.cycle_through(*start, length_max, &is_allowed).or(shortest);
        }
        shortest
    }

    fn any_cycle(&self, is_allowed: &impl Fn(L) -> bool) -> Option<Vec<usize>> {
        let mut visits = vec![Visit::No; self.edges.len()];
        for start in 0..self.edges.len() {
            if visits[start] != Visit::No {
                continue;
            }
            visits[start] = Visit::Open;
            let mut path = vec![(start, 0_usize)];
            while let Some((node, followed)) = path.last_mut() {
                let Some((label, next)) = self.edges[*node].get(*followed) else {
                    visits[*node] = Visit::Done;
                    path.pop();
                    continue;
                };
                *followed += 1;
                if !is_allowed(*label) {
                    continue;
                }
                match visits[*next] {
                    Visit::No => {
                        visits[*next] = Visit::Open;
                        path.push((*next, 0));
                    }
                    Visit::Open => {
                        let nodes = path.iter().map(|(node, _)| *node);
                        return Some(nodes.skip_while(|node| node != next).collect());
                    }
                    Visit::Done => {}
                }
            }
        }
        None
    }

    /// Returns the shortest cycle through `start` with at most `length_max` edges, by breadth-first
    /// search.
    fn cycle_through(
        &self,
        start: usize,
        length_max: usize,
        is_allowed: &impl Fn(L) -> bool,
    ) -> Option<Vec<LabelledEdge<L>>> {
        let mut reached: HashMap<usize, (usize, L)> = HashMap::new();
        let mut open = VecDeque::from([(start, 0)]);
        while let Some((node, length)) = open.pop_front() {
            if length >= length_max {
                return None;
            }
            for (label, next) in self.edges[node].iter().filter(|(label, _)| is_allowed(*label)) {
                if *next == start {
                    let mut cycle = vec![(node, *label, start)];
                    let mut at = node;
                    while let Some((from, label)) = reached.get(&at) {
                        cycle.push((*from, *label, at));
                        at = *from;
                    }
                    cycle.reverse();
                    return Some(cycle);
                }
                reached.entry(*next).or_insert_with(|| {
                    open.push_back((*next, length + 1));
                    (node, *label)
                });
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::Digraph;

    fn graph(nodes: usize, edges: &[(usize, usize)]) -> Digraph<()> {
        let mut graph = Digraph::new(nodes);
        edges.iter().for_each(|(from, to)| graph.add(*from, (), *to));
        graph
    }

    #[test]
    fn acyclic_graph_has_no_cycle() {
        let diamond = [(0, 1), (0, 2), (1, 3), (2, 3), (3, 4), (0, 4)];
        assert_eq!(graph(5, &diamond).cycle(|()| true), None);
        assert_eq!(graph(0, &[]).cycle(|()| true), None);
    }

    #[test]
    fn short_cycle_is_preferred() {
        let long: Vec<(usize, usize)> = (0..1000).map(|node| (node, (node + 1) % 1000)).collect();
        let mut graph = graph(1000, &long);
        assert_eq!(graph.cycle(|()| true).map(|cycle| cycle.len()), Some(1000));
        graph.add(22, (), 20);
        assert_eq!(graph.cycle(|()| true), Some(vec![(20, (), 21), (21, (), 22), (22, (), 20)]));
    }

    #[test]
    fn disallowed_edges_form_no_cycle() {
        let mut graph = Digraph::new(2);
        graph.add(0, 'a', 1);
        graph.add(1, 'b', 0);
        assert_eq!(graph.cycle(|label| label == 'a'), None);
        assert_eq!(graph.cycle(|_| true), Some(vec![(0, 'a', 1), (1, 'b', 0)]));
    }
}
