//! `$zip`: transposes arrays.

use super::elements;
use crate::expression::arguments::named;
use crate::expression::memory::{check, check_elements, size_of_value};
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator, evaluate_all};
use crate::expression::parser::Parser;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, is_nullish, show};
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[("$zip", Syntax::Custom(parse_zip))];

#[derive(Debug)]
struct Zip {
    inputs: Vec<ExpressionNode>,
    defaults: Vec<ExpressionNode>,
    longest: bool,
}

impl LazyOperator for Zip {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let mut columns = Vec::with_capacity(self.inputs.len());
        for input in &self.inputs {
            let value = input.evaluate(scope)?;
            if is_nullish(&value) {
                return Ok(NULL);
            }
            scope.hold(&value)?;
            columns.push(elements(value, |found| {
                CommandError::location(
                    34468,
                    format!("$zip found a non-array expression in input: {}", show(found)),
                )
            })?);
        }
        let defaults = evaluate_all(&self.defaults, scope)?;
        let lengths = columns.iter().map(Vec::len);
        let rows = if self.longest { lengths.max() } else { lengths.min() }.unwrap_or(0);
        check_elements(rows.saturating_mul(columns.len()), "$zip")?;
        let padding = columns.iter().zip(&defaults).map(|(column, default)| {
            rows.saturating_sub(column.len())
                .saturating_mul(default.as_ref().map_or(0, size_of_value))
        });
        check(padding.fold(0, usize::saturating_add), "$zip")?;
        let mut columns: Vec<_> = columns.into_iter().map(Vec::into_iter).collect();
        let mut result = Vec::with_capacity(rows);
        for _ in 0..rows {
            let row = columns.iter_mut().enumerate().map(|(n, column)| {
                let filler = || defaults.get(n).cloned().flatten().unwrap_or(Bson::Null);
                column.next().unwrap_or_else(filler)
            });
            result.push(Bson::Array(row.collect()));
        }
        Ok(Some(Bson::Array(result)))
    }
}

fn parse_zip(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [inputs, defaults, longest] = named(
        operands,
        ["inputs", "defaults", "useLongestLength"],
        |found| {
            CommandError::location(
                34460,
                format!("$zip only supports an object as an argument, found {found}"),
            )
        },
        |field| CommandError::location(34464, format!("$zip found an unknown argument: {field}")),
    )?;
    let list =
        |parser: &mut Parser<'_>, value: Option<RawValue<'_>>, number, field: &str| match value {
            None => Ok(Vec::new()),
            Some(value @ RawValue::Array(_)) => parser.list(value),
            Some(other) => Err(CommandError::location(
                number,
                format!("{field} must be an array of expressions, found {}", other.type_name()),
            )),
        };
    let inputs = list(parser, inputs, 34461, "inputs")?;
    let defaults = list(parser, defaults, 34462, "defaults")?;
    let longest = match longest {
        None => false,
        Some(RawValue::Boolean(flag)) => flag,
        Some(other) => {
            return Err(CommandError::location(
                34463,
                format!("useLongestLength must be a bool, found {}", other.type_name()),
            ));
        }
    };
    if inputs.is_empty() {
        return Err(CommandError::location(34465, "$zip requires at least one input array"));
    }
    if !defaults.is_empty() && !longest {
        return Err(CommandError::location(
            34466,
            "cannot specify defaults unless useLongestLength is true",
        ));
    }
    if !defaults.is_empty() && defaults.len() != inputs.len() {
        return Err(CommandError::location(34467, "defaults and inputs must have the same length"));
    }
    Ok(ExpressionNode::operator(Zip { inputs, defaults, longest }))
}
