//! Reads typed values from the merged configuration sources.

use std::collections::BTreeMap;
use std::path::PathBuf;

use config::{Config, ConfigError, Map, Value};

use crate::error::InvalidConfig;
use crate::table::PARAMETERS;

/// Typed access to the merged configuration. Values are already type-checked, so an error here
/// means that a setting is read with a different type than the settings table declares.
pub(crate) struct SettingFields<'a>(pub(crate) &'a Config);

impl SettingFields<'_> {
    pub(crate) fn optional<T>(
        &self,
        key: &str,
        got: Result<T, ConfigError>,
    ) -> Result<Option<T>, InvalidConfig> {
        match got {
            Ok(value) => Ok(Some(value)),
            Err(ConfigError::NotFound(_)) => Ok(None),
            Err(error) => Err(InvalidConfig::new(format!("Bad value for {key}: {error}"))),
        }
    }

    /// Reads a size in gigabytes and returns it in bytes.
    pub(crate) fn gigabytes(&self, key: &str) -> Result<Option<u64>, InvalidConfig> {
        let gigabytes = self.optional(key, self.0.get_float(key))?;
        // Sizes are validated to be at most 10,000 GB, which fits a `u64`.
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        Ok(gigabytes.map(|count| (count * f64::from(1_u32 << 30)) as u64))
    }

    pub(crate) fn required<T>(
        &self,
        key: &str,
        got: Result<T, ConfigError>,
    ) -> Result<T, InvalidConfig> {
        got.map_err(|error| InvalidConfig::new(format!("Bad value for {key}: {error}")))
    }

    pub(crate) fn flag(&self, key: &str) -> Result<bool, InvalidConfig> {
        self.required(key, self.0.get_bool(key))
    }

    pub(crate) fn text(&self, key: &str) -> Result<String, InvalidConfig> {
        self.required(key, self.0.get_string(key))
    }

    pub(crate) fn number<T: TryFrom<i64>>(&self, key: &str) -> Result<T, InvalidConfig> {
        let number = self.required(key, self.0.get_int(key))?;
        T::try_from(number)
            .map_err(|_| InvalidConfig::new(format!("Bad value for {key}: {number}")))
    }

    pub(crate) fn optional_number<T: TryFrom<i64>>(
        &self,
        key: &str,
    ) -> Result<Option<T>, InvalidConfig> {
        match self.optional(key, self.0.get_int(key))? {
            None => Ok(None),
            Some(_) => self.number(key).map(Some),
        }
    }

    pub(crate) fn optional_text(&self, key: &str) -> Result<Option<String>, InvalidConfig> {
        self.optional(key, self.0.get_string(key))
    }

    pub(crate) fn path(&self, key: &str) -> Result<Option<PathBuf>, InvalidConfig> {
        Ok(self.optional_text(key)?.map(PathBuf::from))
    }

    pub(crate) fn words(&self, key: &str) -> Result<Vec<String>, InvalidConfig> {
        let text = self.text(key)?;
        Ok(text
            .split(',')
            .map(str::trim)
            .filter(|word| !word.is_empty())
            .map(str::to_owned)
            .collect())
    }

    pub(crate) fn optional_words(&self, key: &str) -> Result<Vec<String>, InvalidConfig> {
        match self.optional_text(key)? {
            None => Ok(Vec::new()),
            Some(_) => self.words(key),
        }
    }

    pub(crate) fn table(&self, key: &str) -> Result<Map<String, Value>, InvalidConfig> {
        Ok(self.optional(key, self.0.get_table(key))?.unwrap_or_default())
    }

    pub(crate) fn parameters(&self) -> Result<BTreeMap<String, String>, InvalidConfig> {
        self.table(PARAMETERS)?
            .into_iter()
            .map(|(name, value)| Ok((name, self.required(PARAMETERS, value.into_string())?)))
            .collect()
    }
}
