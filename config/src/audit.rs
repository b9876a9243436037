//! Audit log settings.

use std::path::PathBuf;

use crate::error::InvalidConfig;
use crate::fields::SettingFields;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditSettings {
    pub destination: AuditDestination,
    /// The filter that selects audit events, in mongo shell syntax.
    pub filter: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuditDestination {
    Console,
    File {
        path: PathBuf,
        /// Write BSON documents instead of JSON lines.
        bson: bool,
    },
}

/// Settings that require `auditLog.destination`, with their flags.
const DEPENDENT_SETTINGS: [(&str, &str); 3] = [
    ("auditLog.path", "--auditPath"),
    ("auditLog.format", "--auditFormat"),
    ("auditLog.filter", "--auditFilter"),
];

impl AuditSettings {
    pub(crate) fn read(all: &SettingFields<'_>) -> Result<Option<AuditSettings>, InvalidConfig> {
        let reject = |what: &str| Err(InvalidConfig::new(format!("Cannot start with {what}")));
        let (path, format) = (all.path("auditLog.path")?, all.optional_text("auditLog.format")?);
        let destination = match all.optional_text("auditLog.destination")?.as_deref() {
            None => {
                for (key, flag) in DEPENDENT_SETTINGS {
                    if all.optional_text(key)?.is_some() {
                        return reject(&format!(
                            "{key} ({flag}): requires auditLog.destination (--auditDestination) to \
                             be set"
                        ));
                    }
                }
                return Ok(None);
            }
            Some("console") if format.as_deref() == Some("BSON") => {
                return reject(
                    "auditLog.format (--auditFormat BSON): the console destination supports only \
                     JSON",
                );
            }
            Some("console") => AuditDestination::Console,
            Some(_) => {
                let Some(path) = path else {
                    return reject(
                        "auditLog.destination (--auditDestination file): requires auditLog.path \
                         (--auditPath)",
                    );
                };
                AuditDestination::File { path, bson: format.as_deref() == Some("BSON") }
            }
        };
        let filter = all.optional_text("auditLog.filter")?;
        Ok(Some(AuditSettings { destination, filter }))
    }
}
