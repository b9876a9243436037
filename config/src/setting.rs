//! The definition of a setting, and the parsing of values by type.
//!
//! Flags, file keys, environment variables, help text and documentation are all derived from these
//! definitions.

use config::Value;

#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// The path in the configuration file, such as `net.port`. The environment variable is derived
    /// from it.
    pub key: &'static str,
    pub flags: &'static [FlagSpelling],
    /// Legacy paths in the configuration file.
    pub aliases: &'static [Alias],
    pub kind: SettingKind,
    /// The default value, as it would be written in the file.
    pub default: Option<&'static str>,
    pub support: Support,
    /// A one-sentence description for `--help` and the settings reference.
    pub description: &'static str,
}

/// A command line flag: its name without dashes, and the value it sets.
#[derive(Debug, Clone, Copy)]
pub struct FlagSpelling {
    pub name: &'static str,
    pub value_source: FlagValue,
}

#[derive(Debug, Clone, Copy)]
pub enum FlagValue {
    Value,
    /// The flag's argument is translated to the setting's value through a list of (argument, value)
    /// pairs.
    Mapped(&'static [(&'static str, &'static str)]),
    /// The flag takes no argument and sets a fixed value.
    Constant(&'static str),
    /// The flag's argument is optional and defaults to this value.
    Optional(&'static str),
}

/// A legacy key in the configuration file, with the legacy spellings of its values.
#[derive(Debug, Clone, Copy)]
pub struct Alias {
    pub key: &'static str,
    pub values: &'static [(&'static str, &'static str)],
}

/// The type of a setting's value.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum SettingKind {
    Bool,
    Int {
        min: i64,
        max: i64,
    },
    Float {
        min: f64,
        max: f64,
    },
    Text,
    Path,
    /// Text that is redacted in all output.
    Secret,
    Choice(&'static [&'static str]),
    List,
    /// A log verbosity level: a number, or the letter `v` repeated that many times.
    Verbosity,
    /// Server parameters, `name=value` on the command line.
    Parameters,
    /// Per-component log levels, `<component>.verbosity`.
    Components,
}

/// Whether Quire implements a setting.
#[derive(Debug, Clone, Copy)]
pub enum Support {
    /// The setting takes effect.
    Effective,
    /// The setting is accepted but has no effect; the reason is logged.
    Ignored(&'static str),
    /// An unimplemented setting that is unsafe to ignore. Startup fails unless its value is in the
    /// `harmless` list.
    Rejected { harmless: &'static [&'static str], reason: &'static str },
}

impl Setting {
    pub(crate) const fn new(
        key: &'static str,
        kind: SettingKind,
        description: &'static str,
    ) -> Self {
        let support = Support::Effective;
        Self { key, flags: &[], aliases: &[], kind, default: None, support, description }
    }

    pub(crate) const fn flags(mut self, flags: &'static [FlagSpelling]) -> Self {
        self.flags = flags;
        self
    }

    pub(crate) const fn aliases(mut self, aliases: &'static [Alias]) -> Self {
        self.aliases = aliases;
        self
    }

    pub(crate) const fn default(mut self, value: &'static str) -> Self {
        self.default = Some(value);
        self
    }

    pub(crate) const fn ignored(mut self, reason: &'static str) -> Self {
        self.support = Support::Ignored(reason);
        self
    }

    pub(crate) const fn rejected(
        mut self,
        harmless: &'static [&'static str],
        reason: &'static str,
    ) -> Self {
        self.support = Support::Rejected { harmless, reason };
        self
    }

    /// Returns the setting's environment variable: `QUIRE_NET_BIND_IP` for `net.bindIp`.
    #[must_use]
    pub fn environment_name(&self) -> String {
        let mut name = String::from("QUIRE_");
        let mut previous = '.';
        for letter in self.key.chars() {
            // Split at lower-to-upper case changes only, so that `GB` stays one word.
            if letter == '.' {
                name.push('_');
            } else {
                if letter.is_ascii_uppercase() && previous.is_ascii_lowercase() {
                    name.push('_');
                }
                name.push(letter.to_ascii_uppercase());
            }
            previous = letter;
        }
        name
    }
}

pub(crate) const fn takes(name: &'static str) -> FlagSpelling {
    FlagSpelling { name, value_source: FlagValue::Value }
}

pub(crate) const fn constant_flag(name: &'static str, value: &'static str) -> FlagSpelling {
    FlagSpelling { name, value_source: FlagValue::Constant(value) }
}

pub(crate) const fn alias(key: &'static str) -> Alias {
    Alias { key, values: &[] }
}

impl SettingKind {
    /// Parses a value in command line syntax. The error describes the expected form.
    pub(crate) fn read(&self, text: &str) -> Result<Value, String> {
        match self {
            SettingKind::Bool => text
                .parse::<bool>()
                .map(Value::from)
                .map_err(|_| "expected true or false".to_owned()),
            SettingKind::Int { min, max } => match text.parse::<i64>() {
                Ok(number) if (*min..=*max).contains(&number) => Ok(Value::from(number)),
                Ok(_) => Err(format!("expected a number from {min} to {max}")),
                Err(_) => Err("expected an integer".to_owned()),
            },
            SettingKind::Float { min, max } => match text.parse::<f64>() {
                Ok(number) if (*min..=*max).contains(&number) => Ok(Value::from(number)),
                Ok(_) => Err(format!("expected a number from {min} to {max}")),
                Err(_) => Err("expected a number".to_owned()),
            },
            SettingKind::Path if text.is_empty() => Err("expected a path".to_owned()),
            SettingKind::Choice(words) if !words.contains(&text) => {
                Err(format!("expected one of {}", words.join(", ")))
            }
            SettingKind::Verbosity => read_verbosity(text),
            SettingKind::Components => Err("expected <component>.verbosity".to_owned()),
            SettingKind::Text
            | SettingKind::Path
            | SettingKind::Secret
            | SettingKind::Choice(_)
            | SettingKind::List => Ok(Value::from(text)),
            SettingKind::Parameters => Ok(Value::from(text)),
        }
    }

    /// Returns the type's name for the documentation.
    pub(crate) fn noun(&self) -> String {
        match self {
            SettingKind::Bool => "true or false".to_owned(),
            SettingKind::Int { .. } => "number".to_owned(),
            SettingKind::Float { .. } => "decimal number".to_owned(),
            SettingKind::Text => "text".to_owned(),
            SettingKind::Path => "path".to_owned(),
            SettingKind::Secret => "secret".to_owned(),
            SettingKind::Choice(words) => words.join(", "),
            SettingKind::List => "list".to_owned(),
            SettingKind::Verbosity | SettingKind::Components => "0 to 5".to_owned(),
            SettingKind::Parameters => "name=value".to_owned(),
        }
    }
}

const VERBOSITY_MAX: i64 = 5;

fn read_verbosity(text: &str) -> Result<Value, String> {
    let letters = !text.is_empty() && text.chars().all(|letter| letter == 'v');
    let level = if letters { i64::try_from(text.len()).ok() } else { text.parse().ok() };
    match level {
        Some(level) if (0..=VERBOSITY_MAX).contains(&level) => Ok(Value::from(level)),
        _ => Err(format!(
            "expected a number from 0 to {VERBOSITY_MAX}, or 'v' repeated that many times"
        )),
    }
}
