//! Linearizability search: the Wing and Gong algorithm with Lowe's memoisation.
//!
//! Calls and responses form a linked list in time order. The search picks a call that precedes the
//! first response, unlinks it and its response, and continues from the resulting state. It
//! backtracks on reaching a response whose call is not yet linearized. Each configuration
//! (linearized set, state) is visited at most once.

use super::history::ObservedOperation;
use super::model::Model;
use std::collections::HashSet;

/// Limits for the search, which takes exponential time in the worst case.
#[derive(Clone, Copy, Debug)]
pub struct SearchLimits {
    /// Maximum number of distinct search states (set of linearized operations plus model state) to
    /// visit.
    pub configurations: usize,
}

impl Default for SearchLimits {
    fn default() -> SearchLimits {
        SearchLimits { configurations: 2_000_000 }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchVerdict {
    Linearizable,
    Violation(Witness),
    /// The search reached its limit without a result.
    Undecided,
}

/// Evidence of a linearizability violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    pub explained: Vec<usize>,
    /// The operation that cannot follow the linearized prefix in `explained`.
    pub stuck: usize,
}

pub fn check<M: Model>(
    model: &M,
    history: &[ObservedOperation<M::Action>],
    limits: SearchLimits,
) -> SearchVerdict {
    Search::new(model, history).run(limits)
}

/// Index of the sentinel node of the circular list.
const END: usize = 0;

#[derive(Clone, Copy, Debug)]
enum Event {
    End,
    Call(usize),
    Return(usize),
}

struct Node {
    event: Event,
    previous: usize,
    next: usize,
}

/// A linearized operation on the backtracking stack.
struct SearchFrame<S> {
    call: usize,
    before: S,
    /// True if this operation was the only choice worth trying, so backtracking skips its
    /// alternatives.
    forced: bool,
}

struct Search<'h, M: Model> {
    model: &'h M,
    history: &'h [ObservedOperation<M::Action>],
    nodes: Vec<Node>,
    returns: Vec<Option<usize>>,
    taken: Vec<SearchFrame<M::State>>,
    linearized: LinearizedSet,
    state: M::State,
    /// Number of completed operations that are not yet linearized.
    remaining: usize,
    longest: Option<Witness>,
}

