//! Where an account is kept of who did what.

use std::path::PathBuf;

use crate::fields::SettingFields;
use crate::refusal::InvalidConfig;

/// The audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditSettings {
    pub destination: AuditDestination,
    /// Which records are wanted, in the words of the shell.
    pub filter: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuditDestination {
    /// Standard output.
    Console,
    File {
        path: PathBuf,
        /// Documents in place of lines.
        bson: bool,
    },
}

/// What says more about an audit log, and nothing without one.
const DETAILS: [(&str, &str); 3] = [
    ("auditLog.path", "--auditPath"),
    ("auditLog.format", "--auditFormat"),
    ("auditLog.filter", "--auditFilter"),
];

impl AuditSettings {
    /// `None` when nobody wants one.
    pub(crate) fn read(all: &SettingFields<'_>) -> Result<Option<AuditSettings>, InvalidConfig> {
        let refused = |what: &str| Err(InvalidConfig::new(format!("Cannot start with {what}")));
        let (path, format) = (all.path("auditLog.path")?, all.optional_text("auditLog.format")?);
        let destination = match all.optional_text("auditLog.destination")?.as_deref() {
            None => {
                for (key, flag) in DETAILS {
                    if all.optional_text(key)?.is_some() {
                        return refused(&format!(
                            "{key} ({flag}): it needs auditLog.destination (--auditDestination)"
                        ));
                    }
                }
                return Ok(None);
            }
            Some("console") if format.as_deref() == Some("BSON") => {
                return refused("auditLog.format (--auditFormat BSON): standard output has lines");
            }
            Some("console") => AuditDestination::Console,
            Some(_) => {
                let Some(path) = path else {
                    return refused(
                        "auditLog.destination (--auditDestination file): it needs auditLog.path \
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
