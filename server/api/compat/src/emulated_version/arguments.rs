//! Rejects command arguments that the emulated MongoDB version does not support.
//!
//! Commands parse their arguments as the newest version does, so this check runs before parsing and
//! returns the emulated version's error messages.

use super::{Behaviour, EmulatedVersion, ServerVersion};
use quire_bson::{RawDoc, RawValue, fields};
use quire_errors::{Code, CommandError, Result};
use quire_protocol::Request;

/// A field of a command, or of its statements, that only some MongoDB versions accept.
struct VersionedArgument {
    command: &'static str,
    /// The name of the statement array (such as `updates`) that contains the field, or `None` for a
    /// top-level field.
    within: Option<&'static str>,
    field: &'static str,
    /// The only type that older MongoDB versions accepted for the field; `None` if they did not
    /// have the field.
    legacy_type: Option<LegacyType>,
    known: Behaviour,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LegacyType {
    Text,
}

const fn top(command: &'static str, field: &'static str, known: Behaviour) -> VersionedArgument {
    VersionedArgument { command, within: None, field, legacy_type: None, known }
}

const fn text(command: &'static str, field: &'static str, known: Behaviour) -> VersionedArgument {
    VersionedArgument { command, within: None, field, legacy_type: Some(LegacyType::Text), known }
}

const fn each(
    command: &'static str,
    within: &'static str,
    field: &'static str,
    known: Behaviour,
) -> VersionedArgument {
    VersionedArgument { command, within: Some(within), field, legacy_type: None, known }
}

static ARGUMENTS: &[VersionedArgument] = &[
    text("aggregate", "comment", Behaviour::Comments),
    top("aggregate", "let", Behaviour::Let),
    top("count", "comment", Behaviour::Comments),
    top("createIndexes", "commitQuorum", Behaviour::CommitQuorum),
    each("createIndexes", "indexes", "hidden", Behaviour::HiddenIndexes),
    top("delete", "comment", Behaviour::Comments),
    top("delete", "let", Behaviour::Let),
    each("delete", "deletes", "hint", Behaviour::HintOnDelete),
    top("distinct", "comment", Behaviour::Comments),
    top("distinct", "hint", Behaviour::HintOnDistinct),
    top("find", "allowDiskUse", Behaviour::FindAllowDiskUse),
    text("find", "comment", Behaviour::Comments),
    top("find", "let", Behaviour::Let),
    top("findAndModify", "comment", Behaviour::Comments),
    top("findAndModify", "hint", Behaviour::HintOnDelete),
    top("findAndModify", "let", Behaviour::Let),
    top("getMore", "comment", Behaviour::Comments),
    top("insert", "comment", Behaviour::Comments),
    top("update", "comment", Behaviour::Comments),
    top("update", "let", Behaviour::Let),
    each("update", "updates", "hint", Behaviour::HintOnUpdate),
    each("update", "updates", "sort", Behaviour::UpdateSort),
];

/// Generic command arguments that only some MongoDB versions accept.
static GENERIC: &[(&str, Behaviour)] = &[
    ("apiVersion", Behaviour::StableApi),
    ("apiStrict", Behaviour::StableApi),
    ("apiDeprecationErrors", Behaviour::StableApi),
];

/// The oldest MongoDB version that accepts all the arguments listed above.
const ALL_KNOWN: ServerVersion = newest(ARGUMENTS, GENERIC);

const fn newest(rows: &[VersionedArgument], generic: &[(&str, Behaviour)]) -> ServerVersion {
    let mut newest = (0, 0);
    let mut n = 0;
    while n < rows.len() {
        newest = later(newest, rows[n].known.span().0);
        n += 1;
    }
    n = 0;
    while n < generic.len() {
        newest = later(newest, generic[n].1.span().0);
        n += 1;
    }
    newest
}

const fn later(one: ServerVersion, other: ServerVersion) -> ServerVersion {
    if one.0 > other.0 || one.0 == other.0 && one.1 >= other.1 { one } else { other }
}

/// Rejects arguments that the emulated version does not support.
pub fn check(version: EmulatedVersion, command: &str, request: &Request) -> Result<()> {
    if version.0.version >= ALL_KNOWN {
        return Ok(());
    }
    let body = request.body();
    for (field, _) in GENERIC.iter().filter(|(_, known)| !version.has(*known)) {
        if body.get(field).is_some() {
            return Err(fields::unknown(&format!("{command}.{field}")));
        }
    }
    for row in ARGUMENTS.iter().filter(|row| row.command == command && !version.has(row.known)) {
        row.check(request)?;
    }
    Ok(())
}

fn statements<'a>(request: &'a Request, list: &'static str) -> impl Iterator<Item = RawDoc<'a>> {
    let inline = request.body().get(list).and_then(RawValue::as_array);
    let inline = inline.into_iter().flatten().filter_map(|element| element.value().as_document());
    inline.chain(request.sequence(list).into_iter().flatten())
}

impl VersionedArgument {
    fn check(&self, request: &Request) -> Result<()> {
        let Some(list) = self.within else {
            return match request.body().get(self.field) {
                Some(value) => self.reject(request, value),
                None => Ok(()),
            };
        };
        let found = statements(request, list).find(|one| one.get(self.field).is_some());
        found.map_or(Ok(()), |statement| Err(self.unknown_within(list, statement)))
    }

    /// Returns the error with which an older MongoDB version rejected the field. The wording
    /// differed between commands.
    fn reject(&self, request: &Request, value: RawValue<'_>) -> Result<()> {
        let (command, field) = (self.command, self.field);
        let is_text = value.as_str().is_some();
        let error = match (self.legacy_type, command) {
            (Some(LegacyType::Text), _) if is_text => return Ok(()),
            (Some(LegacyType::Text), "find") => {
                let body = request.body().to_document();
                CommandError::failed_to_parse(format!(
                    "Failed to parse: {body}. '{field}' field must be of BSON type string."
                ))
            }
            (Some(LegacyType::Text), _) => CommandError::type_mismatch(format!(
                "{field} must be a string, not a {}",
                value.type_name()
            )),
            (None, "find" | "getMore") => {
                let body = request.body().to_document();
                CommandError::failed_to_parse(format!(
                    "Failed to parse: {body}. Unrecognized field '{field}'."
                ))
            }
            (None, "aggregate") => {
                CommandError::failed_to_parse(format!("unrecognized field '{field}'"))
            }
            (None, "findAndModify") => {
                CommandError::location(51177, format!("BSON field '{field}' is an unknown field"))
            }
            (None, "createIndexes") => CommandError::bad_value(format!(
                "Invalid field specified for {command} command: {field}"
            )),
            (None, _) => fields::unknown(&format!("{command}.{field}")),
        };
        Err(error)
    }

    fn unknown_within(&self, list: &str, statement: RawDoc<'_>) -> CommandError {
        let (command, field) = (self.command, self.field);
        match command {
            "createIndexes" => CommandError::new(
                Code::InvalidIndexSpecificationOption,
                format!(
                    "The field '{field}' is not valid for an index specification. Specification: {}",
                    statement.to_document()
                ),
            ),
            _ => fields::unknown(&format!("{command}.{list}.{field}")),
        }
    }
}
