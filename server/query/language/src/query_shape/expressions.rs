//! The shape of expressions and projections: paths and operators are kept, and constants become
//! placeholders.

use super::conditions::filter;
use super::literals::placeholder;
use crate::filter::is_operator_document;
use crate::limits::interruption::yield_point;
use quire_bson::{Bson, Document, RawDoc, RawValue, doc};

pub(super) fn expression(value: RawValue<'_>) -> Bson {
    yield_point();
    match value {
        value if is_constant(value) => placeholder(value),
        RawValue::Document(fields) => match fields.nth(0) {
            Some(only) if matches!(only.key(), "$literal" | "$const") => placeholder(only.value()),
            _ => of_each_field(fields, expression).into(),
        },
        RawValue::Array(items) => items.iter().map(|item| expression(item.value())).collect(),
        path => path.to_bson(),
    }
}

fn is_constant(value: RawValue<'_>) -> bool {
    match value {
        RawValue::String(text) => !text.starts_with('$'),
        RawValue::Document(fields) => fields.is_empty(),
        RawValue::Array(items) => items.iter().all(|item| is_constant(item.value())),
        _ => true,
    }
}

/// Returns the shape of a projection, with inclusion flags normalised to booleans.
pub(super) fn projection(fields: RawDoc<'_>) -> Document {
    of_each_field(fields, |value| match value {
        RawValue::Boolean(_) | RawValue::Int32(_) | RawValue::Int64(_) | RawValue::Double(_) => {
            Bson::Boolean(!is_zero(value))
        }
        RawValue::Document(inner) => match inner.nth(0).map(|first| (first.key(), first.value())) {
            Some(("$elemMatch", RawValue::Document(conditions))) => {
                doc! { "$elemMatch": filter(conditions) }.into()
            }
            Some(("$meta", _)) => value.to_bson(),
            _ if is_operator_document(inner) => expression(value),
            _ => projection(inner).into(),
        },
        other => expression(other),
    })
}

fn is_zero(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Boolean(flag) => !flag,
        RawValue::Double(number) => number == 0.0,
        other => matches!(other, RawValue::Int32(0) | RawValue::Int64(0)),
    }
}

pub(super) fn of_each_field(
    fields: RawDoc<'_>,
    mut shape_of: impl FnMut(RawValue<'_>) -> Bson,
) -> Document {
    fields
        .iter()
        .inspect(|_| yield_point())
        .map(|field| (field.key().to_owned(), shape_of(field.value())))
        .collect()
}
