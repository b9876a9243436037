//! The positional `$` operator: finds the array element through which a document matched.
//!
//! If several conditions each match an element, MongoDB uses the last one in its evaluation order:
//! by kind of condition, then by path. Conditions under `$or`, `$nor` and `$not` yield no position.
//! Used only by updates and projections with `$`, on documents known to match.
//!
//! | filter | document | index |
//! |---|---|---|
//! | `{a: 2}` | `{a: [1, 2]}` | 1 |
//! | `{a: {$gt: 1, $lt: 5}}` | `{a: [1, 2]}` | 1: `$gt` is evaluated after `$lt` |
//! | `{a: 2, "b.0": 7}` | `{a: [1, 2], b: [7]}` | 1: `b.0` has an explicit index |
//! | `{"a.b": 2}` | `{a: [{b: 1}, {b: [0, 2]}]}` | 1: the outermost array counts |

use super::array::ElemMatch;
use super::comparison::Op;
use super::node::{FieldPredicate, FilterNode};
use super::predicate::{Predicate, PredicateTarget};
use quire_bson::RawDoc;
use quire_errors::Result;

impl FilterNode {
    /// Returns the index of the array element that made `doc` match.
    pub(super) fn position(&self, doc: RawDoc<'_>) -> Result<Option<usize>> {
        match self {
            FilterNode::And(conjunction) => {
                let mut last = None;
                for node in conjunction.others() {
                    last = node.position(doc)?.or(last);
                }
                let mut fields: Vec<&FieldPredicate> = conjunction.fields().iter().collect();
                fields.sort_by_key(|field| (rank(&field.predicate), field.path.as_str()));
                for field in fields {
                    last = field.position(doc)?.or(last);
                }
                Ok(last)
            }
            FilterNode::Field(field) => field.position(doc),
            FilterNode::Or(branches) => equal_to_any(branches, doc),
            FilterNode::Nor(_)
            | FilterNode::Expr(_)
            | FilterNode::Schema(_)
            | FilterNode::Sample(_)
            | FilterNode::Where(_)
            | FilterNode::Text(_)
            | FilterNode::Near(_)
            | FilterNode::Constant(_) => Ok(None),
        }
    }

    fn only_field(&self) -> Option<&FieldPredicate> {
        match self {
            FilterNode::Field(field) => Some(field),
            FilterNode::And(conjunction) if conjunction.len() == 1 => conjunction.fields().first(),
            _ => None,
        }
    }
}

/// Returns the matched array position for an `$or` of equalities on one path. This is the only kind
/// of `$or` that yields a position, because MongoDB rewrites it to `$in`.
fn equal_to_any(branches: &[FilterNode], doc: RawDoc<'_>) -> Result<Option<usize>> {
    let fields: Option<Vec<&FieldPredicate>> =
        branches.iter().map(FilterNode::only_field).collect();
    let fields = fields.unwrap_or_default();
    let is_value = |field: &FieldPredicate| match field.predicate.unwrapped() {
        Predicate::Compare(compare) => compare.op() == Op::Eq,
        predicate => matches!(predicate, Predicate::In(_)),
    };
    let path = fields.first().map(|field| &field.path);
    if !fields.iter().all(|field| Some(&field.path) == path && is_value(field)) {
        return Ok(None);
    }
    let mut first = None;
    for field in fields {
        let found = field.position(doc)?;
        first = first.into_iter().chain(found).min();
    }
    Ok(first)
}

impl FieldPredicate {
    fn position(&self, doc: RawDoc<'_>) -> Result<Option<usize>> {
        self.predicate.position(PredicateTarget::Document(doc, &self.path))
    }
}

impl Predicate {
    fn position(&self, target: PredicateTarget<'_, '_>) -> Result<Option<usize>> {
        match self {
            Predicate::Not(_) => Ok(None),
            Predicate::OrNoValues(inner) => inner.position(target),
            Predicate::All(all) => {
                let mut last = None;
                for predicate in all {
                    last = predicate.position(target)?.or(last);
                }
                Ok(last)
            }
            _ => {
                let mut found = None;
                target.any(self.leaf_arrays(), &mut |value, position| {
                    let inner = match self {
                        Predicate::ElemMatch(test) => {
                            let inner = test.position(value)?;
                            if inner.is_none() {
                                return Ok(false);
                            }
                            inner
                        }
                        _ if self.matches_single(value)? => None,
                        _ => return Ok(false),
                    };
                    // With nested arrays, report the position in the outermost one.
                    found = position.or(inner);
                    Ok(true)
                })?;
                Ok(found)
            }
        }
    }
}

/// Returns a predicate's rank in MongoDB's evaluation order for conjunctions.
fn rank(predicate: &Predicate) -> u8 {
    match predicate {
        Predicate::ElemMatch(ElemMatch::Document(_)) => 0,
        Predicate::ElemMatch(ElemMatch::Value(_)) => 1,
        Predicate::Size(_) => 2,
        Predicate::Compare(compare) => match compare.op() {
            Op::Eq => 3,
            Op::Lte => 4,
            Op::Lt => 5,
            Op::Gt => 6,
            Op::Gte => 7,
        },
        Predicate::Regex(_) => 8,
        Predicate::Modulo(_) => 9,
        Predicate::Exists => 10,
        Predicate::In(_) => 11,
        Predicate::Bits(_) => 12,
        Predicate::Not(_) => 13,
        Predicate::Type(_) => 14,
        Predicate::Geo(_) => 15,
        Predicate::OrNoValues(inner) => rank(inner),
        Predicate::All(_) | Predicate::Never => 16,
    }
}
