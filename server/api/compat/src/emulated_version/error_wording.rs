//! Version-dependent error code names and messages.
//!
//! Older drivers match on the old names and messages, such as "not master".

use super::{Behaviour, EmulatedVersion};
use quire_errors::{Code, CommandError};
use std::borrow::Cow;

/// Errors reworded in 5.0: the code, its old name, the current message prefix and the old one.
const MASTER_WORDING: &[(Code, &str, &str, &str)] = &[
    (Code::NotWritablePrimary, "NotMaster", "not primary", "not master"),
    (
        Code::NotPrimaryNoSecondaryOk,
        "NotMasterNoSlaveOk",
        "not primary and secondaryOk=false",
        "not master and slaveOk=false",
    ),
    (
        Code::NotPrimaryOrSecondary,
        "NotMasterOrSecondary",
        "not primary or secondary",
        "not master or secondary",
    ),
];

/// Returns the name of an error code in the emulated version.
pub fn code_name(version: EmulatedVersion, code: Code) -> Cow<'static, str> {
    let master = MASTER_WORDING.iter().find(|(of, ..)| *of == code);
    if let Some((_, name, ..)) = master
        && !version.has(Behaviour::PrimaryWording)
    {
        return (*name).into();
    }
    match code {
        Code::WriteConcernFailed if version.has(Behaviour::WriteConcernTimeoutName) => {
            "WriteConcernTimeout".into()
        }
        Code::UnsatisfiableWriteConcern if !version.has(Behaviour::UnsatisfiableName) => {
            "CannotSatisfyWriteConcern".into()
        }
        other => other.name(),
    }
}

/// Returns an error's message as the emulated version words it.
pub fn message(version: EmulatedVersion, error: &CommandError) -> Cow<'_, str> {
    let text = error.message();
    if version.has(Behaviour::PrimaryWording) {
        return text.into();
    }
    match MASTER_WORDING.iter().find(|(of, ..)| *of == error.code()) {
        Some((_, _, now, then)) => text.replace(now, then).into(),
        None => text.into(),
    }
}
