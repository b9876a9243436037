//! Array selection and sorting: `$firstN`, `$lastN`, `$minN`, `$maxN` and `$sortArray`.

use super::elements;
use crate::expression::arguments::named;
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::numeric::exact_i64;
use crate::expression::parser::Parser;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, is_nullish, type_name};
use crate::limits::interruptible_sort::sorted;
use crate::sort::SortPattern;
use quire_bson::{Bson, Number, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;

pub(crate) const TABLE: Family = &[
    ("$firstN", Syntax::Custom(|parser, name, operands| parse_n(parser, name, operands, first))),
    ("$lastN", Syntax::Custom(|parser, name, operands| parse_n(parser, name, operands, last))),
    ("$maxN", Syntax::Custom(|parser, name, operands| parse_n(parser, name, operands, largest))),
    ("$minN", Syntax::Custom(|parser, name, operands| parse_n(parser, name, operands, smallest))),
    ("$sortArray", Syntax::Custom(parse_sort)),
];

type Pick = fn(&ValueOrder, Vec<Bson>, usize) -> Result<Vec<Bson>>;

fn first(_: &ValueOrder, mut items: Vec<Bson>, n: usize) -> Result<Vec<Bson>> {
    items.truncate(n);
    Ok(items)
}

fn last(_: &ValueOrder, items: Vec<Bson>, n: usize) -> Result<Vec<Bson>> {
    let skipped = items.len().saturating_sub(n);
    Ok(items.into_iter().skip(skipped).collect())
}

fn smallest(order: &ValueOrder, mut items: Vec<Bson>, n: usize) -> Result<Vec<Bson>> {
    items.retain(|item| !matches!(item, Bson::Null | Bson::Undefined));
    first(order, sorted(items, |a, b| order.compare_bson(a, b))?, n)
}

fn largest(order: &ValueOrder, mut items: Vec<Bson>, n: usize) -> Result<Vec<Bson>> {
    items.retain(|item| !matches!(item, Bson::Null | Bson::Undefined));
    first(order, sorted(items, |a, b| order.compare_bson(b, a))?, n)
}

#[derive(Debug)]
struct PickN {
    name: &'static str,
    n: ExpressionNode,
    input: ExpressionNode,
    pick: Pick,
    order: ValueOrder,
}

impl LazyOperator for PickN {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let n = self.n.evaluate(scope)?;
        let n = count_of(n.as_ref())?;
        let items = elements(self.input.evaluate(scope)?, |found| {
            CommandError::location(
                5_788_200,
                format!("input to {} must be an array, but found {}", self.name, type_name(found)),
            )
        })?;
        Ok(Some(Bson::Array((self.pick)(&self.order, items, n)?)))
    }
}

/// Validates the `n` argument of `$firstN` and similar operators and accumulators.
pub(crate) fn count_of(n: Option<&Bson>) -> Result<usize> {
    let Some(count) = n.and_then(exact_i64) else {
        let is_number = n.and_then(Number::from_bson).is_some();
        return Err(CommandError::location(
            if is_number { 5_787_903 } else { 5_787_902 },
            format!(
                "Value for 'n' must be of integral type, but found {}",
                crate::expression::show(n)
            ),
        ));
    };
    match usize::try_from(count) {
        Ok(count) if count > 0 => Ok(count),
        _ => Err(CommandError::location(
            5_787_908,
            format!("'n' must be greater than 0, found {count}"),
        )),
    }
}

fn parse_n(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
    pick: Pick,
) -> Result<ExpressionNode> {
    let [n, input] = n_and_input(name, operands)?;
    let n = parser.operand(n)?;
    let input = parser.operand(input)?;
    let constant = n.is_constant() && input.is_constant();
    Ok(parser.fold_operator(
        ExpressionNode::operator(PickN { name, n, input, pick, order: parser.order() }),
        constant,
    ))
}

/// Parses the `n` and `input` arguments of `$firstN` and similar operators and accumulators.
pub(crate) fn n_and_input<'v>(name: &str, operands: RawValue<'v>) -> Result<[RawValue<'v>; 2]> {
    let [n, input] = named(
        operands,
        ["n", "input"],
        |found| {
            CommandError::location(
                5_787_900,
                format!("specification must be an object; found {name}: {found}"),
            )
        },
        |field| {
            CommandError::location(5_787_901, format!("Unknown argument for 'n' operator: {field}"))
        },
    )?;
    let n = n.ok_or_else(|| CommandError::location(5_787_906, "Missing value for 'n'"))?;
    let input =
        input.ok_or_else(|| CommandError::location(5_787_907, "Missing value for 'input'"))?;
    Ok([n, input])
}

#[derive(Debug)]
enum Order {
    Ascending,
    Descending,
    ByFields(SortPattern),
}

#[derive(Debug)]
struct SortArray {
    input: ExpressionNode,
    order: Order,
    by: ValueOrder,
}

impl LazyOperator for SortArray {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let input = self.input.evaluate(scope)?;
        if is_nullish(&input) {
            return Ok(NULL);
        }
        let items = elements(input, |found| {
            CommandError::location(
                2_942_504,
                format!(
                    "The input argument to $sortArray must be an array, but was of type: {}",
                    type_name(found)
                ),
            )
        })?;
        let items = match &self.order {
            Order::Ascending => sorted(items, |a, b| self.by.compare_bson(a, b))?,
            Order::Descending => sorted(items, |a, b| self.by.compare_bson(b, a))?,
            Order::ByFields(pattern) => sorted(items, |a, b| {
                let compared = pattern.fields().iter().map(|(path, direction)| {
                    let order = self.by.compare_bson(field(a, path), field(b, path));
                    if *direction < 0 { order.reverse() } else { order }
                });
                compared.fold(Ordering::Equal, Ordering::then)
            })?,
        };
        Ok(Some(Bson::Array(items)))
    }
}

/// Returns the value at `path`, or null if missing. Unlike `$sort`, does not look inside arrays.
fn field<'v>(item: &'v Bson, path: &str) -> &'v Bson {
    let step = |value: &'v Bson, name| value.as_document().and_then(|doc| doc.get(name));
    path.split('.').try_fold(item, step).unwrap_or(&Bson::Null)
}

fn parse_sort(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [input, by] = named(
        operands,
        ["input", "sortBy"],
        |found| {
            CommandError::location(
                2_942_500,
                format!("$sortArray requires an object as an argument, found: {found}"),
            )
        },
        |field| {
            CommandError::location(
                2_942_501,
                format!("$sortArray found an unknown argument: {field}"),
            )
        },
    )?;
    let absent = |number, field: &'static str| {
        move || {
            CommandError::location(number, format!("$sortArray requires '{field}' to be specified"))
        }
    };
    let by = by.ok_or_else(absent(2_942_503, "sortBy"))?;
    let order = match by {
        RawValue::Document(pattern) => {
            Order::ByFields(SortPattern::of_elements(pattern, &parser.order())?)
        }
        direction => match exact_i64(&direction.to_bson()) {
            Some(1) => Order::Ascending,
            Some(-1) => Order::Descending,
            _ => {
                return Err(CommandError::location(
                    2_942_507,
                    "The $sort element value must be either 1 or -1",
                ));
            }
        },
    };
    let input = parser.required(input, absent(2_942_502, "input"))?;
    let constant = input.is_constant();
    Ok(parser.fold_operator(
        ExpressionNode::operator(SortArray { input, order, by: parser.order() }),
        constant,
    ))
}
