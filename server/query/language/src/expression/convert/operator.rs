//! Parsing and evaluation of `$convert`, its shorthands, `$type` and `$isNumber`.

use super::options::{ByteOrder, ConvertOptions, Format, NumberBase};
use super::target::ConversionTarget;
use super::{convert, subtype};
use crate::Vocabulary;
use crate::expression::arguments::named;
use crate::expression::datum::Datum;
use crate::expression::node::{EvaluationScope, ExpressionNode, LazyOperator, Operands};
use crate::expression::parser::Parser;
use crate::expression::setting::OperandSetting;
use crate::expression::syntax::{Family, Syntax};
use crate::expression::value::{NULL, Value, boolean, is_number, present, show, text};
use quire_bson::{Bson, RawValue};
use quire_errors::{Code, CommandError, Result};

pub(crate) const TABLE: Family = &[
    ("$convert", Syntax::Custom(parse)),
    ("$isNumber", Syntax::Unary(|value| Ok(boolean(value.as_ref().is_some_and(is_number))))),
    (
        "$toBool",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Bool)
        }),
    ),
    (
        "$toDate",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Date)
        }),
    ),
    (
        "$toDecimal",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Decimal)
        }),
    ),
    (
        "$toDouble",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Double)
        }),
    ),
    (
        "$toInt",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Int)
        }),
    ),
    (
        "$toLong",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Long)
        }),
    ),
    (
        "$toObjectId",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::ObjectId)
        }),
    ),
    (
        "$toString",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Text)
        }),
    ),
    (
        "$toUUID",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Binary(subtype::uuid()))
        }),
    ),
    ("$type", Syntax::Function(1..=1, type_of)),
];

pub(crate) const SINCE_8_3: Family = &[
    ("$subtype", Syntax::Unary(subtype_of)),
    (
        "$toArray",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Array)
        }),
    ),
    (
        "$toObject",
        Syntax::Custom(|parser, name, input| {
            parse_short(parser, name, input, ConversionTarget::Object)
        }),
    ),
];

fn subtype_of(value: Value) -> Result<Value> {
    match present(value) {
        None => Ok(NULL),
        Some(Bson::Binary(data)) => Ok(Some(Bson::Int32(u8::from(data.subtype).into()))),
        other => {
            let shown = show(other.as_ref());
            let text =
                format!("Provided value: {shown}, does not have a subtype, but $subtype was used.");
            Err(CommandError::location(10_389_300, text))
        }
    }
}

#[derive(Debug)]
struct Convert {
    input: ExpressionNode,
    to: OperandSetting<ConversionTarget>,
    on_error: Option<ExpressionNode>,
    on_null: Option<ExpressionNode>,
    /// The `format` argument, evaluated only if the input is not null.
    format: Option<ExpressionNode>,
    byte_order: Option<ExpressionNode>,
    base: Option<ExpressionNode>,
    vocabulary: Vocabulary,
}

impl LazyOperator for Convert {
    fn evaluate<'a>(&'a self, scope: &mut EvaluationScope<'a>) -> Result<Value> {
        let to = self.to.evaluate(scope)?;
        let Some(input) = present(self.input.evaluate(scope)?) else {
            return self.on_null.as_ref().map_or(Ok(NULL), |node| node.evaluate(scope));
        };
        let Some(to) = to else { return Ok(NULL) };
        let mut read = |node: &'a Option<ExpressionNode>| match node {
            Some(node) => node.evaluate(scope).map(present),
            None => Ok(None),
        };
        let (format, byte_order) = (read(&self.format)?, read(&self.byte_order)?);
        let base = read(&self.base)?;
        let options = ConvertOptions {
            base: base.as_ref().map(NumberBase::read).transpose()?,
            format: format.as_ref().map(Format::read).transpose()?,
            byte_order: byte_order.as_ref().map(ByteOrder::read).transpose()?.unwrap_or_default(),
            vocabulary: self.vocabulary,
        };
        match (convert(input, &to, options), &self.on_error) {
            (Err(error), Some(on_error)) if error.code() == Code::ConversionFailure => {
                on_error.evaluate(scope)
            }
            (result, _) => result.map(Some),
        }
    }
}

impl Convert {
    fn is_constant(&self) -> bool {
        let optional = [&self.on_error, &self.on_null, &self.format, &self.byte_order, &self.base];
        self.input.is_constant()
            && self.to.is_constant()
            && optional.into_iter().flatten().all(ExpressionNode::is_constant)
    }
}

fn parse_short(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
    target: ConversionTarget,
) -> Result<ExpressionNode> {
    let operands = parser.list(operands)?;
    let given = operands.len();
    let [input] = <[ExpressionNode; 1]>::try_from(operands).map_err(|_| {
        CommandError::location(50723, format!("{name} requires a single argument, got {given}"))
    })?;
    let format = match &target {
        ConversionTarget::Binary(_) => Some(text("uuid")),
        _ => Some(text("auto")),
    };
    let convert = Convert {
        input,
        to: OperandSetting::fixed(name, target),
        on_error: None,
        on_null: None,
        format: format.map(ExpressionNode::Constant),
        byte_order: None,
        base: None,
        vocabulary: parser.constants.vocabulary,
    };
    let constant = convert.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(convert), constant))
}

fn parse(
    parser: &mut Parser<'_>,
    name: &'static str,
    operands: RawValue<'_>,
) -> Result<ExpressionNode> {
    let unknown = |field: &str| {
        CommandError::failed_to_parse(format!("{name} found an unknown argument: {field}"))
    };
    let [input, to, on_error, on_null, format, byte_order, base] = named(
        operands,
        ["input", "to", "onError", "onNull", "format", "byteOrder", "base"],
        |found| {
            CommandError::failed_to_parse(format!(
                "{name} expects an object of named arguments but found: {found}"
            ))
        },
        unknown,
    )?;
    let vocabulary = parser.constants.vocabulary;
    if byte_order.is_some() && vocabulary < Vocabulary::V8_1 {
        return Err(unknown("byteOrder"));
    }
    if base.is_some() && vocabulary < Vocabulary::V8_3 {
        return Err(unknown("base"));
    }
    let missing = |field: &'static str| {
        move || CommandError::failed_to_parse(format!("Missing '{field}' parameter to {name}"))
    };
    let input = parser.required(input, missing("input"))?;
    let to = to.ok_or_else(missing("to"))?;
    let convert = Convert {
        input,
        to: OperandSetting::parse(parser, name, to, ConversionTarget::read)?,
        on_error: parser.optional(on_error)?,
        on_null: parser.optional(on_null)?,
        format: parser.optional(format)?,
        byte_order: parser.optional(byte_order)?,
        base: parser.optional(base)?,
        vocabulary,
    };
    let constant = convert.is_constant();
    Ok(parser.fold_operator(ExpressionNode::operator(convert), constant))
}

fn type_of<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [value] = operands.first();
    Ok(Datum::Raw(RawValue::String(value.type_name())))
}
