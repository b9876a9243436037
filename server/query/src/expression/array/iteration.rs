//! Array iteration operators: `$map`, `$filter` and `$reduce`.

use super::elements;
use crate::Vocabulary;
use crate::expression::arguments::named;
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator};
use crate::expression::numeric::exact_i32;
use crate::expression::parser::Parser;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, int, is_nullish, is_true, show, type_name};
use crate::expression::{memory, variables};
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$filter", Syntax::Custom(parse_filter)),
    ("$map", Syntax::Custom(parse_map)),
    ("$reduce", Syntax::Custom(parse_reduce)),
];

fn missing(number: i32, name: &'static str, field: &'static str) -> impl Fn() -> CommandError {
    move || CommandError::location(number, format!("Missing '{field}' parameter to {name}"))
}

fn not_an_array(number: i32, name: &str) -> impl FnOnce(Option<&Bson>) -> CommandError {
    move |found| {
        CommandError::location(
            number,
            format!("input to {name} must be an array not {}", type_name(found)),
        )
    }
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

    fn evaluate(&self, scope: &mut EvaluationScope<'_>, item: Bson, at: usize) -> Result<Value> {
        match self.has_index {
            true => scope.with([Some(item), int(at)], &self.node),
            false => scope.with([Some(item)], &self.node),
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

impl LazyOperator for Map {
    fn evaluate(&self, scope: &mut EvaluationScope<'_>) -> Result<Value> {
        let input = self.input.evaluate(scope)?;
        if is_nullish(&input) {
            return Ok(NULL);
        }
        scope.hold(&input)?;
        let items = elements(input, not_an_array(16883, "$map"))?;
        let mut mapped = Vec::with_capacity(items.len());
        for (at, item) in items.into_iter().enumerate() {
            let value = self.each.evaluate(scope, item, at)?;
            scope.hold(&value)?;
            mapped.push(value.unwrap_or(Bson::Null));
        }
        Ok(Some(Bson::Array(mapped)))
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
    Ok(ExpressionNode::operator(Map { input, each }))
}

#[derive(Debug)]
struct Filter {
    input: ExpressionNode,
    condition: ElementExpression,
    limit: Option<ExpressionNode>,
}

impl LazyOperator for Filter {
    fn evaluate(&self, scope: &mut EvaluationScope<'_>) -> Result<Value> {
        let input = self.input.evaluate(scope)?;
        if is_nullish(&input) {
            return Ok(NULL);
        }
        scope.hold(&input)?;
        let items = elements(input, not_an_array(28651, "$filter"))?;
        let limit = match &self.limit {
            Some(limit) => filter_limit(&limit.evaluate(scope)?)?,
            None => usize::MAX,
        };
        let mut kept = Vec::new();
        for (at, item) in items.into_iter().enumerate() {
            if kept.len() >= limit {
                break;
            }
            if is_true(self.condition.evaluate(scope, item.clone(), at)?.as_ref()) {
                kept.push(item);
            }
        }
        Ok(Some(Bson::Array(kept)))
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
    Ok(ExpressionNode::operator(Filter { input, condition, limit }))
}

#[derive(Debug)]
struct Reduce {
    input: ExpressionNode,
    initial: ExpressionNode,
    step: ElementExpression,
}

impl LazyOperator for Reduce {
    fn evaluate(&self, scope: &mut EvaluationScope<'_>) -> Result<Value> {
        let input = self.input.evaluate(scope)?;
        if is_nullish(&input) {
            return Ok(NULL);
        }
        scope.hold(&input)?;
        let items = elements(input, |found| {
            CommandError::location(
                40080,
                format!("$reduce requires that 'input' be an array, found: {}", show(found)),
            )
        })?;
        let mut value = self.initial.evaluate(scope)?;
        for (at, item) in items.into_iter().enumerate() {
            value = match self.step.has_index {
                true => scope.with([Some(item), value, int(at)], &self.step.node)?,
                false => scope.with([Some(item), value], &self.step.node)?,
            };
            // Check the size after each step, because any operator can nest or double the
            // accumulated value.
            if let Some(nested @ (Bson::Array(_) | Bson::Document(_))) = &value {
                memory::check(memory::measure(nested)?, "$reduce")?;
            }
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
    Ok(ExpressionNode::operator(Reduce { input, initial, step }))
}
