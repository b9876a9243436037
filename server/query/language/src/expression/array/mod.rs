//! Array operators: element access, conversion, iteration and selection.

mod access;
mod conversion;
mod iteration;
mod selection;
mod zip;

pub(super) use access::{TABLE as ACCESS, index_operand};
pub(super) use conversion::TABLE as CONVERSION;
pub(super) use iteration::TABLE as ITERATION;
pub(super) use selection::TABLE as SELECTION;
pub(crate) use selection::{count_of, n_and_input};
pub(super) use zip::TABLE as ZIP;

use super::container::Items;
use super::datum::Datum;
use super::value::Value;
use quire_bson::Bson;
use quire_errors::{CommandError, Result};

/// Returns the elements of an array operand, or the operator's error if it is not an array.
fn elements(value: Value, reject: impl FnOnce(Option<&Bson>) -> CommandError) -> Result<Vec<Bson>> {
    match value {
        Some(Bson::Array(items)) => Ok(items),
        other => Err(reject(other.as_ref())),
    }
}

/// Like [`elements`], for a borrowed operand. The error message is `text` and the operand's type.
fn items<'s, 'a>(value: &'s Datum<'a>, code: i32, text: &str) -> Result<Items<'s, 'a>> {
    value
        .items()
        .ok_or_else(|| CommandError::location(code, format!("{text} {}", value.type_name())))
}
