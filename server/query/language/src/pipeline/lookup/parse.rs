//! Parsing of the `$lookup` stage.

use super::join::{Join, Local};
use super::spec::{LookupSpec, LookupStage};
use crate::Constants;
use crate::document::field_path;
use crate::document::path::FieldPath;
use crate::expression::{Expression, check_variable_name};
use crate::pipeline::parse::stage_options;
use crate::pipeline::stage::{StageKind, StageSpec};
use crate::pipeline::sub_pipeline::{self, SubPipeline};
use quire_bson::{RawDoc, RawValue, fields};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(in crate::pipeline) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let mut options = stage_options(name, spec)?;
    let from = options.optional_str("from")?;
    let into = options.optional_str("as")?;
    let local = options.optional_str("localField")?.filter(|path| !path.is_empty());
    let foreign = options.optional_str("foreignField")?.filter(|path| !path.is_empty());
    let variables = options.optional_doc("let")?;
    let stages = options.optional_array("pipeline")?;
    options.finish()?;
    let into = into.ok_or_else(|| fields::missing(&format!("{name}.as")))?;
    let into = field_path::names(into)?;
    let join = match (local, foreign) {
        (Some(local), Some(foreign)) => {
            Some(Join { foreign: path(foreign)?, local: Local::Field(path(local)?) })
        }
        (None, None) if stages.is_some() => None,
        _ if stages.is_some() => {
            return reject(
                "$lookup requires both or neither of 'localField' and 'foreignField' to be specified",
            );
        }
        _ => {
            return reject(
                "$lookup requires either 'pipeline' or both 'localField' and 'foreignField' to be \
                 specified",
            );
        }
    };
    if variables.is_some() && stages.is_none() {
        return reject("$lookup with a 'let' argument must also specify 'pipeline'");
    }
    let variables = variables.unwrap_or(RawDoc::EMPTY);
    let stages = stages.unwrap_or(RawDoc::EMPTY);
    let (names, variables) = read_variables(variables, constants)?;
    let is_correlated = names.iter().any(|name| sub_pipeline::mentions(stages, name));
    let SubPipeline { source, stages: parsed, constants: inner } =
        sub_pipeline::parse(name, 51047, stages, &names, constants)?;
    if from.is_some_and(|from| !from.is_empty()) {
        sub_pipeline::check_on_collection(&source)?;
    } else if source.source().is_none() {
        return reject("must specify 'from' unless 'pipeline' begins with a $documents stage");
    }
    let is_hybrid = source
        .search_source()
        .is_some_and(|it| !crate::pipeline::SEARCH_STAGES.contains(&it.name()));
    if is_hybrid && join.is_some() {
        return reject(
            "$lookup cannot combine 'localField' and 'foreignField' with a hybrid search",
        );
    }
    let join = join.or_else(|| equality(stages, &inner));
    let from = from.filter(|from| !from.is_empty()).map(str::to_owned);
    let lookup = LookupSpec {
        from,
        into,
        join,
        variables,
        names,
        is_correlated,
        source,
        stages: parsed.optimised()?,
        constants: inner,
    };
    let stages = lookup.stages.clone();
    let lookup = LookupStage::new(Arc::new(lookup), stages, None);
    Ok(vec![StageSpec::new(name, spec, StageKind::other(lookup))])
}

fn reject<T>(message: &str) -> Result<T> {
    Err(CommandError::failed_to_parse(message))
}

fn path(text: &str) -> Result<FieldPath> {
    field_path::components(text)?;
    Ok(FieldPath::new(text))
}

fn read_variables(
    variables: RawDoc<'_>,
    constants: &Arc<Constants>,
) -> Result<(Vec<String>, Vec<Expression>)> {
    let read = variables.iter().map(|variable| {
        check_variable_name(variable.key())?;
        let value = Expression::parse_in_pipeline(variable.value(), constants)?;
        Ok((variable.key().to_owned(), value))
    });
    let read: Vec<_> = read.collect::<Result<_>>()?;
    Ok(read.into_iter().unzip())
}

/// Derives a join key from a leading `$match` with `{$expr: {$eq: ["$field", "$$variable"]}}`, so
/// that an index can narrow the candidates. The `$match` still rechecks them.
fn equality(stages: RawDoc<'_>, constants: &Constants) -> Option<Join> {
    if constants.slot("CURRENT").is_some() {
        return None;
    }
    let first = stages.nth(0)?.value().as_document()?;
    let expression = first.get("$match")?.as_document()?.get("$expr")?;
    let (field, variable) = compared(expression)?;
    let (field, variable) = (field.strip_prefix('$')?, variable.strip_prefix("$$")?);
    field_path::components(field).ok()?;
    let local = Local::Variable(constants.slot(variable)?);
    Some(Join { foreign: FieldPath::new(field), local })
}

/// Finds an `$eq` between a field and a variable, looking inside `$and`.
fn compared(expression: RawValue<'_>) -> Option<(&str, &str)> {
    let operator = expression.as_document()?.nth(0)?;
    let operands = operator.value().as_array()?;
    match operator.key() {
        "$and" => operands.iter().find_map(|operand| compared(operand.value())),
        "$eq" if operands.count() == 2 => {
            let a = operands.nth(0)?.value().as_str()?;
            let b = operands.nth(1)?.value().as_str()?;
            if a.starts_with("$$") { Some((b, a)) } else { Some((a, b)) }
        }
        _ => None,
    }
}
