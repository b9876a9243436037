//! Parsing of named operator arguments, as in `{$filter: {input: …, cond: …}}`.

use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

/// Returns the arguments listed in `names`, in that order. The caller supplies both errors, because
/// each operator has its own codes and messages.
pub(crate) fn named<'v, const N: usize>(
    operands: RawValue<'v>,
    names: [&str; N],
    not_an_object: impl FnOnce(&'static str) -> CommandError,
    unknown: impl FnOnce(&str) -> CommandError,
) -> Result<[Option<RawValue<'v>>; N]> {
    let RawValue::Document(doc) = operands else {
        return Err(not_an_object(operands.type_name()));
    };
    let mut found = [None; N];
    for element in doc {
        let slot = names.iter().position(|name| *name == element.key());
        match slot.and_then(|slot| found.get_mut(slot)) {
            Some(slot) => *slot = Some(element.value()),
            None => return Err(unknown(element.key())),
        }
    }
    Ok(found)
}

/// Like [`named`], with MongoDB's standard error messages and the given error codes.
pub(crate) fn named_of<'v, const N: usize>(
    operator: &str,
    operands: RawValue<'v>,
    names: [&str; N],
    [not_an_object, unknown]: [i32; 2],
) -> Result<[Option<RawValue<'v>>; N]> {
    named(
        operands,
        names,
        |_| {
            CommandError::location(
                not_an_object,
                format!("{operator} only supports an object as its argument"),
            )
        },
        |field| {
            CommandError::location(unknown, format!("Unrecognized argument to {operator}: {field}"))
        },
    )
}

pub(crate) fn missing(number: i32, field: &str, operator: &str) -> CommandError {
    CommandError::location(number, format!("Missing '{field}' parameter to {operator}"))
}
