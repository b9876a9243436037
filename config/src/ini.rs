//! The legacy INI configuration file, which mongod still reads and mongo-orchestration still
//! writes: one `port = 27017` per line, `#` for comments.

use crate::error::InvalidConfig;
use crate::layer::Layer;
use crate::setting::FlagValue;
use crate::{flags, table};

/// Returns whether the text is in INI format, judged by whether its first significant line assigns
/// to a known flag.
pub(crate) fn is_ini(text: &str) -> bool {
    lines(text).next().and_then(|(_, line)| line.split_once('=')).is_some_and(|(name, _)| {
        let name = name.trim();
        table::by_flag(name).is_some() || is_verbosity(name)
    })
}

/// Parses an INI configuration file.
pub(crate) fn read(text: &str) -> Result<Layer, InvalidConfig> {
    let mut args = Vec::new();
    for (number, line) in lines(text) {
        let Some((name, value)) = line.split_once('=') else {
            return Err(InvalidConfig::new(format!(
                "Error parsing INI config file: line {number}: expected name = value"
            )));
        };
        let (name, value) = (name.trim(), value.trim());
        let is_switch = is_verbosity(name)
            || table::by_flag(name).is_some_and(|(_, spelling)| {
                matches!(spelling.value_source, FlagValue::Constant(_))
            });
        match (is_switch, value) {
            (true, "true") if is_verbosity(name) => args.push(format!("-{name}")),
            (true, "true") => args.push(format!("--{name}")),
            (true, "false") => {}
            (true, _) => {
                return Err(InvalidConfig::new(format!(
                    "Bad value for {name}: '{value}': expected true or false"
                )));
            }
            (false, _) => args.push(format!("--{name}={value}")),
        }
    }
    let line = flags::read(String::new(), args).map_err(|error| {
        InvalidConfig::new(error.message.replacen("command line", "INI config file", 1))
    })?;
    if line.help || line.version || line.config_file.is_some() {
        return Err(InvalidConfig::new(
            "Error parsing INI config file: help, version and config are valid only on the \
             command line",
        ));
    }
    Ok(line.layer)
}

/// Returns the lines that are neither blank nor comments, with their line numbers.
fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .map(|(index, line)| (index.saturating_add(1), line.trim()))
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

fn is_verbosity(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|letter| letter == 'v')
}
