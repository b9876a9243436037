//! `$expr`, `$jsonSchema`, `$sampleRate`, `$comment`, `$alwaysTrue` and `$alwaysFalse`.

use super::context::FilterContext;
use super::expr::ExprNode;
use super::integer;
use super::node::{FilterNode, SampleRate};
use super::schema::Schema;
use quire_bson::{Number, RawElement, RawValue};
use quire_errors::{CommandError, Result};

pub(super) fn expr(
    element: RawElement<'_>,
    context: &FilterContext<'_>,
) -> Result<Option<FilterNode>> {
    if context.in_elem_match {
        return Err(CommandError::bad_value("$expr can only be applied to the top-level document"));
    }
    context.require_top_level("$expr")?;
    Ok(Some(FilterNode::Expr(Box::new(ExprNode::parse(element.value(), context.constants)?))))
}

pub(super) fn json_schema(
    element: RawElement<'_>,
    context: &FilterContext<'_>,
) -> Result<Option<FilterNode>> {
    context.require_top_level("$jsonSchema")?;
    let RawValue::Document(schema) = element.value() else {
        return Err(CommandError::type_mismatch("$jsonSchema must be an object"));
    };
    let schema = match context.is_stored {
        true => Schema::parse_stored(schema),
        false => Schema::parse(schema),
    };
    Ok(Some(FilterNode::Schema(Box::new(schema?))))
}

pub(super) fn sample_rate(
    element: RawElement<'_>,
    context: &FilterContext<'_>,
) -> Result<Option<FilterNode>> {
    let rate = match Number::from_raw(element.value()) {
        Some(Number::Int32(n)) => f64::from(n),
        Some(Number::Int64(n)) => n as f64,
        Some(Number::Double(x)) => x,
        Some(Number::Decimal(d)) => d.to_f64(),
        None => {
            return Err(CommandError::bad_value("argument to $sampleRate must be a numeric type"));
        }
    };
    if !(0.0..=1.0).contains(&rate) {
        return Err(CommandError::bad_value("numeric argument to $sampleRate must be in [0, 1]"));
    }
    let random = context.constants.random_stream();
    Ok(Some(FilterNode::Sample(SampleRate { rate, random })))
}

pub(super) fn comment(_: RawElement<'_>, _: &FilterContext<'_>) -> Result<Option<FilterNode>> {
    Ok(None)
}

pub(super) fn always_true(
    element: RawElement<'_>,
    _: &FilterContext<'_>,
) -> Result<Option<FilterNode>> {
    constant(element, true)
}

pub(super) fn always_false(
    element: RawElement<'_>,
    _: &FilterContext<'_>,
) -> Result<Option<FilterNode>> {
    constant(element, false)
}

fn constant(element: RawElement<'_>, flag: bool) -> Result<Option<FilterNode>> {
    if integer::exact(element.value()) != Some(1) {
        return Err(CommandError::failed_to_parse(format!(
            "{} must be an integer value of 1",
            element.key()
        )));
    }
    Ok(Some(FilterNode::Constant(flag)))
}
