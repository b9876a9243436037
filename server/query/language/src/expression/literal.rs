//! `$literal`, `$const` and `$let`.

use super::arguments::named;
use super::datum::Datum;
use super::node::{BorrowingOperator, EvaluationScope, ExpressionNode};
use super::parser::Parser;
use super::syntax::{Family, Syntax};
use super::variables;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    ("$const", Syntax::Custom(parse_literal)),
    ("$let", Syntax::Custom(parse_let)),
    ("$literal", Syntax::Custom(parse_literal)),
];

fn parse_literal(
    _: &mut Parser<'_>,
    _: &'static str,
    operand: RawValue<'_>,
) -> Result<ExpressionNode> {
    Ok(ExpressionNode::Constant(Some(operand.to_bson())))
}

#[derive(Debug)]
struct Let {
    values: Vec<ExpressionNode>,
    body: ExpressionNode,
}

impl BorrowingOperator for Let {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        // Evaluate all values before binding any, since they cannot refer to each other.
        let values = self.values.iter().map(|value| scope.operand(value));
        let values = values.collect::<Result<Vec<_>>>()?;
        scope.with(values, &self.body)
    }
}

fn parse_let(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [vars, body] = named(
        operands,
        ["vars", "in"],
        |_| CommandError::location(16874, "$let only supports an object as its argument"),
        |field| CommandError::location(16875, format!("Unrecognized parameter to $let: {field}")),
    )?;
    let vars =
        vars.ok_or_else(|| CommandError::location(16876, "Missing 'vars' parameter to $let"))?;
    let body =
        body.ok_or_else(|| CommandError::location(16877, "Missing 'in' parameter to $let"))?;
    // As in MongoDB, an array is accepted here and fails later, because its indexes are invalid
    // variable names.
    let (RawValue::Document(vars) | RawValue::Array(vars)) = vars else {
        return Err(CommandError::location(10065, "invalid parameter: expected an object (vars)"));
    };
    let mut names = Vec::new();
    let mut values = Vec::new();
    for variable in vars {
        variables::validate_for_write(variable.key())?;
        names.push(variable.key());
        values.push(parser.operand(variable.value())?);
    }
    let body = parser.with_variables(&names, |parser| parser.operand(body))?;
    if body.is_constant() {
        return Ok(body);
    }
    Ok(ExpressionNode::borrowing(Let { values, body }))
}
