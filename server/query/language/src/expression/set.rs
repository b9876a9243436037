//! Set operators on arrays, such as `$setUnion` and `$setDifference`, plus `$allElementsTrue` and
//! `$anyElementTrue`.

use super::node::ExpressionNode;
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::value::{NULL, Value, boolean, is_nullish, is_true, type_name};
use crate::limits::interruptible_sort::sorted;
use crate::limits::interruption::checkpoint;
use quire_bson::{Bson, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    (
        "$allElementsTrue",
        Syntax::Unary(|value| {
            let items = elements(value, 17040, "$allElementsTrue")?;
            Ok(boolean(items.iter().all(|item| is_true(Some(item)))))
        }),
    ),
    (
        "$anyElementTrue",
        Syntax::Unary(|value| {
            let items = elements(value, 17041, "$anyElementTrue")?;
            Ok(boolean(items.iter().any(|item| is_true(Some(item)))))
        }),
    ),
    ("$setDifference", Syntax::BinaryBy(difference)),
    ("$setEquals", Syntax::Custom(parse_equals)),
    ("$setIntersection", Syntax::VariadicBy(intersection)),
    ("$setIsSubset", Syntax::BinaryBy(is_subset)),
    ("$setUnion", Syntax::VariadicBy(union)),
];

fn elements(value: Value, number: i32, name: &str) -> Result<Vec<Bson>> {
    match value {
        Some(Bson::Array(items)) => Ok(items),
        other => Err(CommandError::location(
            number,
            format!("{name}'s argument must be an array, but is {}", type_name(other.as_ref())),
        )),
    }
}

fn distinct(order: &ValueOrder, items: Vec<Bson>) -> Result<Vec<Bson>> {
    let mut items = sorted(items, |a, b| order.compare_bson(a, b))?;
    items.dedup_by(|a, b| order.compare_bson(a, b).is_eq());
    Ok(items)
}

/// Returns the distinct elements, in order of first occurrence.
fn distinct_stable(order: &ValueOrder, items: Vec<Bson>) -> Result<Vec<Bson>> {
    let numbered: Vec<(usize, Bson)> = items.into_iter().enumerate().collect();
    let mut numbered = sorted(numbered, |(_, a), (_, b)| order.compare_bson(a, b))?;
    numbered.dedup_by(|(_, a), (_, b)| order.compare_bson(a, b).is_eq());
    let numbered = sorted(numbered, |(a, _), (b, _)| a.cmp(b))?;
    Ok(numbered.into_iter().map(|(_, item)| item).collect())
}

fn contains(order: &ValueOrder, sorted: &[Bson], item: &Bson) -> bool {
    sorted.binary_search_by(|other| order.compare_bson(other, item)).is_ok()
}

fn difference(order: &ValueOrder, left: Value, right: Value) -> Result<Value> {
    if is_nullish(&left) || is_nullish(&right) {
        return Ok(NULL);
    }
    let left = operand(left, 17048, "$setDifference", "First")?;
    let right = distinct(order, operand(right, 17049, "$setDifference", "Second")?)?;
    let mut kept = Vec::new();
    for item in left {
        checkpoint()?;
        if !contains(order, &right, &item) {
            kept.push(item);
        }
    }
    Ok(Some(Bson::Array(distinct_stable(order, kept)?)))
}

fn is_subset(order: &ValueOrder, left: Value, right: Value) -> Result<Value> {
    let left = operand(left, 17046, "$setIsSubset", "First")?;
    let right = distinct(order, operand(right, 17042, "$setIsSubset", "Second")?)?;
    for item in &left {
        checkpoint()?;
        if !contains(order, &right, item) {
            return Ok(boolean(false));
        }
    }
    Ok(boolean(true))
}

fn operand(value: Value, number: i32, name: &str, which: &str) -> Result<Vec<Bson>> {
    match value {
        Some(Bson::Array(items)) => Ok(items),
        other => Err(CommandError::location(
            number,
            format!(
                "both operands of {name} must be arrays. {which} argument is of type: {}",
                type_name(other.as_ref())
            ),
        )),
    }
}

fn any_operand(value: Value, number: i32, name: &str) -> Result<Vec<Bson>> {
    match value {
        Some(Bson::Array(items)) => Ok(items),
        other => Err(CommandError::location(
            number,
            format!(
                "All operands of {name} must be arrays. One argument is of type: {}",
                type_name(other.as_ref())
            ),
        )),
    }
}

fn union(order: &ValueOrder, operands: Vec<Value>) -> Result<Value> {
    let mut all = Vec::new();
    for operand in operands {
        if is_nullish(&operand) {
            return Ok(NULL);
        }
        all.extend(any_operand(operand, 17043, "$setUnion")?);
    }
    Ok(Some(Bson::Array(distinct(order, all)?)))
}

fn intersection(order: &ValueOrder, operands: Vec<Value>) -> Result<Value> {
    let mut common: Option<Vec<Bson>> = None;
    for operand in operands {
        if is_nullish(&operand) {
            return Ok(NULL);
        }
        let set = distinct(order, any_operand(operand, 17047, "$setIntersection")?)?;
        let Some(before) = common.replace(Vec::new()) else {
            common = Some(set);
            continue;
        };
        // Of two equal numbers of different types, `$setIntersection` keeps the one from the
        // smaller set, as in MongoDB.
        let (fewer, more) = if before.len() > set.len() { (set, before) } else { (before, set) };
        for item in fewer {
            checkpoint()?;
            if contains(order, &more, &item) {
                common.get_or_insert_default().push(item);
            }
        }
    }
    Ok(Some(Bson::Array(common.unwrap_or_default())))
}

fn parse_equals(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let operands = parser.list(operands)?;
    if operands.len() < 2 {
        return Err(CommandError::location(
            17045,
            format!("$setEquals needs at least two arguments had: {}", operands.len()),
        ));
    }
    let is_no_array = |operand: &&ExpressionNode| {
        operand.as_constant().is_some_and(|value| !matches!(value, Some(Bson::Array(_))))
    };
    if let Some(other) = operands.iter().find(is_no_array) {
        let found = type_name(other.as_constant().and_then(Option::as_ref));
        parser.fail(CommandError::location(
            5_887_502,
            format!("All operands of $setEquals must be arrays. One constant is of type: {found}"),
        ));
    }
    let constant = operands.iter().all(ExpressionNode::is_constant);
    Ok(parser.fold_operator(ExpressionNode::VariadicBy(equals, parser.order(), operands), constant))
}

fn equals(order: &ValueOrder, operands: Vec<Value>) -> Result<Value> {
    let mut first: Option<Vec<Bson>> = None;
    for (n, operand) in operands.into_iter().enumerate() {
        let Some(Bson::Array(items)) = operand else {
            return Err(CommandError::location(
                17044,
                format!(
                    "All operands of $setEquals must be arrays. {}-th argument is of type: {}",
                    n + 1,
                    type_name(operand.as_ref())
                ),
            ));
        };
        let set = distinct(order, items)?;
        match &first {
            None => first = Some(set),
            Some(first) => {
                let same = first.len() == set.len()
                    && first.iter().zip(&set).all(|(a, b)| order.compare_bson(a, b).is_eq());
                if !same {
                    return Ok(boolean(false));
                }
            }
        }
    }
    Ok(boolean(true))
}
