//! A configuration layer: the type-checked values from one source (file, environment or command
//! line). The `config` crate merges the layers.

use std::collections::BTreeMap;

use config::{ConfigError, Map, Source, Value, ValueKind};

use crate::error::InvalidConfig;
use crate::setting::{Setting, SettingKind};
use crate::table::{self, LOG_COMPONENTS, PARAMETERS};

/// The settings from one source, keyed by path.
#[derive(Debug, Clone, Default)]
pub(crate) struct Layer {
    values: BTreeMap<String, Value>,
    /// Server parameters (`setParameter`), stored apart from other settings because their names may
    /// contain dots.
    parameters: BTreeMap<String, String>,
}

impl Layer {
    /// Returns a layer with every setting's default.
    pub(crate) fn defaults() -> Result<Self, InvalidConfig> {
        let mut layer = Self::default();
        for setting in table::SETTINGS {
            if let Some(text) = setting.default {
                layer.set(setting, setting.key, text)?;
            }
        }
        Ok(layer)
    }

    /// Parses and stores a value. `spelled` is the name as the operator wrote it, for error
    /// messages.
    pub(crate) fn set(
        &mut self,
        setting: &Setting,
        spelled: &str,
        text: &str,
    ) -> Result<(), InvalidConfig> {
        let value = setting.kind.read(text).map_err(|expected| {
            let displayed = if setting.kind == SettingKind::Secret { "<password>" } else { text };
            InvalidConfig::new(format!("Bad value for {spelled}: '{displayed}': {expected}"))
        })?;
        self.values.insert(setting.key.to_owned(), value);
        Ok(())
    }

    pub(crate) fn set_parameter(&mut self, name: &str, value: &str) -> Result<(), InvalidConfig> {
        if name.is_empty() {
            return Err(InvalidConfig::new(format!(
                "Bad value for setParameter: '={value}': missing parameter name"
            )));
        }
        self.parameters.insert(name.to_owned(), value.to_owned());
        Ok(())
    }

    /// Sets the verbosity of a log component.
    pub(crate) fn set_component(
        &mut self,
        spelled: &str,
        component: &str,
        text: &str,
    ) -> Result<(), InvalidConfig> {
        if !LOG_COMPONENTS.iter().any(|(path, _)| *path == component) {
            return Err(InvalidConfig::new(format!("Unrecognized option: {spelled}")));
        }
        let value = SettingKind::Verbosity.read(text).map_err(|expected| {
            InvalidConfig::new(format!("Bad value for {spelled}: '{text}': {expected}"))
        })?;
        self.values.insert(format!("systemLog.component.{component}.verbosity"), value);
        Ok(())
    }

    pub(crate) fn contains(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }
}

impl Source for Layer {
    fn clone_into_box(&self) -> Box<dyn Source + Send + Sync> {
        Box::new(self.clone())
    }

    fn collect(&self) -> Result<Map<String, Value>, ConfigError> {
        let mut map: Map<String, Value> =
            self.values.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        if !self.parameters.is_empty() {
            let table: Map<String, Value> = self
                .parameters
                .iter()
                .map(|(name, value)| (name.clone(), Value::from(value.as_str())))
                .collect();
            map.insert(PARAMETERS.to_owned(), Value::new(None, ValueKind::Table(table)));
        }
        Ok(map)
    }
}
