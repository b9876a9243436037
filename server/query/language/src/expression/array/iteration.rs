//! Array iteration operators: `$map`, `$filter` and `$reduce`.

use super::items;
use crate::Vocabulary;
use crate::expression::arguments::named;
use crate::expression::container::ComputedArray;
use crate::expression::datum::Datum;
use crate::expression::node::{BorrowingOperator, EvaluationScope, ExpressionNode};
use crate::expression::numeric::exact_i32;
use crate::expression::parser::Parser;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{Value, is_nullish, show};
use crate::expression::variables;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$filter", Syntax::Custom(parse_filter)),
    ("$map", Syntax::Custom(parse_map)),
    ("$reduce", Syntax::Custom(parse_reduce)),
];

fn missing(number: i32, name: &'static str, field: &'static str) -> impl Fn() -> CommandError {
    move || CommandError::location(number, format!("Missing '{field}' parameter to {name}"))
}

/// Returns the name of the element variable, `this` by default.
fn element_name<'v>(name: Option<RawValue<'v>>) -> Result<&'v str> {
    let Some(name) = name else { return Ok("this") };
    let name = name.as_str().ok_or_else(|| {
        CommandError::failed_to_parse(format!(
            "the name of a variable must be a string, found {}",
            name.type_name()
        ))
    })?;
    variables::validate_for_write(name)?;
    Ok(name)
}

/// The expression that `$map`, `$filter` or `$reduce` evaluates for each array element.
#[derive(Debug)]
struct ElementExpression {
    node: ExpressionNode,
    has_index: bool,
}

impl ElementExpression {
    /// Parses the per-element expression. The index variable's name defaults to `IDX`.
    fn parse(
        parser: &mut Parser<'_>,
        node: RawValue<'_>,
        variables: &[&str],
        index: Option<&str>,
    ) -> Result<ElementExpression> {
        let has_index = parser.constants.vocabulary >= Vocabulary::V8_3;
        let index = has_index.then(|| index.unwrap_or("IDX"));
        let variables: Vec<&str> = variables.iter().copied().chain(index).collect();
        let node = parser.with_variables(&variables, |parser| parser.operand(node))?;
        Ok(ElementExpression { node, has_index })
    }

    /// Evaluates the expression for the element at index `at`, with the given variables.
    #[inline]
    fn evaluate<'a, const N: usize>(
        &'a self,
        scope: &mut EvaluationScope<'a>,
        variables: [Datum<'a>; N],
        at: usize,
    ) -> Result<Datum<'a>> {
        match self.has_index {
            true => scope.with(variables.into_iter().chain([Datum::int(at)]), &self.node),
            false => scope.with(variables, &self.node),
        }
    }
}

/// Parses `arrayIndexAs`, which is an unknown argument before MongoDB 8.3.
fn index_name<'v>(
    parser: &Parser<'_>,
    name: Option<RawValue<'v>>,
    unknown: impl FnOnce(&str) -> CommandError,
) -> Result<Option<&'v str>> {
    match name {
        None => Ok(None),
        Some(_) if parser.constants.vocabulary < Vocabulary::V8_3 => Err(unknown("arrayIndexAs")),
        specified => element_name(specified).map(Some),
    }
}

/// Rejects an index variable with the same name as the element variable.
fn check_index(number: i32, index: Option<&str>, variable: &str) -> Result<()> {
    if index != Some(variable) {
        return Ok(());
    }
    let text = "'as' and 'arrayIndexAs' cannot have the same name";
    Err(CommandError::location(number, text))
}

#[derive(Debug)]
struct Map {
    input: ExpressionNode,
    each: ElementExpression,
}

impl BorrowingOperator for Map {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        let input = scope.operand(&self.input)?;
        if input.is_nullish() {
            return Ok(Datum::NULL);
        }
        let items = items(&input, 16883, "input to $map must be an array not")?;
        let mut mapped = ComputedArray::with_capacity(items.size_hint().0.max(8));
        for (at, item) in items.enumerate() {
            let bytes = mapped.push(self.each.evaluate(scope, [item], at)?)?;
            scope.hold_bytes(bytes)?;
        }
        Ok(mapped.finish())
    }
}

fn parse_map(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let unknown = |field: &str| {
        CommandError::location(16879, format!("Unrecognized parameter to $map: {field}"))
    };
    let [input, variable, each, index] = named(
        operands,
        ["input", "as", "in", "arrayIndexAs"],
        |_| CommandError::location(16878, "$map only supports an object as its argument"),
        unknown,
    )?;
    let index = index_name(parser, index, unknown)?;
    let input = parser.required(input, missing(16880, name, "input"))?;
    let each = each.ok_or_else(missing(16882, name, "in"))?;
    let variable = element_name(variable)?;
    check_index(9_375_801, index, variable)?;
    let each = ElementExpression::parse(parser, each, &[variable], index)?;
    Ok(ExpressionNode::borrowing(Map { input, each }))
}

