//! Parsing of the `collation` command option.
//!
//! Validates the fields with MongoDB's error messages and fills in locale defaults. Comparison
//! itself is in `quire_collation`.

use quire_bson::{Number, RawDoc, RawElement, RawValue, fields};
use quire_collation::{
    Alternate, CaseFirst, Collation, CollationError, CollationSettings, MaxVariable, locale,
};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

/// The only collation version that clients may request.
const VERSION: &str = "57.1";

#[derive(Default)]
struct CollationFields<'a> {
    locale: Option<&'a str>,
    case_level: Option<bool>,
    case_first: Option<CaseFirst>,
    strength: Option<u8>,
    numeric_ordering: Option<bool>,
    alternate: Option<Alternate>,
    max_variable: Option<MaxVariable>,
    normalization: Option<bool>,
    backwards: Option<bool>,
}

/// Parses a collation. Returns `None` for the `simple` (binary) collation.
pub fn collation(spec: RawDoc<'_>) -> Result<Option<Arc<Collation>>> {
    let mut fields = CollationFields::default();
    for element in spec {
        let is_absent = matches!(element.value(), RawValue::Null | RawValue::Undefined);
        // MongoDB treats null as absent for every field except `backwards`.
        if !is_absent || element.key() == "backwards" {
            read(element, &mut fields)?;
        }
    }
    let Some(name) = fields.locale else {
        return Err(fields::missing("collation.locale"));
    };
    if name == "simple" {
        // With locale `simple`, strings are compared as bytes and the other collation fields have
        // no effect.
        return Ok(None);
    }
    let settings = complete(&fields, name, spec)?;
    check(&settings, spec)?;
    match Collation::new(settings) {
        Ok(collation) => Ok(Some(Arc::new(collation))),
        Err(missing @ (CollationError::Variant(_) | CollationError::Backwards(_))) => {
            Err(CommandError::new(Code::CommandNotSupported, missing.to_string()))
        }
        Err(CollationError::Locale(_) | CollationError::Incomplete) => Err(invalid_locale(spec)),
    }
}

fn read<'a>(element: RawElement<'a>, fields: &mut CollationFields<'a>) -> Result<()> {
    match element.key() {
        "locale" => fields.locale = Some(text(element)?),
        "caseLevel" => fields.case_level = Some(flag(element)?),
        "caseFirst" => fields.case_first = Some(named(element, CaseFirst::named)?),
        "strength" => fields.strength = Some(strength(element)?),
        "numericOrdering" => fields.numeric_ordering = Some(flag(element)?),
        "alternate" => fields.alternate = Some(named(element, Alternate::named)?),
        "maxVariable" => fields.max_variable = Some(named(element, MaxVariable::named)?),
        "normalization" => fields.normalization = Some(flag(element)?),
        "backwards" => fields.backwards = Some(flag(element)?),
        "version" => check_version(text(element)?)?,
        unknown => {
            return Err(fields::unknown(&format!("collation.{unknown}")));
        }
    }
    Ok(())
}

fn wrong_type(element: RawElement<'_>, expected: &str) -> CommandError {
    fields::wrong_type(&format!("collation.{}", element.key()), element.value(), expected)
}

fn text(element: RawElement<'_>) -> Result<&str> {
    element.value().as_str().ok_or_else(|| wrong_type(element, "string"))
}

fn flag(element: RawElement<'_>) -> Result<bool> {
    element.value().as_bool().ok_or_else(|| wrong_type(element, "bool"))
}

fn named<T>(element: RawElement<'_>, find: fn(&str) -> Option<T>) -> Result<T> {
    let name = text(element)?;
    find(name).ok_or_else(|| {
        CommandError::bad_value(format!(
            "Enumeration value '{name}' for field 'collation.{}' is not a valid value.",
            element.key()
        ))
    })
}

fn strength(element: RawElement<'_>) -> Result<u8> {
    let value = element.value();
    let Some(number) = Number::from_raw(value) else {
        return Err(wrong_type(element, "[long, int, decimal, double]"));
    };
    let whole = u8::try_from(number.to_i64_clamped()).ok();
    whole.filter(|n| (1..=5).contains(n)).ok_or_else(|| {
        CommandError::bad_value(format!(
            "Enumeration value '{}' for field 'collation.strength' is not a valid value.",
            crate::document::render::value(value)
        ))
    })
}

fn check_version(version: &str) -> Result<()> {
    if version == VERSION {
        return Ok(());
    }
    Err(CommandError::new(
        Code::IncompatibleCollationVersion,
        format!(
            "Requested collation version {version} but the only available collator version was \
             {VERSION}"
        ),
    ))
}

fn invalid_locale(spec: RawDoc<'_>) -> CommandError {
    CommandError::bad_value(format!(
        "Field 'locale' is invalid in: {}",
        crate::document::render::document(spec)
    ))
}

/// Fills in unspecified fields with the locale's defaults.
fn complete(
    fields: &CollationFields<'_>,
    name: &str,
    spec: RawDoc<'_>,
) -> Result<CollationSettings> {
    let parts = match locale::parse(name) {
        Ok(parts) => parts,
        Err(locale::LocaleError::Unknown) => return Err(invalid_locale(spec)),
        Err(locale::LocaleError::Unsupported) => {
            let missing = CollationError::Variant(name.to_owned());
            return Err(CommandError::new(Code::CommandNotSupported, missing.to_string()));
        }
    };
    Ok(CollationSettings {
        locale: name.to_owned(),
        case_level: fields.case_level.unwrap_or(false),
        case_first: fields.case_first.unwrap_or(parts.case_first()),
        strength: fields.strength.unwrap_or(3),
        numeric_ordering: fields.numeric_ordering.unwrap_or(false),
        alternate: fields.alternate.unwrap_or(parts.alternate()),
        max_variable: fields.max_variable.unwrap_or(MaxVariable::Punct),
        normalization: fields.normalization.unwrap_or(parts.normalization()),
        backwards: fields.backwards.unwrap_or(parts.backwards()),
    })
}

/// Rejects incompatible combinations of settings.
fn check(settings: &CollationSettings, spec: RawDoc<'_>) -> Result<()> {
    let reject = |why: &str| {
        Err(CommandError::bad_value(format!(
            "{why} in: {}",
            crate::document::render::document(spec)
        )))
    };
    if settings.backwards && settings.strength == 1 {
        return reject("'backwards' is invalid with 'strength' of 1");
    }
    if settings.case_first != CaseFirst::Off && !settings.case_level && settings.strength < 3 {
        return reject(
            "'caseFirst' is invalid unless 'caseLevel' is on or 'strength' is greater than 2",
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests;
