//! Parsing of the `$setWindowFields` stage.

use super::function_spec::WindowFunctionSpec;
use super::{SetWindowFields, Spec, table};
use crate::Constants;
use crate::expression::Expression;
use crate::pipeline::add_fields::AssignedFields;
use crate::pipeline::parse::stage_options;
use crate::pipeline::sort;
use crate::pipeline::stage::{StageKind, StageSpec};
use crate::sort::SortPattern;
use quire_bson::{DocBuilder, RawDoc, RawValue, fields};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(in crate::pipeline) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let mut options = stage_options(name, spec)?;
    let partition_by = options.optional_value("partitionBy");
    let sort_by = options.optional_doc("sortBy")?;
    let output = options.optional_doc("output")?;
    options.finish()?;
    let output = output.ok_or_else(|| fields::missing(&format!("{name}.output")))?;
    let partition_by = partition_by.map(|value| read_partition(value, constants)).transpose()?;
    let sort = sort_by.map(|pattern| sort::read_pattern(pattern, constants)).transpose()?;

    let assigned = read_fields(output, constants)?;
    let functions = output.iter().map(|field| table::parse(field, sort.as_ref(), constants));
    let functions: Vec<WindowFunctionSpec> = functions.collect::<Result<_>>()?;
    let sort_value = match &sort {
        Some(sort) if functions.iter().any(WindowFunctionSpec::needs_sort_value) => {
            sorted_value(sort, constants)?
        }
        _ => None,
    };
    let stage = Spec {
        partition_by: partition_by.flatten(),
        sort_value,
        sort: sort.unwrap_or_else(|| SortPattern::unsorted(&constants.order)),
        functions,
        assigned,
        workspace: constants.workspace.clone(),
    };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(SetWindowFields::of(stage)))])
}

/// Parses `partitionBy`. Returns `None` for a constant, which puts all documents in one partition.
fn read_partition(value: RawValue<'_>, constants: &Arc<Constants>) -> Result<Option<Expression>> {
    let expression = Expression::parse_in_pipeline(value, constants)?;
    match expression.as_constant() {
        Some(Some(quire_bson::Bson::Array(_))) => Err(CommandError::type_mismatch(
            "An expression used to partition cannot evaluate to value of type array",
        )),
        Some(_) => Ok(None),
        None => Ok(Some(expression)),
    }
}

/// Returns an expression for the `sortBy` field, if there is exactly one.
fn sorted_value(sort: &SortPattern, constants: &Arc<Constants>) -> Result<Option<Expression>> {
    let [(field, _)] = sort.fields() else { return Ok(None) };
    Expression::parse_in_pipeline(RawValue::String(&format!("${field}")), constants).map(Some)
}

/// Parses the output paths as assignments from the variables `$$result0`, `$$result1` and so on,
/// which hold the window functions' results.
fn read_fields(output: RawDoc<'_>, constants: &Arc<Constants>) -> Result<AssignedFields> {
    let mut constants = Constants::clone(constants);
    let mut fields = DocBuilder::new();
    for (number, field) in output.iter().enumerate() {
        let result = format!("result{number}");
        fields.append_str(field.key(), &format!("$${result}"));
        constants.unbound.bind(&result, constants.unbound.count());
    }
    let fields = AssignedFields::parse(fields.finish().as_raw(), &Arc::new(constants));
    fields.map_err(|error| match error.code().number() {
        31250 => CommandError::location(
            6_307_900,
            "$setWindowFields 'output' specification contains two conflicting paths",
        ),
        _ => error,
    })
}
