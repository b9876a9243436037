//! Settings for table files in object storage.

use std::time::Duration;

use crate::Tree;
use crate::error::InvalidConfig;
use crate::fields::SettingFields;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketSettings {
    /// Contains no credentials, so it may be logged.
    pub url: String,
    /// By default, half of the disk.
    pub cache_bytes: Option<u64>,
    pub grace: Duration,
    pub is_stress_test: bool,
    pub set_name: Option<String>,
}

pub(crate) fn check_url(purpose: &str, url: &str) -> Result<(), InvalidConfig> {
    let is_remote = url.contains("://") && !url.starts_with("file://");
    if url.is_empty() || is_remote && url.contains(['@', '?']) {
        return Err(InvalidConfig::new(format!(
            "Bad {purpose} URL: expected a directory or s3://bucket/prefix, without credentials \
             or options; set those with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION \
             and AWS_ENDPOINT_URL"
        )));
    }
    Ok(())
}

impl BucketSettings {
    #[must_use]
    pub fn new(url: String) -> BucketSettings {
        BucketSettings {
            url,
            cache_bytes: None,
            grace: Duration::from_hours(24),
            is_stress_test: false,
            set_name: None,
        }
    }

    /// `explicit` holds the settings that are not defaults.
    pub(crate) fn read(
        all: &SettingFields<'_>,
        explicit: &Tree,
        set_name: Option<String>,
    ) -> Result<Option<BucketSettings>, InvalidConfig> {
        let rejected = |key, why| {
            Err(InvalidConfig::new(format!("Cannot start with storage.bucket.{key}: {why}")))
        };
        let Some(url) = all.optional_text("storage.bucket.url")? else {
            let other = explicit["storage"]["bucket"].as_object().and_then(|set| set.keys().next());
            return other.map_or(Ok(None), |key| {
                rejected(key.as_str(), "requires storage.bucket.url (--bucketUrl)")
            });
        };
        check_url("bucket", &url)?;
        if all.text("storage.engine")? != "wiredTiger" {
            return rejected("url", "an in-memory engine has no table files");
        }
        if all
            .optional_text("backup.url")?
            .is_some_and(|it| it.trim_end_matches('/') == url.trim_end_matches('/'))
        {
            return rejected("url", "the backup needs a different bucket");
        }
        Ok(Some(BucketSettings {
            url,
            cache_bytes: all.gigabytes("storage.bucket.cacheGB")?,
            grace: Duration::from_secs(all.number("storage.bucket.graceSeconds")?),
            is_stress_test: all.flag("storage.bucket.stressTest")?,
            set_name,
        }))
    }
}
