//! Extracts the indexable predicates that every match of a filter must satisfy.
//!
//! A predicate records its enclosing `$elemMatch`, because only predicates in the same `$elemMatch`
//! must match the same array element.

use super::expr_bounds;
use super::or_to_in;
use crate::filter::{
    ElemMatch, ExprComparison, FieldPredicate, FilterNode, NearCondition, Predicate, TextCondition,
};
use quire_bson::call_checkpoint_hook;
use quire_collation::ValueOrder;
use std::borrow::Cow;

/// The maximum number of predicates used for index bounds. The rest are only evaluated on the
/// fetched documents. Planning compares predicates pairwise, and must not take longer than the
/// query.
const CANDIDATES_MAX: usize = 1000;

/// The maximum size of an index's key pattern. An `$elemMatch` on a longer path gives no index bounds, because
/// each of its predicates would copy the path.
pub const KEY_PATTERN_BYTES_MAX: usize = 2048;

/// A predicate that every matching document satisfies.
#[derive(Clone, Debug)]
pub(crate) struct IndexablePredicate<'f> {
    pub(crate) path: Cow<'f, str>,
    pub(crate) predicate: Cow<'f, Predicate>,
    pub(crate) within: Option<ElemMatchScope>,
}

/// The `$elemMatch` that encloses a predicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ElemMatchScope {
    /// Identifies the `$elemMatch` within the filter.
    id: usize,
    /// Number of components in the array's field path.
    pub(crate) components: usize,
    /// True for the value form `{$elemMatch: {$gt: 1}}`, whose predicates all test the same value.
    pub(crate) same_value: bool,
}

/// The predicates that must all hold for a filter to match, in the form that the planner uses.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlannerPredicates<'f> {
    pub(crate) candidates: Vec<IndexablePredicate<'f>>,
    pub(crate) text: Option<&'f TextCondition>,
    pub(crate) near: Option<&'f NearCondition>,
    /// Indexable comparisons from `$expr`.
    pub(crate) expr_comparisons: Vec<&'f ExprComparison>,
    pub(crate) order: ValueOrder,
    /// The branches of each `$or` in the conjunction.
    pub(crate) unions: Vec<&'f [FilterNode]>,
    /// True if the filter cannot match any document.
    pub(crate) never: bool,
    elem_matches: usize,
}

impl<'f> PlannerPredicates<'f> {
    /// Extracts a filter's predicates, under the given collation.
    pub(crate) fn of(node: &'f FilterNode, order: &ValueOrder) -> PlannerPredicates<'f> {
        let mut conditions =
            PlannerPredicates { order: order.clone(), ..PlannerPredicates::default() };
        conditions.add(node);
        conditions
    }

    /// Returns the predicates for one `$or` branch: the branch's own, plus those outside any `$or`.
    pub(crate) fn with_branch(&self, branch: &'f FilterNode) -> PlannerPredicates<'f> {
        call_checkpoint_hook();
        let mut conditions = PlannerPredicates { unions: Vec::new(), ..self.clone() };
        conditions.add(branch);
        conditions
    }

    /// Keeps the predicates that the callback accepts, and drops all `$expr` comparisons.
    pub(crate) fn only(
        &self,
        fits: impl Fn(&IndexablePredicate<'f>) -> bool,
    ) -> PlannerPredicates<'f> {
        let mut conditions = PlannerPredicates { expr_comparisons: Vec::new(), ..self.clone() };
        conditions.candidates.retain(fits);
        conditions
    }

    /// Returns whether any predicate or `$expr` comparison is on `path`.
    pub(crate) fn constrains(&self, path: &str) -> bool {
        self.on_path(path).next().is_some()
            || self.expr_comparisons.iter().any(|it| *it.path == *path)
    }

    pub(crate) fn on_path<'s>(
        &'s self,
        path: &'s str,
    ) -> impl Iterator<Item = &'s IndexablePredicate<'f>> {
        self.candidates.iter().filter(move |candidate| candidate.path == path)
    }

    fn add(&mut self, node: &'f FilterNode) {
        match node {
            FilterNode::And(conjunction) => {
                conjunction.fields().iter().for_each(|field| self.add_field(field));
                conjunction.others().iter().for_each(|node| self.add(node));
            }
            FilterNode::Field(field) => self.add_field(field),
            FilterNode::Or(branches) => match or_to_in::as_list(branches) {
                Some((path, list)) => {
                    self.push(path.into(), Cow::Owned(Predicate::In(list)), None);
                }
                None => self.unions.push(branches),
            },
            FilterNode::Expr(expr) => {
                let bounded = expr.comparisons.iter().filter(|it| expr_bounds::has_bounds(it));
                let room = CANDIDATES_MAX.saturating_sub(self.expr_comparisons.len());
                self.expr_comparisons.extend(bounded.take(room));
                self.unions.extend(expr.unions.iter().map(Vec::as_slice));
            }
            FilterNode::Text(text) => self.text = Some(text),
            FilterNode::Near(near) => self.near = Some(near),
            FilterNode::Constant(false) => self.never = true,
            FilterNode::Constant(true)
            | FilterNode::Nor(_)
            | FilterNode::Schema(_)
            | FilterNode::Sample(_)
            | FilterNode::Where(_) => {}
        }
    }

    fn add_field(&mut self, field: &'f FieldPredicate) {
        let path = field.path.as_str();
        match &field.predicate {
            Predicate::Never => self.never = true,
            Predicate::In(list) if list.values().is_empty() && list.patterns().is_empty() => {
                self.never = true;
            }
            Predicate::ElemMatch(test) => self.add_elem_match(path.into(), test),
            predicate => self.push(path.into(), Cow::Borrowed(predicate), None),
        }
    }

    fn add_elem_match(&mut self, path: Cow<'f, str>, test: &'f ElemMatch) {
        if path.len() > KEY_PATTERN_BYTES_MAX {
            return;
        }

        self.elem_matches += 1;
        let within = |same_value| ElemMatchScope {
            id: self.elem_matches,
            components: path.split('.').count(),
            same_value,
        };
        match test {
            ElemMatch::Value(predicates) => {
                let within = within(true);
                for predicate in predicates {
                    self.push(path.clone(), Cow::Borrowed(predicate), Some(within));
                }
            }
            ElemMatch::Document(node) => {
                let within = within(false);
                let FilterNode::And(conjunction) = &**node else { return };
                for field in conjunction.fields() {
                    let inner = Cow::Owned(format!("{path}.{}", field.path.as_str()));
                    match &field.predicate {
                        // A nested `$elemMatch` matches its own array element, independently of the
                        // outer one.
                        Predicate::ElemMatch(test) => self.add_elem_match(inner, test),
                        predicate => self.push(inner, Cow::Borrowed(predicate), Some(within)),
                    }
                }
            }
        }
    }

    fn push(
        &mut self,
        path: Cow<'f, str>,
        predicate: Cow<'f, Predicate>,
        within: Option<ElemMatchScope>,
    ) {
        if self.candidates.len() < CANDIDATES_MAX {
            self.candidates.push(IndexablePredicate { path, predicate, within });
        }
    }
}
