//! Checks and measures the backtracking engine's syntax tree before it is compiled.
//!
//! The engine is not written for hostile patterns. These checks read the tree that it has parsed, so they hold
//! whatever text the translation has produced. Its parser limits the depth of the recursion.

use fancy_regex::Expr;
use quire_regex_cost::{CompileBudget, TooExpensive};
use std::error::Error;

/// Charges the cost of compiling a pattern, and rejects it if the engine could panic or overflow the stack.
pub(super) fn check(tree: &Expr, budget: &mut CompileBudget) -> Result<(), Box<dyn Error>> {
    check_constructs(tree, budget)?;
    let mut groups = Groups { count: count_groups(tree), visited: 0, open: Vec::new() };
    groups.check_references(tree)?;
    shortest_match(tree, &mut 0).ok_or(TooExpensive)?;
    Ok(())
}

fn check_constructs(expression: &Expr, budget: &mut CompileBudget) -> Result<(), Box<dyn Error>> {
    match expression {
        Expr::Delegate { inner: text, casei } => budget.charge(text, *casei)?,
        Expr::Empty
        | Expr::Any { .. }
        | Expr::Assertion(_)
        | Expr::Literal { .. }
        | Expr::LiteralBytes { .. }
        | Expr::Concat(_)
        | Expr::Alt(_)
        | Expr::Group(_)
        | Expr::AtomicGroup(_)
        | Expr::LookAround(..)
        | Expr::Repeat { .. }
        | Expr::Backref { .. }
        | Expr::BackrefExistsCondition { .. }
        | Expr::Conditional { .. }
        | Expr::DefineGroup { .. } => {}
        // The engine expands these recursively.
        Expr::SubroutineCall(_) => return Err("recursion is not supported".into()),
        _ => return Err("unsupported construct, or unknown subpattern name".into()),
    }
    expression.children_iter().try_for_each(|child| check_constructs(child, budget))
}

fn count_groups(expression: &Expr) -> usize {
    let nested: usize = expression.children_iter().map(count_groups).sum();
    nested + usize::from(matches!(expression, Expr::Group(_)))
}

/// The capture groups of a pattern, which are numbered from 1 in the order in which they open.
struct Groups {
    count: usize,
    visited: usize,
    /// The groups around the current expression.
    open: Vec<usize>,
}

impl Groups {
    fn check_references(&mut self, expression: &Expr) -> Result<(), &'static str> {
        match expression {
            Expr::Backref { group, .. } | Expr::BackrefExistsCondition { group, .. }
                if !(1..=self.count).contains(group) =>
            {
                Err("reference to non-existent subpattern")
            }
            // The engine would combine the start of this iteration with the end of the previous one.
            Expr::Backref { group, .. } if self.open.contains(group) => {
                Err("a backreference inside its own group is not supported")
            }
            Expr::Group(content) => {
                self.visited += 1;
                self.open.push(self.visited);
                self.check_references(content)?;
                self.open.pop();
                Ok(())
            }
            _ => expression.children_iter().try_for_each(|child| self.check_references(child)),
        }
    }
}

/// Returns an upper bound on the length of the shortest match, or `None` if the engine could overflow while it
/// computes that length. A backreference counts as the longest of the groups before it.
fn shortest_match(expression: &Expr, longest_group: &mut usize) -> Option<usize> {
    let mut length = 1_usize;
    for child in expression.children_iter() {
        length = length.checked_add(shortest_match(child, longest_group)?)?;
    }

    match expression {
        Expr::Repeat { lo, .. } => length.checked_mul((*lo).max(1)),
        Expr::Backref { .. } => Some(length.max(*longest_group)),
        Expr::Group(_) => {
            *longest_group = length.max(*longest_group);
            Some(length)
        }
        _ => Some(length),
    }
}

/// Returns the number of characters and classes in a pattern, with counted repetitions written out.
pub(super) fn expanded_length(expression: &Expr) -> usize {
    let length =
        expression.children_iter().map(expanded_length).fold(0, usize::saturating_add).max(1);
    match *expression {
        Expr::Repeat { lo, hi: usize::MAX, .. } => length.saturating_mul(lo.max(1)),
        Expr::Repeat { hi, .. } => length.saturating_mul(hi),
        _ => length,
    }
}

pub(super) fn has_unbounded_repetition(expression: &Expr) -> bool {
    matches!(expression, Expr::Repeat { hi: usize::MAX, .. })
        || expression.children_iter().any(has_unbounded_repetition)
}

/// The longest series of steps in which the engine neither reads the text nor backtracks.
#[derive(Clone, Copy)]
pub(super) struct EmptyRun {
    pub(super) steps: usize,
    /// Whether a run can pass through the whole expression.
    can_pass: bool,
}

impl EmptyRun {
    pub(super) fn of(expression: &Expr) -> EmptyRun {
        let children = expression.children_iter().map(EmptyRun::of);
        let inner = match *expression {
            Expr::Any { .. }
            | Expr::Literal { .. }
            | Expr::LiteralBytes { .. }
            | Expr::Delegate { .. } => return EmptyRun { steps: 0, can_pass: false },
            Expr::Concat(_) | Expr::Group(_) | Expr::AtomicGroup(_) => {
                EmptyRun::in_sequence(children)
            }
            Expr::Alt(_) => children.fold(EmptyRun { steps: 0, can_pass: false }, EmptyRun::or),
            Expr::Repeat { lo, hi, .. } => EmptyRun::in_sequence(children).repeated(lo, hi),
            _ => EmptyRun { can_pass: true, ..EmptyRun::in_sequence(children) },
        };
        EmptyRun { steps: inner.steps.saturating_add(1), ..inner }
    }

    fn in_sequence(parts: impl Iterator<Item = EmptyRun>) -> EmptyRun {
        let mut whole = EmptyRun { steps: 0, can_pass: true };
        let mut current = 0_usize;
        for part in parts {
            current = current.saturating_add(part.steps);
            whole.steps = whole.steps.max(current);

            // One run ends in this part, and the next begins in it.
            if !part.can_pass {
                current = part.steps;
                whole.can_pass = false;
            }
        }
        whole
    }

    fn or(self, other: EmptyRun) -> EmptyRun {
        EmptyRun { steps: self.steps.max(other.steps), can_pass: self.can_pass || other.can_pass }
    }

    fn repeated(self, min: usize, max: usize) -> EmptyRun {
        let iterations = match (self.can_pass, max) {
            // The end of one iteration, and the start of the next.
            (false, _) => max.min(2),
            // An unbounded repetition ends at its first optional iteration that is empty.
            (true, usize::MAX) => min.saturating_add(2),
            (true, _) => max.max(min),
        };
        EmptyRun {
            steps: self.steps.saturating_add(1).saturating_mul(iterations),
            can_pass: self.can_pass || min == 0 || max == 0,
        }
    }
}
