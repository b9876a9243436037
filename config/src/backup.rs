//! Continuous backup settings.

use std::path::PathBuf;

use crate::Tree;
use crate::error::InvalidConfig;
use crate::fields::SettingFields;

const QUERYABLE: &str = "storage.queryableBackupMode";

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
        if all.flag(QUERYABLE)? {
            return Ok(None);
        }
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

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryableBackupSettings {
    pub location: BackupLocation,
    /// The latest state if `None`. The server parses it.
    pub time: Option<String>,
}

impl QueryableBackupSettings {
    pub(crate) fn read(
        all: &SettingFields<'_>,
        explicit: &Tree,
        is_member: bool,
    ) -> Result<Option<QueryableBackupSettings>, InvalidConfig> {
        let rejected =
            |key, why: &str| Err(InvalidConfig::new(format!("Cannot start with {key}: {why}")));
        let time = all.optional_text("backup.time")?;
        if !all.flag(QUERYABLE)? {
            return time
                .map_or(Ok(None), |_| rejected("backup.time", "requires --queryableBackupMode"));
        }
        let conflicts = [
            ("--replSet", is_member),
            ("--bucketUrl", all.optional_text("storage.bucket.url")?.is_some()),
            ("--repair", all.flag("storage.repair")?),
            ("--discardLogFrom", !explicit["storage"]["discardLogFrom"].is_null()),
            ("--backupKeepDays", !explicit["backup"]["keepDays"].is_null()),
            ("--backupHoldLogGB", !explicit["backup"]["holdLogGB"].is_null()),
            ("an in-memory engine", all.text("storage.engine")? != "wiredTiger"),
        ];
        if let Some((name, _)) = conflicts.iter().find(|(_, is_set)| *is_set) {
            return rejected(QUERYABLE, &format!("conflicts with {name}"));
        }
        let Some(url) = all.optional_text("backup.url")? else {
            return rejected(QUERYABLE, "requires backup.url (--backupUrl)");
        };
        let location = BackupLocation::new(url, all.path("backup.keyFile")?)?;
        Ok(Some(QueryableBackupSettings { location, time }))
    }
}
