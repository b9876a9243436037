//! The YAML configuration file (mongod.conf), with nested or dotted keys.
//!
//! Unknown and duplicate keys are errors. Empty sections are ignored.

use config::{File, FileFormat, Map, Source, Value, ValueKind};

use crate::error::InvalidConfig;
use crate::layer::Layer;
use crate::setting::SettingKind;
use crate::table::{self, COMPONENTS, PARAMETERS};

/// Parses a YAML configuration file.
pub(crate) fn read(text: &str) -> Result<Layer, InvalidConfig> {
    let root = File::from_str(text, FileFormat::Yaml).collect().map_err(|error| {
        InvalidConfig::new(format!("Error parsing YAML config file: {}", innermost(&error)))
    })?;
    let mut layer = Layer::default();
    section("", root, &mut layer)?;
    Ok(layer)
}

/// Returns the root cause's message, which the wrapping errors only repeat.
fn innermost(error: &dyn std::error::Error) -> String {
    let mut deepest = error;
    while let Some(source) = deepest.source() {
        deepest = source;
    }
    deepest.to_string()
}

fn section(
    prefix: &str,
    table: Map<String, Value>,
    layer: &mut Layer,
) -> Result<(), InvalidConfig> {
    let mut entries: Vec<(String, Value)> = table.into_iter().collect();
    // Sort the keys so that the reported error is deterministic.
    entries.sort_by(|left, right| left.0.cmp(&right.0));
    for (name, value) in entries {
        let path = if prefix.is_empty() { name } else { format!("{prefix}.{name}") };
        entry(&path, value, layer)?;
    }
    Ok(())
}

fn entry(path: &str, value: Value, layer: &mut Layer) -> Result<(), InvalidConfig> {
    if path == PARAMETERS {
        return parameters(value, layer);
    }
    if let Some(name) = path.strip_prefix(PARAMETERS).and_then(|rest| rest.strip_prefix('.')) {
        return layer.set_parameter(name, &parameter_text(value));
    }
    match value.kind {
        ValueKind::Table(table) if is_section(path) => section(path, table, layer),
        ValueKind::Nil if is_section(path) => Ok(()),
        kind => leaf(path, &kind, layer),
    }
}

fn leaf(path: &str, kind: &ValueKind, layer: &mut Layer) -> Result<(), InvalidConfig> {
    let component = path
        .strip_prefix(COMPONENTS)
        .and_then(|rest| rest.strip_prefix('.'))
        .and_then(|rest| rest.strip_suffix(".verbosity"));
    let row = table::by_path(path).filter(|(setting, _)| setting.kind != SettingKind::Components);
    if row.is_none() && component.is_none() {
        return Err(InvalidConfig::new(format!("Unrecognized option: {path}")));
    }
    let Some(text) = scalar(kind) else {
        return Err(InvalidConfig::new(format!("Bad value for {path}: expected a single value")));
    };
    if let Some(component) = component {
        return layer.set_component(path, component, &text);
    }
    let Some((setting, words)) = row else { return Ok(()) };
    let text = match words.iter().find(|(word, _)| *word == text) {
        Some((_, "")) => return Ok(()),
        Some((_, value)) => (*value).to_owned(),
        None if words.is_empty() => text,
        None => {
            let known: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            return Err(InvalidConfig::new(format!(
                "Bad value for {path}: '{text}': expected one of {}",
                known.join(", ")
            )));
        }
    };
    if layer.contains(setting.key) {
        return Err(InvalidConfig::new(format!(
            "The setting {path} is specified twice, under different names (one is an alias); \
             remove one"
        )));
    }
    layer.set(setting, path, &text)
}

fn parameters(value: Value, layer: &mut Layer) -> Result<(), InvalidConfig> {
    match value.kind {
        ValueKind::Nil => Ok(()),
        ValueKind::Table(table) => {
            for (name, value) in table {
                layer.set_parameter(&name, &parameter_text(value))?;
            }
            Ok(())
        }
        _ => Err(InvalidConfig::new(
            "Bad value for setParameter: expected a mapping of names to values",
        )),
    }
}

/// Converts a server parameter's value to text. Nested values become JSON.
fn parameter_text(value: Value) -> String {
    match scalar(&value.kind) {
        Some(text) => text,
        None => value
            .try_deserialize::<serde_json::Value>()
            .map_or_else(|_| String::new(), |tree| tree.to_string()),
    }
}

fn scalar(kind: &ValueKind) -> Option<String> {
    match kind {
        ValueKind::Nil | ValueKind::Table(_) | ValueKind::Array(_) => None,
        other => Some(other.to_string()),
    }
}

fn is_section(path: &str) -> bool {
    let below = |key: &str| key.strip_prefix(path).is_some_and(|rest| rest.starts_with('.'));
    path == COMPONENTS
        || path.strip_prefix(COMPONENTS).is_some_and(|rest| {
            rest.strip_prefix('.').is_some_and(|component| {
                table::LOG_COMPONENTS.iter().any(|(name, _)| *name == component)
            })
        })
        || table::SETTINGS
            .iter()
            .any(|row| below(row.key) || row.aliases.iter().any(|alias| below(alias.key)))
}
