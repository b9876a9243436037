//! Checks for unsupported settings: warns about those that are safe to ignore and rejects the rest.

use config::Config;

use crate::refusal::InvalidConfig;
use crate::setting::{FlagSpelling, Gives, Setting, SettingKind, Support};
use crate::table::{self, TLS, TLS_MODE};

/// A log warning about a setting that has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub text: String,
}

/// Checks the explicitly set options and returns a warning for each that has no effect.
pub(crate) fn check(given: &Config) -> Result<Vec<Warning>, InvalidConfig> {
    let tls_mode = given.get_string(TLS_MODE).ok();
    let tls_is_off = tls_mode.as_deref() == Some("disabled");
    let encrypts = tls_mode.is_some() && !tls_is_off;
    let mut warnings = Vec::new();
    for setting in table::SETTINGS {
        let Ok(value) = given.get_string(setting.key) else { continue };
        let name = name(setting, &value);
        if is_of_encryption(setting) && !encrypts && value != "false" {
            // TLS options are harmless if TLS was explicitly disabled.
            if tls_is_off {
                warnings.push(no_effect(&name, "TLS is disabled"));
                continue;
            }
            return Err(InvalidConfig::new(format!(
                "Cannot start with {name}: requires TLS; enable it with {TLS_MODE} (--tlsMode)"
            )));
        }
        match setting.support {
            Support::Effective => {}
            Support::Ignored(why) => warnings.push(no_effect(&name, why)),
            Support::Refused { harmless, .. } if harmless.contains(&value.as_str()) => {}
            Support::Refused { because, .. } => {
                return Err(InvalidConfig::new(format!("Cannot start with {name}: {because}")));
            }
        }
    }
    Ok(warnings)
}

/// Returns whether this is a TLS setting other than the mode.
fn is_of_encryption(setting: &Setting) -> bool {
    setting.key.starts_with(TLS) && setting.key != TLS_MODE
}

fn no_effect(name: &str, why: &str) -> Warning {
    Warning { text: format!("{name} has no effect: {why}") }
}

/// Formats a setting for messages as its key and flag, including the value if it is one of several
/// choices.
fn name(setting: &Setting, value: &str) -> String {
    let stands_for =
        |flag: &&FlagSpelling| matches!(flag.gives, Gives::Constant(own) if own == value);
    let first = setting.flags.first();
    let flag = match first.map(|flag| flag.gives) {
        Some(Gives::Constant(_)) => setting.flags.iter().find(stands_for).or(first),
        _ => first,
    };
    match flag {
        Some(flag)
            if matches!((flag.gives, setting.kind), (Gives::Value, SettingKind::Choice(_))) =>
        {
            format!("{} (--{} {value})", setting.key, flag.name)
        }
        Some(flag) => format!("{} (--{})", setting.key, flag.name),
        None => setting.key.to_owned(),
    }
}
