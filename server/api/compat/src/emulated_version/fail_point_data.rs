//! Rejects `failCommand` fields that the emulated version does not support.
//!
//! MongoDB ignored unknown fields. Quire rejects them, so that a test never gets a different fault
//! from the one it requested.

use super::{Behaviour, EmulatedVersion};
use quire_bson::RawDoc;
use quire_errors::{CommandError, Result};

const POINT: &str = "failCommand";

static FIELDS: &[(&str, Behaviour)] = &[
    ("appName", Behaviour::FailCommandFilters),
    ("blockConnection", Behaviour::FailCommandFilters),
    ("blockTimeMS", Behaviour::FailCommandFilters),
    ("errorLabels", Behaviour::RetryableLabels),
    ("namespace", Behaviour::FailCommandFilters),
    ("threadName", Behaviour::FailCommandFilters),
];

/// Rejects fields of a fail point's `data` that the emulated version does not support.
pub fn check(version: EmulatedVersion, point: &str, data: RawDoc<'_>) -> Result<()> {
    let unknown =
        |(field, known): &&(&str, Behaviour)| !version.has(*known) && data.get(field).is_some();
    match FIELDS.iter().filter(|_| point == POINT).find(unknown) {
        None => Ok(()),
        Some((field, _)) => Err(CommandError::bad_value(format!(
            "{POINT} of MongoDB {} has no field '{field}'",
            version.feature_compatibility_version()
        ))),
    }
}
