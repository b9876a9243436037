//! Rewrites an `$or` of equalities on one field as an `$in`.

use crate::filter::{FilterNode, In, Op, Predicate};
use quire_collation::ValueOrder;

/// Converts `{$or: [{a: 1}, {a: {$in: [2, 3]}}]}` to `{a: {$in: [1, 2, 3]}}`, which a single
/// ordered scan can serve.
pub(crate) fn as_list(branches: &[FilterNode]) -> Option<(&str, In)> {
    let mut path = None;
    let (mut values, mut patterns, mut order) = (Vec::new(), Vec::new(), ValueOrder::BYTES);
    for branch in branches {
        let field = match branch {
            FilterNode::Field(field) => field,
            FilterNode::And(all) => match (all.fields(), all.others()) {
                ([field], []) => field,
                _ => return None,
            },
            _ => return None,
        };
        let own = field.path.as_str();
        if *path.get_or_insert(own) != own {
            return None;
        }
        let compares_by = match &field.predicate {
            Predicate::Compare(compare) if compare.op() == Op::Eq => {
                values.push(compare.operand().clone());
                compare.order()
            }
            Predicate::In(list) => {
                values.extend_from_slice(list.values());
                patterns.extend_from_slice(list.patterns());
                list.order()
            }
            Predicate::Regex(pattern) => {
                patterns.push(pattern.clone());
                continue;
            }
            _ => return None,
        };
        if compares_by.collation().is_some() {
            order = compares_by.clone();
        }
    }
    Some((path?, In::new(values, patterns, &order).ok()?))
}
