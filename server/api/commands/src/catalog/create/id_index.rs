//! The `idIndex` option of `create`, sent by restore tools. It must match the default `_id` index.

use super::super::index_spec;
use super::options::invalid;
use quire_bson::{FieldReader, RawDoc, RawValue, as_exact_i64, shell_text};
use quire_errors::{Code, CommandError, Result};
use quire_query::{Constants, ValueOrder};
use quire_request::arguments::number;
use std::sync::Arc;

/// The fields allowed in an `_id` index specification.
const OPTIONS: [&str; 5] = ["v", "key", "name", "ns", "collation"];

pub(super) fn check(
    arguments: &mut FieldReader<'_>,
    has_id_index: bool,
    order: &ValueOrder,
) -> Result<()> {
    let Some(spec) = arguments.optional_doc("idIndex")? else { return Ok(()) };
    if !has_id_index {
        return Err(invalid("'idIndex' is not allowed with views and clustered collections"));
    }
    for required in ["key", "name"] {
        if spec.get(required).is_none() {
            return Err(CommandError::failed_to_parse(format!(
                "The '{required}' field is a required property of an index specification"
            )));
        }
    }
    if let Some(unknown) = spec.iter().find(|option| !OPTIONS.contains(&option.key())) {
        return Err(CommandError::new(
            Code::InvalidIndexSpecificationOption,
            format!(
                "The field '{}' is not valid for an _id index specification. Specification: {}",
                unknown.key(),
                shell_text(spec)
            ),
        ));
    }
    if spec.get("name").and_then(RawValue::as_str) == Some("") {
        return Err(CommandError::new(
            Code::CannotCreateIndex,
            "The index name cannot be an empty string",
        ));
    }
    if spec.get("v").is_some_and(|v| v.is_number() && as_exact_i64(v).is_none()) {
        return Err(CommandError::bad_value("The index version 'v' must be an integer"));
    }
    let constants = Arc::new(Constants::default());
    let fits = match index_spec::parse(spec, order, &constants) {
        Err(error) if error.code() == Code::CommandNotSupported => false,
        parsed => parsed?.order == *order && is_on_id(spec),
    };
    if fits {
        return Ok(());
    }
    Err(CommandError::bad_value(format!(
        "The field 'key' for an _id index must be {{_id: 1}}, and its collation that of the \
         collection, but got {}",
        shell_text(spec)
    )))
}

fn is_on_id(spec: RawDoc<'_>) -> bool {
    let key = spec.get("key").and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
    key.count() == 1 && key.get("_id").and_then(number) == Some(1.0)
}
