//! Variable name validation, and the values of system and command variables.

use super::value::Value;
use crate::{Constants, Vocabulary};
use quire_bson::{Bson, DateTime, RawValue, Timestamp};
use quire_errors::{CommandError, Result};

/// Rejects an invalid name in a `$$name` reference.
pub(crate) fn validate_for_read(name: &str) -> Result<()> {
    let first = first_char(name)?;
    let fits = first.is_ascii_alphabetic() || !first.is_ascii();
    if !fits {
        return Err(CommandError::failed_to_parse(format!(
            "'{name}' starts with an invalid character for a variable name"
        )));
    }
    validate_rest(name)
}

/// Rejects a name that `$let`, `$map` and similar operators cannot bind. Capitalised names are
/// reserved, except that `CURRENT` may be rebound.
pub fn validate_for_write(name: &str) -> Result<()> {
    if name == "CURRENT" {
        return Ok(());
    }
    let first = first_char(name)?;
    let fits = first.is_ascii_lowercase() || !first.is_ascii();
    if !fits {
        return Err(CommandError::failed_to_parse(format!(
            "'{name}' starts with an invalid character for a user variable name"
        )));
    }
    validate_rest(name)
}

/// System variables that a command's `let` may not set.
const FIXED: [&str; 5] = ["NOW", "CLUSTER_TIME", "USER_ROLES", "JS_SCOPE", "IS_MR"];

/// Rejects a command `let` variable with an invalid name, or whose value refers to a document
/// field.
pub(super) fn check_command_variable(name: &str, value: RawValue<'_>) -> Result<()> {
    if FIXED.contains(&name) {
        return Err(CommandError::location(
            4_738_901,
            format!("Attempted to set a value for the system variable '{name}'"),
        ));
    }
    validate_for_write(name)?;
    if reads_document(value) {
        return Err(CommandError::location(
            4_890_500,
            format!(
                "The value of the variable '{name}' refers to a field, but a command's variables \
                 are computed before any document is read"
            ),
        ));
    }
    Ok(())
}

fn reads_document(value: RawValue<'_>) -> bool {
    match value {
        RawValue::String(text) => match text.strip_prefix('$') {
            Some(variable) if variable.starts_with('$') => {
                matches!(variable.split('.').next(), Some("$ROOT" | "$CURRENT"))
            }
            field => field.is_some(),
        },
        RawValue::Document(doc) if doc.get("$literal").is_some() => false,
        RawValue::Document(inner) | RawValue::Array(inner) => {
            inner.iter().any(|element| reads_document(element.value()))
        }
        _ => false,
    }
}

fn first_char(name: &str) -> Result<char> {
    name.chars()
        .next()
        .ok_or_else(|| CommandError::failed_to_parse("empty variable names are not allowed"))
}

fn validate_rest(name: &str) -> Result<()> {
    let bad = name.chars().find(|c| c.is_ascii() && !c.is_ascii_alphanumeric() && *c != '_');
    match bad {
        None => Ok(()),
        Some(bad) => Err(CommandError::failed_to_parse(format!(
            "'{name}' contains an invalid character for a variable name: '{bad}'"
        ))),
    }
}

/// Returns the value of a system or command variable, which is constant for the whole command.
pub(crate) fn constant(name: &str, constants: &Constants) -> Result<Value> {
    Ok(Some(match name {
        "REMOVE" => return Ok(None),
        "NOW" => Bson::DateTime(DateTime::from_millis(constants.now_millis)),
        "CLUSTER_TIME" => match constants.cluster_time {
            Some((time, increment)) => Bson::Timestamp(Timestamp { time, increment }),
            None => {
                let number =
                    if constants.vocabulary >= Vocabulary::V8_1 { 10_071_200 } else { 51144 };
                return Err(CommandError::location(
                    number,
                    "Builtin variable '$$CLUSTER_TIME' is not available",
                ));
            }
        },
        "USER_ROLES" => match &constants.user_roles {
            Some(roles) => Bson::Array(roles.to_vec()),
            None => {
                let message = "Builtin variable '$$USER_ROLES' is not available";
                return Err(CommandError::location(51144, message));
            }
        },
        // `$$DESCEND`, `$$PRUNE` and `$$KEEP` are interpreted only by `$redact`.
        "DESCEND" => Bson::String("descend".to_owned()),
        "PRUNE" => Bson::String("prune".to_owned()),
        "KEEP" => Bson::String("keep".to_owned()),
        _ => match constants.variable(name) {
            Some(value) => return Ok(value.clone()),
            None => {
                return Err(CommandError::location(
                    17276,
                    format!("Use of undefined variable: {name}"),
                ));
            }
        },
    }))
}
