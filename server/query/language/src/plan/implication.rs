//! Decides whether a query's predicates imply the filter of a partial index.
//!
//! The test is sound but incomplete: it may miss an implication, but succeeds only if every
//! matching document is in the index.

use super::predicates::PlannerPredicates;
use crate::filter::{FieldPredicate, FilterNode, Op, Operand, Predicate, is_nan};
use quire_bson::call_checkpoint_hook;
use quire_collation::ValueOrder;

/// Maximum number of `$or` branches that are checked one by one against a partial index filter.
const BRANCHES_MAX: usize = 1000;

/// Returns whether `conditions` imply the filter `wanted`.
pub(crate) fn implies(conditions: &PlannerPredicates<'_>, wanted: &FilterNode) -> bool {
    if is_implied_directly(conditions, wanted) {
        return true;
    }
    // The filter is also implied if every branch of some `$or` implies it.
    let mut unions = conditions.unions.iter().filter(|branches| branches.len() <= BRANCHES_MAX);
    unions.any(|branches| {
        branches.iter().all(|branch| is_implied_directly(&conditions.with_branch(branch), wanted))
    })
}

fn is_implied_directly(conditions: &PlannerPredicates<'_>, wanted: &FilterNode) -> bool {
    match wanted {
        FilterNode::And(conjunction) => {
            conjunction.fields().iter().all(|field| field_implied(conditions, field))
                && conjunction.others().iter().all(|node| is_implied_directly(conditions, node))
        }
        FilterNode::Or(branches) => {
            branches.iter().any(|branch| is_implied_directly(conditions, branch))
        }
        FilterNode::Field(field) => field_implied(conditions, field),
        FilterNode::Constant(flag) => *flag,
        FilterNode::Nor(_)
        | FilterNode::Expr(_)
        | FilterNode::Schema(_)
        | FilterNode::Sample(_)
        | FilterNode::Where(_)
        | FilterNode::Text(_)
        | FilterNode::Near(_) => false,
    }
}

pub(super) fn field_implied(conditions: &PlannerPredicates<'_>, wanted: &FieldPredicate) -> bool {
    call_checkpoint_hook();
    let mut same_path = conditions.on_path(wanted.path.as_str());
    // Predicates inside `$elemMatch` treat arrays differently, so they cannot imply the partial
    // filter.
    same_path.any(|c| c.within.is_none() && predicate_implies(&c.predicate, &wanted.predicate))
}

fn predicate_implies(known: &Predicate, wanted: &Predicate) -> bool {
    if let Predicate::Exists = wanted {
        return is_value_test(known) && !known.matches_missing();
    }
    match known {
        Predicate::Compare(compare) if compare.op() == Op::Eq => {
            is_by_same_order(compare.order(), wanted) && accepts_value(wanted, compare.operand())
        }
        Predicate::Compare(compare) => match wanted {
            Predicate::Compare(target) if target.op() != Op::Eq => {
                compare.order() == target.order()
                    && comparison_implies(
                        (compare.op(), compare.operand()),
                        (target.op(), target.operand()),
                        compare.order(),
                    )
            }
            // Type bracketing: a comparison matches only values of its operand's type.
            Predicate::Type(_) => compare.operand().value().is_number() && has_numbers(wanted),
            _ => false,
        },
        Predicate::In(list) => {
            list.patterns().is_empty()
                && is_by_same_order(list.order(), wanted)
                && list.values().iter().all(|v| accepts_value(wanted, v))
        }
        Predicate::Type(types) => {
            matches!(wanted, Predicate::Type(target) if types.tags().all(|t| target.has_tag(t)))
        }
        Predicate::Regex(pattern) => match wanted {
            Predicate::Regex(target) => {
                pattern.source() == target.source() && pattern.options() == target.options()
            }
            _ => false,
        },
        _ => false,
    }
}

/// Returns whether the predicate gives the same result for values that are equal under this
/// collation.
fn is_by_same_order(known: &ValueOrder, wanted: &Predicate) -> bool {
    known.collation().is_none()
        || match wanted {
            Predicate::Compare(compare) => compare.order() == known,
            Predicate::In(list) => list.patterns().is_empty() && list.order() == known,
            // Collation does not affect `$type` or `$mod`.
            Predicate::Type(_) | Predicate::Modulo(_) => true,
            _ => false,
        }
}

/// Returns whether one matching value on the path is enough to satisfy the predicate.
fn is_value_test(predicate: &Predicate) -> bool {
    !matches!(predicate, Predicate::Not(_) | Predicate::All(_) | Predicate::Never)
}

/// Returns whether equality with the value implies the predicate.
fn accepts_value(wanted: &Predicate, value: &Operand) -> bool {
    call_checkpoint_hook();
    // Equality with null also matches missing fields, so the implied predicate must match them too.
    let missing_too = value.tag() == 0x0A;
    let single = matches!(
        wanted,
        Predicate::Compare(_) | Predicate::In(_) | Predicate::Type(_) | Predicate::Modulo(_)
    );
    single
        && wanted.matches_single(Some(value.value())).unwrap_or(false)
        && (!missing_too || wanted.matches_missing())
        // Equality with a number also matches equal numbers of other types, so it implies a `$type`
        // test only if that test accepts all numeric types. The same problem with strings and the
        // deprecated symbol type is ignored, because many partial indexes test for strings.
        && (!matches!(wanted, Predicate::Type(_)) || !value.value().is_number() || has_numbers(wanted))
}

/// Returns whether the predicate is a `$type` test that accepts every numeric type.
fn has_numbers(wanted: &Predicate) -> bool {
    let Predicate::Type(types) = wanted else { return false };
    [0x01, 0x10, 0x12, 0x13].iter().all(|tag| types.has_tag(*tag))
}

/// Returns whether one range comparison implies another, as `{$gt: 5}` implies `{$gt: 3}`.
fn comparison_implies(known: (Op, &Operand), wanted: (Op, &Operand), order: &ValueOrder) -> bool {
    let up = |op| matches!(op, Op::Gt | Op::Gte);
    let same_class =
        quire_bson::canonical_type(known.1.value()) == quire_bson::canonical_type(wanted.1.value());
    if !same_class || up(known.0) != up(wanted.0) {
        return false;
    }
    if is_nan(known.1.value()) || is_nan(wanted.1.value()) {
        return false;
    }
    let ordering = order.compare(known.1.value(), wanted.1.value());
    let stricter = if up(known.0) { ordering.is_gt() } else { ordering.is_lt() };
    let known_open = matches!(known.0, Op::Gt | Op::Lt);
    let wanted_closed = matches!(wanted.0, Op::Gte | Op::Lte);
    stricter || (ordering.is_eq() && (known_open || wanted_closed))
}
