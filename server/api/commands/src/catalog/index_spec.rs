//! Index specifications: validation (with MongoDB's error messages), normalisation and comparison.

mod compare;
mod geospatial;
mod key;
mod options;
mod partial;
mod text;
mod wildcard;

pub use compare::{Conflict, are_redundant, compare, same_pattern};
pub use key::is_on_id;
pub use options::{expire_after, is_true, strip_unknown_options};

use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, shell_text};
use quire_documents::{Collection, IndexSpec};
use quire_errors::{Code, CommandError, Result};
use quire_query::{Constants, ValueOrder};
use quire_time_series::index_rules;
use std::sync::Arc;

/// Parses one index specification of `createIndexes`. `inherited` is the collection's default
/// collation.
pub fn parse(
    spec_doc: RawDoc<'_>,
    inherited: &ValueOrder,
    constants: &Arc<Constants>,
) -> Result<IndexSpec> {
    let key = match spec_doc.get("key") {
        Some(RawValue::Document(key)) => key,
        Some(other) => return Err(wrong_type("key", other, "object")),
        None => return Err(required("key")),
    };
    key::check(key).map_err(|error| {
        error.context(&format!("Error in specification {}", shell_text(spec_doc)))
    })?;
    let on_id = is_on_id(key);
    options::check(spec_doc, key, on_id, constants)?;
    let name = name(spec_doc, key, on_id)?;
    let is_text = text::is_text(key);
    let mut b = DocBuilder::new();
    let version = options::version(spec_doc)?;
    b.append_i32("v", version);
    match is_text {
        true => b.append_doc("key", text::key(key)?.as_raw()),
        false => b.append_doc("key", key),
    };
    b.append_str("name", &name);
    let own = if is_text { text::OWN_OPTIONS } else { geospatial::own_options(key) };
    options::append(spec_doc, own, &mut b);
    if is_text {
        text::append(spec_doc, &mut b)?;
    }
    geospatial::append(spec_doc, key, &mut b)?;
    // Version 1 indexes do not support collations.
    let plain = ValueOrder::BYTES;
    let order = options::order(spec_doc, if version > 1 || on_id { inherited } else { &plain })?;
    text::check_collation(is_text && order.collation().is_some())?;
    geospatial::check_collation(key, order.collation().is_some())?;
    if on_id && order != *inherited {
        return Err(CommandError::bad_value(format!(
            "The _id index must have the same collation as the collection. Index spec: {}",
            shell_text(spec_doc)
        )));
    }
    let collation = order.collation().map(|collation| collation.to_document());
    if on_id && collation.is_none() {
        return Ok(IndexSpec::on_id());
    }
    if let Some(collation) = collation {
        b.append_doc("collation", collation.as_raw());
    }
    let document: DocBuf = b.finish();
    IndexSpec::parse(document)
        .map_err(|error| CommandError::new(Code::CannotCreateIndex, error.to_string()))
}

/// Validates an index specification against the restrictions of a clustered or time series
/// collection.
pub fn check_for(collection: &Collection, spec: &IndexSpec) -> Result<()> {
    if collection.clustered_name() == Some(spec.name.as_str()) && !key::is_on_id(spec.key()) {
        return Err(CommandError::location(
            6_100_906,
            "Cannot create an index where the name matches the clusteredIndex but the key does not",
        ));
    }
    collection.time_series().map_or(Ok(()), |series| index_rules::check(series, spec))
}

fn name(spec_doc: RawDoc<'_>, key: RawDoc<'_>, on_id: bool) -> Result<String> {
    let name = match spec_doc.get("name") {
        // Drivers and shells generate default index names; the server does not.
        None => return Err(required("name")),
        Some(RawValue::String(name)) => name.to_owned(),
        Some(other) => return Err(wrong_type("name", other, "string")),
    };
    if on_id {
        return Ok("_id_".to_owned());
    }
    if name.is_empty() {
        return Err(cannot_create("index name cannot be empty"));
    }
    if name == "*" {
        return Err(CommandError::bad_value("The index name '*' is not valid."));
    }
    if name.contains('\0') {
        return Err(cannot_create("index name cannot contain NUL bytes"));
    }
    if name == "_id_" {
        return Err(CommandError::bad_value(format!(
            "The index name '_id_' is reserved for the _id index, which must have key pattern \
             {{_id: 1}}, found {}",
            shell_text(key)
        )));
    }
    Ok(name)
}

fn cannot_create(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::CannotCreateIndex, message)
}

fn required(field: &str) -> CommandError {
    CommandError::failed_to_parse(format!(
        "The '{field}' field is a required property of an index specification"
    ))
}

fn wrong_type(field: &str, value: RawValue<'_>, expected: &str) -> CommandError {
    let article = if expected == "object" { "an" } else { "a" };
    CommandError::type_mismatch(format!(
        "The field '{field}' must be {article} {expected}, but got {}",
        value.type_name()
    ))
}

#[cfg(test)]
mod tests;
