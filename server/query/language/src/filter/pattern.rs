//! The `$regex` and `$options` operators.

use super::context::FieldOperator;
use crate::regex_pattern::RegexPattern;
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

pub(super) fn regex(operator: &FieldOperator<'_>) -> Result<RegexPattern> {
    let (source, own) = match operator.element.value() {
        RawValue::String(source) => (source, ""),
        RawValue::Regex { pattern, options } => (pattern, options),
        _ => return Err(CommandError::bad_value("$regex has to be a string")),
    };
    let options = match operator.siblings.get("$options") {
        None => own,
        Some(_) if !own.is_empty() => {
            let number = if operator.siblings.iter().next().is_some_and(|e| e.key() == "$options") {
                51074
            } else {
                51075
            };
            return Err(CommandError::location(number, "options set in both $regex and $options"));
        }
        Some(RawValue::String(options)) => options,
        Some(_) => return Err(CommandError::bad_value("$options has to be a string")),
    };
    RegexPattern::new(source, options)
}

/// Rejects `$options` without `$regex`. If both are present, the `$regex` parser reads the options.
pub(super) fn options(operator: &FieldOperator<'_>) -> Result<()> {
    if operator.siblings.get("$regex").is_none() {
        return Err(CommandError::bad_value("$options needs a $regex"));
    }
    Ok(())
}
