//! `$mergeObjects`, `$getField`, `$setField`, `$unsetField`.

use super::arguments::named;
use super::container::{ComputedObject, Items, ObjectMerger};
use super::datum::Datum;
use super::node::{BorrowingOperator, EvaluationScope, ExpressionNode, Operands};
use super::parser::Parser;
use super::syntax::{ANY, Family, Syntax};
use super::value::{Value, type_name};
use crate::interruption::checkpoint;
use quire_bson::{Bson, Document, RawValue};
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    ("$getField", Syntax::Custom(parse_get_field)),
    ("$mergeObjects", Syntax::Function(ANY, merge)),
    ("$setField", Syntax::Custom(parse_set_field)),
    ("$unsetField", Syntax::Custom(parse_unset_field)),
];

fn merge<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let mut merged = ObjectMerger::new();
    for operand in Items::of_operands(operands.all) {
        checkpoint()?;
        if !operand.is_nullish() && !merged.merge(&operand)? {
            return Err(not_mergeable(&operand));
        }
    }
    Ok(merged.finish())
}

fn not_mergeable(found: &Datum<'_>) -> CommandError {
    CommandError::location(
        40400,
        format!(
            "$mergeObjects requires object inputs, but input {} is of type {}",
            found.show(),
            found.type_name()
        ),
    )
}

/// Merges one operand of `$mergeObjects` into `merged`, overwriting existing fields.
pub(crate) fn merge_into(merged: &mut Document, operand: Value) -> Result<()> {
    match operand {
        None | Some(Bson::Null | Bson::Undefined) => Ok(()),
        Some(Bson::Document(doc)) => {
            merged.extend(doc);
            Ok(())
        }
        other => Err(not_mergeable(&Datum::of(other.as_ref()))),
    }
}

/// Parses a field name, which must be a constant string that does not start with `$`.
fn parse_name(
    parser: &mut Parser<'_>,
    operator: &str,
    field: RawValue<'_>,
) -> Result<ExpressionNode> {
    if let RawValue::String(text) = field
        && text.starts_with('$')
    {
        return Err(CommandError::location(
            4_161_108,
            format!(
                "A field path reference which is not allowed in this context. Did you mean \
                 {{$literal: '{text}'}}?"
            ),
        ));
    }
    let node = parser.operand(field)?;
    let is_literal = match field {
        RawValue::Array(_) => false,
        RawValue::Document(doc) => doc.iter().all(|first| first.key().starts_with('$')),
        _ => true,
    };
    let Some(constant) = node.as_constant().filter(|_| is_literal) else {
        return Err(CommandError::location(
            4_161_106,
            format!(
                "{operator} requires 'field' to evaluate to a constant, but got a non-constant \
                 argument"
            ),
        ));
    };
    match constant {
        Some(Bson::String(name)) if name.contains('\0') => Err(CommandError::location(
            9_534_700,
            format!("{operator} requires 'field' not to contain an embedded null byte"),
        )),
        Some(Bson::String(_)) => Ok(node),
        other => Err(CommandError::location(
            4_161_107,
            format!(
                "{operator} requires 'field' to evaluate to type String, but got {}",
                type_name(other.as_ref())
            ),
        )),
    }
}

#[derive(Debug)]
struct GetField {
    field: ExpressionNode,
    input: ExpressionNode,
}

impl BorrowingOperator for GetField {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        let field = scope.operand(&self.field)?;
        let name = field.as_str().ok_or_else(|| not_a_field_name(&field))?;
        Ok(match self.input.datum(scope)? {
            Datum::Missing => Datum::Missing,
            input if input.is_nullish() => Datum::NULL,
            input => input.field(name),
        })
    }
}

fn not_a_field_name(found: &Datum<'_>) -> CommandError {
    CommandError::location(
        3_041_704,
        format!(
            "$getField requires 'field' to evaluate to type String, but got {}",
            found.type_name()
        ),
    )
}

fn parse_get_field(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    // The short form `{$getField: "a"}` reads from `$$CURRENT`.
    let named_form = match operands {
        RawValue::Document(doc) => !doc.iter().next().is_some_and(|e| e.key().starts_with('$')),
        _ => false,
    };
    let (field, input) = if named_form {
        let [field, input] = named(
            operands,
            ["field", "input"],
            |_| CommandError::location(3_041_700, format!("{name} takes an object")),
            |field| {
                CommandError::location(
                    3_041_701,
                    format!("{name} found an unknown argument: {field}"),
                )
            },
        )?;
        let missing = |number, argument: &'static str| {
            move || {
                CommandError::location(
                    number,
                    format!("{name} requires '{argument}' to be specified"),
                )
            }
        };
        let field = field.ok_or_else(missing(3_041_702, "field"))?;
        (field, parser.required(input, missing(3_041_703, "input"))?)
    } else {
        (operands, parser.operand(RawValue::String("$$CURRENT"))?)
    };
    let field = parser.operand(field)?;
    let constant = field.is_constant() && input.is_constant();
    Ok(parser.fold_operator(ExpressionNode::borrowing(GetField { field, input }), constant))
}

#[derive(Debug)]
struct SetField {
    field: ExpressionNode,
    input: ExpressionNode,
    value: ExpressionNode,
}

impl BorrowingOperator for SetField {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Datum<'a>> {
        let input = scope.operand(&self.input)?;
        if input.is_nullish() {
            return Ok(Datum::NULL);
        }
        let (Some(fields), Some(name)) = (input.fields(), self.field.datum(scope)?.to_name())
        else {
            return Err(CommandError::location(
                4_161_105,
                "$setField requires 'input' to evaluate to type Object",
            ));
        };
        let mut value = self.value.datum(scope)?;
        let mut object = ComputedObject::with_capacity(8);
        for (known, old) in fields {
            let value = if known == name { std::mem::take(&mut value) } else { old };
            object.push(known, value)?;
        }
        object.push(name, value)?;
        Ok(object.finish())
    }
}

fn parse_set_field(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [field, input, value] = named(
        operands,
        ["field", "input", "value"],
        |_| not_an_object(name),
        |field| unknown_argument(name, field),
    )?;
    let field = Some(field.ok_or_else(required(name, 4_161_102, "field"))?);
    let value = parser.required(value, required(name, 4_161_103, "value"))?;
    parse_assignment(parser, name, field, input, value)
}

fn parse_unset_field(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let [field, input] = named(
        operands,
        ["field", "input"],
        |_| not_an_object(name),
        |field| unknown_argument(name, field),
    )?;
    parse_assignment(parser, name, field, input, ExpressionNode::Constant(None))
}

fn parse_assignment(
    parser: &mut Parser<'_>,
    name: &'static str,
    field: Option<RawValue<'_>>,
    input: Option<RawValue<'_>>,
    value: ExpressionNode,
) -> Result<ExpressionNode> {
    let field = field.ok_or_else(required(name, 4_161_102, "field"))?;
    let input = parser.required(input, required(name, 4_161_109, "input"))?;
    let field = parse_name(parser, name, field)?;
    let constant = input.is_constant() && value.is_constant();
    Ok(parser.fold_operator(ExpressionNode::borrowing(SetField { field, input, value }), constant))
}

fn not_an_object(name: &str) -> CommandError {
    CommandError::location(4_161_100, format!("{name} only supports an object as its argument"))
}

fn unknown_argument(name: &str, field: &str) -> CommandError {
    CommandError::location(4_161_101, format!("{name} found an unknown argument: {field}"))
}

fn required(name: &'static str, number: i32, field: &'static str) -> impl Fn() -> CommandError {
    move || CommandError::location(number, format!("{name} requires '{field}' to be specified"))
}
