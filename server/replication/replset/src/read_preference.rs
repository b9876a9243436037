//! Read preference: parses `$readPreference` and checks whether this member may serve a command.
//!
//! Drivers select the member; the server checks only whether the preference allows a secondary.

use crate::state::MemberState;
use quire_bson::{Number, RawDoc, RawValue, fields};
use quire_errors::{Code, CommandError, Result};

/// Minimum `maxStalenessSeconds`. Smaller values cannot be distinguished from heartbeat delay.
const STALENESS_MIN_SECS: i64 = 90;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadPreferenceMode {
    #[default]
    Primary,
    PrimaryPreferred,
    Secondary,
    SecondaryPreferred,
    Nearest,
}

const MODES: &[(&str, ReadPreferenceMode)] = &[
    ("primary", ReadPreferenceMode::Primary),
    ("primaryPreferred", ReadPreferenceMode::PrimaryPreferred),
    ("secondary", ReadPreferenceMode::Secondary),
    ("secondaryPreferred", ReadPreferenceMode::SecondaryPreferred),
    ("nearest", ReadPreferenceMode::Nearest),
];

/// A parsed read preference. Tags, staleness and hedging affect only the driver's server selection,
/// so they are validated and discarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadPreference {
    pub mode: ReadPreferenceMode,
}

impl ReadPreference {
    pub fn parse(doc: RawDoc<'_>) -> Result<ReadPreference> {
        let mut mode = None;
        let (mut has_tags, mut has_staleness, mut hedges) = (false, false, false);
        for element in doc {
            let value = element.value();
            match element.key() {
                "mode" => mode = Some(parse_mode(value)?),
                "tags" => has_tags = check_tags(value)?,
                "maxStalenessSeconds" => has_staleness = check_staleness(value)?,
                "hedge" => hedges = check_hedge(value)?,
                other => {
                    return Err(fields::unknown(&format!("$readPreference.{other}")));
                }
            }
        }
        let mode = mode.ok_or_else(|| fields::missing("$readPreference.mode"))?;
        let conflicts = [
            (has_tags, "Only empty tags are allowed with primary read preference"),
            (has_staleness, "maxStalenessSeconds can not be set for the primary mode"),
            (hedges, "cannot enable hedging for read preference mode 'primary'"),
        ];
        let conflict =
            conflicts.iter().find(|(is_set, _)| mode == ReadPreferenceMode::Primary && *is_set);
        match conflict {
            Some((_, message)) => Err(CommandError::bad_value(*message)),
            None => Ok(ReadPreference { mode }),
        }
    }

    pub fn allows_secondary(self) -> bool {
        self.mode != ReadPreferenceMode::Primary
    }
}

fn parse_mode(value: RawValue<'_>) -> Result<ReadPreferenceMode> {
    let Some(name) = value.as_str() else {
        return Err(wrong_type("mode", value, "string"));
    };
    let known = MODES.iter().find(|(own, _)| *own == name).map(|(_, mode)| *mode);
    known.ok_or_else(|| {
        CommandError::bad_value(format!(
            "Enumeration value '{name}' for field '$readPreference.mode' is not a valid value."
        ))
    })
}

fn wrong_type(name: &str, value: RawValue<'_>, expected: &str) -> CommandError {
    fields::wrong_type(&format!("$readPreference.{name}"), value, expected)
}

/// Validates the tag sets. Returns false if they are all empty and so match every member.
fn check_tags(value: RawValue<'_>) -> Result<bool> {
    let sets = value.as_array().ok_or_else(|| wrong_type("tags", value, "array"))?;
    let mut is_restrictive = false;
    for element in sets {
        let Some(set) = element.value().as_document() else {
            return Err(CommandError::type_mismatch(format!(
                "Tags for a read preference must be an array of objects, found {}",
                element.value().type_name()
            )));
        };
        if let Some(odd) = set.iter().find(|tag| tag.value().as_str().is_none()) {
            return Err(CommandError::type_mismatch(format!(
                "Tag {} of a read preference must be a string, found {}",
                odd.key(),
                odd.value().type_name()
            )));
        }
        is_restrictive |= !set.is_empty();
    }
    Ok(is_restrictive)
}

fn check_staleness(value: RawValue<'_>) -> Result<bool> {
    let Some(number) = Number::from_raw(value) else {
        return Err(wrong_type("maxStalenessSeconds", value, "[long, int, decimal, double]"));
    };
    match number.to_i64_clamped() {
        ..0 => Err(CommandError::bad_value("maxStalenessSeconds must be a non-negative integer")),
        0 => Ok(false),
        1..STALENESS_MIN_SECS => Err(CommandError::new(
            Code::MaxStalenessOutOfRange,
            format!("maxStalenessSeconds value can not be less than {STALENESS_MIN_SECS}"),
        )),
        STALENESS_MIN_SECS.. => Ok(true),
    }
}

fn check_hedge(value: RawValue<'_>) -> Result<bool> {
    let hedge = value.as_document().ok_or_else(|| wrong_type("hedge", value, "object"))?;
    match hedge.get("enabled") {
        None => Ok(true),
        Some(enabled) => {
            enabled.as_bool().ok_or_else(|| wrong_type("hedge.enabled", enabled, "bool"))
        }
    }
}

/// The member states in which a command may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRequirement {
    /// The command runs only on a writable primary.
    Primary,
    /// The command runs on a primary, or on a secondary if the read preference allows it.
    SecondaryIfAllowed,
    /// The command runs on any primary or secondary, regardless of read preference.
    DataBearing,
    /// The command runs on any member, in any state.
    Anywhere,
}

/// Rejects a command that this member may not serve in its current state. `is_writable` is true on
/// a primary that accepts writes.
pub fn check_may_serve(
    requirement: MemberRequirement,
    preference: ReadPreference,
    state: MemberState,
    is_writable: bool,
) -> Result<()> {
    if is_writable || requirement == MemberRequirement::Anywhere {
        return Ok(());
    }
    match requirement {
        MemberRequirement::Primary => {
            return Err(CommandError::new(Code::NotWritablePrimary, "not primary"));
        }
        MemberRequirement::SecondaryIfAllowed if !preference.allows_secondary() => {
            return Err(CommandError::new(
                Code::NotPrimaryNoSecondaryOk,
                "not primary and secondaryOk=false",
            ));
        }
        MemberRequirement::SecondaryIfAllowed
        | MemberRequirement::DataBearing
        | MemberRequirement::Anywhere => {}
    }
    // A primary that is not yet writable can serve the same reads as a secondary.
    if state.is_readable() {
        return Ok(());
    }
    Err(CommandError::new(
        Code::NotPrimaryOrSecondary,
        "node is not in primary or recovering state",
    ))
}

#[cfg(test)]
mod tests;
