//! Continuous backup settings.

use std::path::PathBuf;

use crate::Tree;
use crate::error::InvalidConfig;
use crate::fields::SettingFields;

#[derive(Debug, Clone, PartialEq)]
pub struct BackupSettings {
    pub location: BackupLocation,
    pub keep_days: f64,
    /// The limit on the log that is retained only because it is not archived yet.
    pub hold_log_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupLocation {
    /// Contains no credentials, so it may be logged.
    pub url: String,
    pub key_file: Option<PathBuf>,
}

impl BackupLocation {
    pub(crate) fn new(url: String, key_file: Option<PathBuf>) -> Result<Self, InvalidConfig> {
        crate::bucket::check_url("backup", &url)?;
        Ok(BackupLocation { url, key_file })
    }
}

impl BackupSettings {
    /// `explicit` holds the settings that are not defaults.
    pub(crate) fn read(
        all: &SettingFields<'_>,
        explicit: &Tree,
    ) -> Result<Option<BackupSettings>, InvalidConfig> {
        let Some(url) = all.optional_text("backup.url")? else {
            return match explicit["backup"].as_object().and_then(|set| set.keys().next()) {
                None => Ok(None),
                Some(key) => Err(InvalidConfig::new(format!(
                    "Cannot start with backup.{key}: requires backup.url (--backupUrl)"
                ))),
            };
        };
        Ok(Some(BackupSettings {
            location: BackupLocation::new(url, all.path("backup.keyFile")?)?,
            keep_days: all.required("backup.keepDays", all.0.get_float("backup.keepDays"))?,
            hold_log_bytes: all.gigabytes("backup.holdLogGB")?.unwrap_or(0),
        }))
    }
}
