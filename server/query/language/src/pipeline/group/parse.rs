//! Parsing of `$group` and `$sortByCount`, with helpers shared by `$bucket` and `$bucketAuto`.

use super::accumulators::Accumulation;
use super::{Group, GroupKey, GroupSpec};
use crate::Constants;
use crate::expression::Expression;
use crate::pipeline::sort;
use crate::pipeline::stage::{StageKind, StageSpec};
use quire_bson::{DocBuilder, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(in crate::pipeline) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(fields) = spec else {
        return Err(CommandError::location(
            15947,
            "a group's fields must be specified in an object",
        ));
    };
    let mut id = None;
    let mut accumulated: Vec<(String, Accumulation)> = Vec::new();
    for field in fields {
        if field.key() == "_id" {
            if id.is_some() {
                return Err(duplicate_id_error());
            }
            id = Some(parse_id(field.value(), constants)?);
        } else {
            let accumulation = accumulation(field, constants)?;
            accumulated.push((field.key().to_owned(), accumulation));
        }
    }
    let id = id.ok_or_else(|| {
        CommandError::location(15955, "a group specification must include an _id")
    })?;
    Ok(vec![stage(name, spec, id, accumulated, constants)])
}

pub(super) fn stage(
    name: &'static str,
    spec: RawValue<'_>,
    id: GroupKey,
    fields: Vec<(String, Accumulation)>,
    constants: &Constants,
) -> StageSpec {
    let (order, workspace) = (constants.order.clone(), constants.workspace.clone());
    let group = Group { spec: Arc::new(GroupSpec { id, order, fields, workspace }) };
    StageSpec::new(name, spec, StageKind::other(group))
}

fn duplicate_id_error() -> CommandError {
    CommandError::location(15948, "a group's _id may only be specified once")
}

/// Parses the `output` of `$bucket` or `$bucketAuto`, which defaults to a document count.
pub(super) fn output_fields(
    output: Option<RawDoc<'_>>,
    constants: &Arc<Constants>,
) -> Result<Vec<(String, Accumulation)>> {
    let mut count = DocBuilder::new();
    count.append_with("count", |count| {
        count.append_i32("$sum", 1);
    });
    let count = count.finish();
    let fields = output.unwrap_or(count.as_raw()).iter().map(|field| match field.key() {
        "_id" => Err(duplicate_id_error()),
        name => Ok((name.to_owned(), accumulation(field, constants)?)),
    });
    fields.collect()
}

/// Returns whether a value is a valid `groupBy`: a field path (`"$a"`) or an operator (`{$add:
/// …}`).
pub(super) fn is_path_or_operator(by: RawValue<'_>) -> bool {
    match by {
        RawValue::String(path) => path.starts_with('$'),
        RawValue::Document(doc) => doc.nth(0).is_some_and(|first| first.key().starts_with('$')),
        _ => false,
    }
}

fn parse_id(id: RawValue<'_>, constants: &Arc<Constants>) -> Result<GroupKey> {
    let expression = Expression::parse_in_pipeline(id, constants)?;
    let fields = match id {
        RawValue::Document(fields) => fields,
        _ => return Ok(GroupKey::Value(expression)),
    };
    let mut all = fields.iter();
    let first = all.next().filter(|first| !first.key().starts_with('$'));
    let Some(first) = first else { return Ok(GroupKey::Value(expression)) };
    let includes = |field: RawElement<'_>| {
        field.value().is_number() || matches!(field.value(), RawValue::Boolean(_))
    };
    if fields.iter().any(includes) {
        return Err(CommandError::location(
            17390,
            "$group does not support inclusion-style expressions",
        ));
    }
    if all.next().is_some() {
        return Ok(GroupKey::Value(expression));
    }
    let value = Expression::parse_in_pipeline(first.value(), constants)?;
    Ok(GroupKey::Field(first.key().to_owned(), value))
}

fn accumulation(field: RawElement<'_>, constants: &Arc<Constants>) -> Result<Accumulation> {
    let name = field.key();
    let reject = |number, message: String| Err(CommandError::location(number, message));
    if name.contains('.') {
        return reject(40235, format!("The field name '{name}' cannot contain '.'"));
    }
    if name.starts_with('$') {
        return reject(40236, format!("The field name '{name}' cannot be an operator name"));
    }
    let RawValue::Document(accumulator) = field.value() else {
        return reject(40234, format!("The field '{name}' must be an accumulator object"));
    };
    let mut operators = accumulator.iter();
    match (operators.next(), operators.next()) {
        (Some(operator), None) if operator.key().starts_with('$') => {
            Accumulation::parse(operator, constants)
        }
        (_, None) => reject(40234, format!("The field '{name}' must be an accumulator object")),
        _ => reject(40238, format!("The field '{name}' must specify one accumulator")),
    }
}

/// Desugars `$sortByCount` to a counting `$group` and a descending `$sort`.
pub(in crate::pipeline) fn parse_sort_by_count(
    _: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let reject = |number, message: &str| Err(CommandError::location(number, message));
    match spec {
        RawValue::Document(doc) => {
            if !doc.iter().next().is_some_and(|first| first.key().starts_with('$')) {
                return reject(
                    40147,
                    "the sortByCount field must be defined as a $-prefixed path or an expression \
                     inside an object",
                );
            }
        }
        RawValue::String(path) => {
            if !path.starts_with('$') {
                return reject(
                    40148,
                    "the sortByCount field must be defined as a $-prefixed path or an expression \
                     inside an object",
                );
            }
        }
        _ => {
            return reject(
                40149,
                "the sortByCount field must be specified as a string or as an object",
            );
        }
    }
    let mut group = DocBuilder::new();
    group.append("_id", spec).append_with("count", |count| {
        count.append_i32("$sum", 1);
    });
    let mut order = DocBuilder::new();
    order.append_i32("count", -1);
    let (group, order) = (group.finish(), order.finish());
    let mut stages = parse("$group", RawValue::Document(group.as_raw()), constants)?;
    stages.extend(sort::parse("$sort", RawValue::Document(order.as_raw()), constants)?);
    Ok(stages)
}
