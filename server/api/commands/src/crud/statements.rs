//! Reads the statements of a write command, from an array in the body or from an `OP_MSG` document
//! sequence.

use quire_bson::{DocBuilder, FieldReader, RawDoc, RawValue, fields};
use quire_compat::server_info::WRITE_BATCH_MAX;
use quire_errors::{Code, CommandError, Result};
use quire_server_state::Context;

pub fn read<'a>(
    context: &Context<'a>,
    arguments: &mut FieldReader<'a>,
    name: &str,
) -> Result<Vec<RawDoc<'a>>> {
    reject_unknown_sequences(context, &[name])?;
    let statements = list(context, arguments, name)?;
    check_count(statements.len())?;
    Ok(statements)
}

/// Rejects `OP_MSG` document sequences with unknown names.
pub fn reject_unknown_sequences(context: &Context<'_>, known: &[&str]) -> Result<()> {
    let mut sequences = context.request.sequences();
    if let Some(unknown) = sequences.find(|sequence| !known.contains(&sequence.name)) {
        let command = context.operation.command.name;
        return Err(fields::unknown(&format!("{command}.{}", unknown.name)));
    }
    Ok(())
}

/// Returns the documents in the field or document sequence `name`, without checking their count.
pub fn list<'a>(
    context: &Context<'a>,
    arguments: &mut FieldReader<'a>,
    name: &str,
) -> Result<Vec<RawDoc<'a>>> {
    // A field and a document sequence never share a name: the wire protocol parser rejects such
    // requests.
    match context.request.sequence(name) {
        Some(sequence) => Ok(sequence.collect()),
        None => documents(arguments.array(name)?, context.operation.command.name, name),
    }
}

fn documents<'a>(array: RawDoc<'a>, command: &str, name: &str) -> Result<Vec<RawDoc<'a>>> {
    let document = |(n, value): (usize, RawValue<'a>)| {
        value
            .as_document()
            .ok_or_else(|| fields::wrong_type(&format!("{command}.{name}.{n}"), value, "object"))
    };
    array.iter().map(|element| element.value()).enumerate().map(document).collect()
}

/// Rejects a command with no statements or too many.
pub fn check_count(statements: usize) -> Result<()> {
    let max = usize::try_from(WRITE_BATCH_MAX).unwrap_or(0);
    if (1..=max).contains(&statements) {
        return Ok(());
    }
    Err(CommandError::new(
        Code::InvalidLength,
        format!("Write batch sizes must be between 1 and {max}. Got {statements} operations."),
    ))
}

pub fn hint<'a>(arguments: &mut FieldReader<'a>) -> Result<Option<RawValue<'a>>> {
    match arguments.take("hint") {
        None => Ok(None),
        Some(hint @ (RawValue::String(_) | RawValue::Document(_))) => Ok(Some(hint)),
        Some(_) => Err(CommandError::failed_to_parse("Hint must be a string or an object")),
    }
}

/// Takes and type-checks an update's `arrayFilters`.
pub fn array_filters<'a>(arguments: &mut FieldReader<'a>) -> Result<Option<RawDoc<'a>>> {
    let filters = arguments.optional_array("arrayFilters")?;
    for filter in filters.into_iter().flatten() {
        if filter.value().as_document().is_none() {
            let path = format!("arrayFilters.{}", filter.key());
            return Err(arguments.wrong_type(&path, filter.value(), "object"));
        }
    }
    Ok(filters)
}

const OPTIONS: [&str; 6] = ["c", "constants", "sort", "collation", "arrayFilters", "hint"];

pub fn append_options(b: &mut DocBuilder, statement: RawDoc<'_>) {
    for option in statement.iter().filter(|element| OPTIONS.contains(&element.key())) {
        b.append_element(option);
    }
}