#[derive(Debug)]
struct Filter {
    input: ExpressionNode,
    condition: ElementExpression,
    limit: Option<ExpressionNode>,
}

impl BorrowingOperator for Filter {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        let input = scope.operand(&self.input)?;
        if input.is_nullish() {
            return Ok(Datum::NULL);
        }
        let items = items(&input, 28651, "input to $filter must be an array not")?;
        let limit = match &self.limit {
            Some(limit) => filter_limit(&limit.evaluate(scope)?)?,
            None => usize::MAX,
        };
        let mut kept = ComputedArray::with_capacity(0);
        for (at, item) in items.enumerate() {
            if kept.entries().len() >= limit {
                break;
            }
            if self.condition.evaluate(scope, [item.clone()], at)?.is_true() {
                kept.push(item)?;
                scope.hold_bytes(size_of::<Datum<'_>>())?;
            }
        }
        Ok(kept.finish())
    }
}

fn filter_limit(value: &Value) -> Result<usize> {
    if is_nullish(value) {
        return Ok(usize::MAX);
    }
    let limit = value.as_ref().and_then(exact_i32).ok_or_else(|| {
        CommandError::location(
            327_391,
            format!(
                "$filter: limit must be represented as a 32-bit integral value: {}",
                show(value.as_ref())
            ),
        )
    })?;
    match usize::try_from(limit) {
        Ok(limit) if limit > 0 => Ok(limit),
        _ => Err(CommandError::location(
            327_392,
            format!("$filter: limit must be greater than 0: {limit}"),
        )),
    }
}

fn parse_filter(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let unknown = |field: &str| {
        CommandError::location(28647, format!("Unrecognized parameter to $filter: {field}"))
    };
    let [input, variable, condition, limit, index] = named(
        operands,
        ["input", "as", "cond", "limit", "arrayIndexAs"],
        |_| CommandError::location(28646, "$filter only supports an object as its argument"),
        unknown,
    )?;
    let index = index_name(parser, index, unknown)?;
    let input = parser.required(input, missing(28648, name, "input"))?;
    let condition = condition.ok_or_else(missing(28650, name, "cond"))?;
    let variable = element_name(variable)?;
    check_index(9_375_802, index, variable)?;
    let condition = ElementExpression::parse(parser, condition, &[variable], index)?;
    let limit = parser.optional(limit)?;
    Ok(ExpressionNode::borrowing(Filter { input, condition, limit }))
}

#[derive(Debug)]
struct Reduce {
    input: ExpressionNode,
    initial: ExpressionNode,
    step: ElementExpression,
}

impl BorrowingOperator for Reduce {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        let input = scope.operand(&self.input)?;
        if input.is_nullish() {
            return Ok(Datum::NULL);
        }
        let items = input.items().ok_or_else(|| {
            CommandError::location(
                40080,
                format!("$reduce requires that 'input' be an array, found: {}", input.show()),
            )
        })?;
        let mut value = self.initial.datum(scope)?;
        for (at, item) in items.enumerate() {
            let bytes = value.own_bytes();
            scope.hold_bytes(bytes)?;
            value = self.step.evaluate(scope, [item, value], at)?;
            scope.release_bytes(bytes);
        }
        Ok(value)
    }
}

fn parse_reduce(
    parser: &mut Parser<'_>,
    _: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let unknown = |field: &str| {
        CommandError::location(40076, format!("$reduce found an unknown argument: {field}"))
    };
    let [input, initial, step, index] = named(
        operands,
        ["input", "initialValue", "in", "arrayIndexAs"],
        |found| {
            CommandError::location(
                40075,
                format!("$reduce requires an object as an argument, found: {found}"),
            )
        },
        unknown,
    )?;
    let index = index_name(parser, index, unknown)?;
    let absent = |number, field: &'static str| {
        move || {
            CommandError::location(number, format!("$reduce requires '{field}' to be specified"))
        }
    };
    let input = parser.required(input, absent(40077, "input"))?;
    let initial = parser.required(initial, absent(40078, "initialValue"))?;
    let step = step.ok_or_else(absent(40079, "in"))?;
    let step = ElementExpression::parse(parser, step, &["this", "value"], index)?;
    Ok(ExpressionNode::borrowing(Reduce { input, initial, step }))
}
