//! Conditional operators `$cond`, `$ifNull` and `$switch`. Only the selected branch is evaluated.

use super::arguments::named;
use super::datum::Datum;
use super::node::{BorrowingOperator, EvaluationScope, ExpressionNode};
use super::parser::{Branch, Parser};
use super::syntax::{Family, Syntax};
use super::value::is_true;
use quire_bson::{RawDoc, RawValue};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    ("$cond", Syntax::Custom(parse_cond)),
    ("$ifNull", Syntax::Custom(parse_if_null)),
    ("$switch", Syntax::Custom(parse_switch)),
];

#[derive(Debug)]
struct Branches {
    branches: Vec<(ExpressionNode, ExpressionNode)>,
    /// The `$switch` default. If `None`, evaluation fails when no branch matches.
    default: Option<ExpressionNode>,
}

impl BorrowingOperator for Branches {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        for (case, then) in &self.branches {
            if case.datum(scope)?.is_true() {
                return then.datum(scope);
            }
        }
        match &self.default {
            Some(default) => default.datum(scope),
            None => Err(CommandError::location(
                40066,
                "$switch could not find a matching branch for an input, and no default was \
                 specified.",
            )),
        }
    }
}

/// Parses `$cond`. All three operands are constant-folded, so a failing constant is an error even
/// in the branch not taken.
fn parse_cond(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [case, then, default] = match operands {
        RawValue::Document(_) => parse_named_cond(parser, operands)?,
        _ => parser.exactly(name, operands)?,
    };
    Ok(match case.as_constant() {
        Some(case) => {
            if is_true(case.as_ref()) {
                then
            } else {
                default
            }
        }
        None => ExpressionNode::borrowing(Branches {
            branches: vec![(case, then)],
            default: Some(default),
        }),
    })
}

fn parse_named_cond(
    parser: &mut Parser<'_>,
    operands: RawValue<'_>,
) -> Result<[ExpressionNode; 3]> {
    let [case, then, default] = named(
        operands,
        ["if", "then", "else"],
        |found| CommandError::internal(format!("$cond found {found}")),
        |field| CommandError::location(17083, format!("Unrecognized parameter to $cond: {field}")),
    )?;
    let missing = |number, field: &'static str| {
        move || CommandError::location(number, format!("Missing '{field}' parameter to $cond"))
    };
    Ok([
        parser.required(case, missing(17080, "if"))?,
        parser.required(then, missing(17081, "then"))?,
        parser.required(default, missing(17082, "else"))?,
    ])
}

#[derive(Debug)]
struct IfNull(Vec<ExpressionNode>);

impl BorrowingOperator for IfNull {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        let mut last = Datum::Missing;
        for operand in &self.0 {
            last = operand.datum(scope)?;
            if !last.is_nullish() {
                break;
            }
        }
        Ok(last)
    }
}

fn parse_if_null(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let operands = parser.list(operands)?;
    if operands.len() < 2 {
        return Err(CommandError::location(
            1_257_300,
            format!("$ifNull needs at least two arguments, had: {}", operands.len()),
        ));
    }
    let constant = operands.iter().all(ExpressionNode::is_constant);
    Ok(parser.fold_operator(ExpressionNode::borrowing(IfNull(operands)), constant))
}

fn parse_switch(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [branches, default] = named(
        operands,
        ["branches", "default"],
        |found| {
            CommandError::location(
                40060,
                format!("$switch requires an object as an argument, found: {found}"),
            )
        },
        |field| {
            CommandError::location(40067, format!("$switch found an unknown argument: {field}"))
        },
    )?;
    let branches = match branches {
        None => RawDoc::EMPTY,
        Some(RawValue::Array(branches)) => branches,
        Some(other) => {
            return Err(CommandError::location(
                40061,
                format!("$switch expected an array for 'branches', found: {}", other.type_name()),
            ));
        }
    };
    let branches: Vec<_> =
        branches.iter().map(|e| parse_branch(parser, e.value())).collect::<Result<_>>()?;
    let default = parser.optional(default)?;
    if branches.is_empty() {
        return Err(CommandError::location(40068, "$switch requires at least one branch."));
    }
    Ok(decide(parser, branches, default))
}

/// Removes unreachable `$switch` branches: those with a constant false case, and those after a
/// constant true case, which becomes the default.
fn decide(
    parser: &mut Parser<'_>,
    all: Vec<[Branch; 2]>,
    mut default: Option<ExpressionNode>,
) -> ExpressionNode {
    let mut branches = Vec::new();
    for [case, then] in all {
        let case = parser.keep(case);
        match case.as_constant().map(|case| is_true(case.as_ref())) {
            None => branches.push((case, parser.keep(then))),
            Some(false) => {}
            Some(true) => {
                default = Some(parser.keep(then));
                break;
            }
        }
    }
    match default {
        Some(default) if branches.is_empty() => default,
        None if branches.is_empty() => {
            parser.fail(CommandError::location(
                40069,
                "Cannot execute a switch statement where all the cases evaluate to false without \
                 a default",
            ));
            ExpressionNode::Constant(None)
        }
        default => ExpressionNode::borrowing(Branches { branches, default }),
    }
}

fn parse_branch(parser: &mut Parser<'_>, branch: RawValue<'_>) -> Result<[Branch; 2]> {
    let [case, then] = named(
        branch,
        ["case", "then"],
        |found| {
            CommandError::location(
                40062,
                format!("$switch expected each branch to be an object, found: {found}"),
            )
        },
        |field| {
            CommandError::location(
                40063,
                format!("$switch found an unknown argument to a branch: {field}"),
            )
        },
    )?;
    let case = case.ok_or_else(|| {
        CommandError::location(40064, "$switch requires each branch have a 'case' expression")
    })?;
    let then = then.ok_or_else(|| {
        CommandError::location(40065, "$switch requires each branch have a 'then' expression.")
    })?;
    Ok([parser.branch(case)?, parser.branch(then)?])
}