impl<'h, M: Model> Search<'h, M> {
    fn new(model: &'h M, history: &'h [ObservedOperation<M::Action>]) -> Search<'h, M> {
        let mut events: Vec<(u64, bool, usize)> = Vec::with_capacity(history.len() * 2);
        for (position, operation) in history.iter().enumerate() {
            // At equal times, a call sorts before a return, so the two operations count as
            // overlapping. This is the more lenient interpretation.
            events.push((operation.called, false, position));
            events.extend(operation.returned.map(|returned| (returned, true, position)));
        }
        events.sort_unstable();
        let mut nodes = vec![Node { event: Event::End, previous: END, next: END }];
        let mut returns = vec![None; history.len()];
        for (_, is_return, position) in events {
            let own = nodes.len();
            let event = if is_return { Event::Return(position) } else { Event::Call(position) };
            if is_return {
                returns[position] = Some(own);
            }
            nodes.push(Node { event, previous: own - 1, next: END });
            nodes[own - 1].next = own;
            nodes[END].previous = own;
        }
        Search {
            model,
            history,
            nodes,
            remaining: returns.iter().flatten().count(),
            returns,
            taken: Vec::new(),
            linearized: LinearizedSet::none(history.len()),
            state: model.initial(),
            longest: None,
        }
    }

    fn run(mut self, limits: SearchLimits) -> SearchVerdict {
        let mut seen: HashSet<(LinearizedSet, M::State)> = HashSet::new();
        let mut at = self.first();
        while self.remaining > 0 {
            match self.nodes[at].event {
                Event::Call(position) => {
                    let forced = self.is_read_only(position);
                    let after = self.model.step(&self.state, &self.history[position].action);
                    let fresh = after.filter(|after| {
                        seen.insert((self.linearized.with(position), after.clone()))
                    });
                    match fresh {
                        Some(after) => {
                            self.take(at, position, after, forced);
                            at = self.first();
                        }
                        None => at = self.nodes[at].next,
                    }
                    if seen.len() > limits.configurations {
                        return SearchVerdict::Undecided;
                    }
                }
                Event::Return(_) | Event::End => {
                    self.remember_if_longest(at);
                    match self.backtrack() {
                        Some(next) => at = next,
                        None => return self.violation(),
                    }
                }
            }
        }
        SearchVerdict::Linearizable
    }

    fn is_read_only(&self, position: usize) -> bool {
        self.model.is_read_only(&self.history[position].action)
    }

    /// Returns the node to try first: a read that is valid in the current state, or else the first
    /// event.
    fn first(&self) -> usize {
        let mut at = self.nodes[END].next;
        while let Event::Call(position) = self.nodes[at].event {
            let action = &self.history[position].action;
            if self.model.is_read_only(action) && self.model.step(&self.state, action).is_some() {
                return at;
            }
            at = self.nodes[at].next;
        }
        self.nodes[END].next
    }

    fn take(&mut self, call: usize, position: usize, after: M::State, forced: bool) {
        self.unlink(call);
        if let Some(answer) = self.returns[position] {
            self.unlink(answer);
            self.remaining -= 1;
        }
        self.linearized.set(position, true);
        let before = std::mem::replace(&mut self.state, after);
        self.taken.push(SearchFrame { call, before, forced });
    }

    /// Backtracks to the last choice that has untried alternatives, and returns the next node to
    /// try.
    fn backtrack(&mut self) -> Option<usize> {
        loop {
            let SearchFrame { call, before, forced } = self.taken.pop()?;
            let Event::Call(position) = self.nodes[call].event else { return None };
            if let Some(answer) = self.returns[position] {
                self.link(answer);
                self.remaining += 1;
            }
            self.link(call);
            self.linearized.set(position, false);
            self.state = before;
            if !forced {
                return Some(self.nodes[call].next);
            }
        }
    }

    fn unlink(&mut self, node: usize) {
        let (previous, next) = (self.nodes[node].previous, self.nodes[node].next);
        self.nodes[previous].next = next;
        self.nodes[next].previous = previous;
    }

    /// Relinks a node between its former neighbours. Nodes must be relinked in reverse order of
    /// removal.
    fn link(&mut self, node: usize) {
        let (previous, next) = (self.nodes[node].previous, self.nodes[node].next);
        self.nodes[previous].next = node;
        self.nodes[next].previous = node;
    }

    fn remember_if_longest(&mut self, at: usize) {
        let Event::Return(stuck) = self.nodes[at].event else { return };
        let known = self.longest.as_ref().map_or(0, |witness| witness.explained.len() + 1);
        if self.taken.len() >= known {
            let explained =
                self.taken.iter().filter_map(|taken| match self.nodes[taken.call].event {
                    Event::Call(position) => Some(position),
                    Event::Return(_) | Event::End => None,
                });
            self.longest = Some(Witness { explained: explained.collect(), stuck });
        }
    }

    fn violation(self) -> SearchVerdict {
        self.longest.map_or(SearchVerdict::Undecided, SearchVerdict::Violation)
    }
}

/// Bit set of the linearized operations.
#[derive(Clone, PartialEq, Eq, Hash)]
struct LinearizedSet(Vec<u64>);

impl LinearizedSet {
    fn none(operations: usize) -> LinearizedSet {
        LinearizedSet(vec![0; operations.div_ceil(64)])
    }

    fn set(&mut self, position: usize, taken: bool) {
        let bit = 1 << (position % 64);
        if taken {
            self.0[position / 64] |= bit;
        } else {
            self.0[position / 64] &= !bit;
        }
    }

    fn with(&self, position: usize) -> LinearizedSet {
        let mut other = self.clone();
        other.set(position, true);
        other
    }
}
