//! Validation of the `storageEngine` option of collections and indexes. Settings that MongoDB
//! accepts are stored unchanged but have no effect.

use quire_bson::{RawDoc, RawValue};
use quire_compat::server_info::STORAGE_ENGINES;
use quire_errors::{CommandError, Result};

/// Rejects unknown storage engines and unsupported engine options.
pub fn check(settings: RawDoc<'_>) -> Result<()> {
    for engine in settings {
        let name = engine.key();
        let Some(options) = engine.value().as_document() else {
            return Err(CommandError::bad_value(format!(
                "'storageEngine.{name}' has to be an embedded document."
            )));
        };
        if !STORAGE_ENGINES.contains(&name) {
            let text = format!("{name} is not a registered storage engine for this server");
            return Err(CommandError::invalid_options(text));
        }
        for option in options {
            match (option.key(), option.value()) {
                ("configString", RawValue::String(_)) => {}
                ("configString", _) => {
                    return Err(CommandError::type_mismatch("'configString' must be a string."));
                }
                (other, _) => {
                    let text = format!("'{other}' is not a supported option.");
                    return Err(CommandError::invalid_options(text));
                }
            }
        }
    }
    Ok(())
}
