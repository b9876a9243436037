//! Checks for unsupported settings: warns about those that are safe to ignore and rejects the rest.

use config::Config;

use crate::error::InvalidConfig;
use crate::setting::{FlagSpelling, FlagValue, Setting, SettingKind, Support};
use crate::table::{self, TLS, TLS_MODE};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub text: String,
}

/// Checks the explicitly set options and returns a warning for each that has no effect.
pub(crate) fn check(explicit: &Config) -> Result<Vec<Warning>, InvalidConfig> {
    let tls_mode = explicit.get_string(TLS_MODE).ok();
    let tls_is_off = tls_mode.as_deref() == Some("disabled");
    let encrypts = tls_mode.is_some() && !tls_is_off;
    let mut warnings = Vec::new();
    for setting in table::SETTINGS {
        let Ok(value) = explicit.get_string(setting.key) else { continue };
        let name = name(setting, &value);
        if is_tls_option(setting) && !encrypts && value != "false" {
            // If TLS was explicitly disabled, a TLS option is harmless and causes only a warning.
            if tls_is_off {
                warnings.push(no_effect(&name, "TLS is disabled"));
                continue;
            }
            return Err(InvalidConfig::new(format!(
                "Cannot start with {name}: this setting requires TLS; enable it with {TLS_MODE} \
                 (--tlsMode)"
            )));
        }
        match setting.support {
            Support::Effective => {}
            Support::Ignored(why) => warnings.push(no_effect(&name, why)),
            Support::Rejected { harmless, .. } if harmless.contains(&value.as_str()) => {}
            Support::Rejected { reason, .. } => {
                return Err(InvalidConfig::new(format!("Cannot start with {name}: {reason}")));
            }
        }
    }
    Ok(warnings)
}

/// Returns whether a setting is a TLS option other than `net.tls.mode`.
fn is_tls_option(setting: &Setting) -> bool {
    setting.key.starts_with(TLS) && setting.key != TLS_MODE
}

fn no_effect(name: &str, why: &str) -> Warning {
    Warning { text: format!("{name} has no effect: {why}") }
}

/// Formats a setting as `key (--flag)`, adding the value for an enumerated setting.
fn name(setting: &Setting, value: &str) -> String {
    let stands_for = |flag: &&FlagSpelling| matches!(flag.value_source, FlagValue::Constant(own) if own == value);
    let first = setting.flags.first();
    let flag = match first.map(|flag| flag.value_source) {
        Some(FlagValue::Constant(_)) => setting.flags.iter().find(stands_for).or(first),
        _ => first,
    };
    match flag {
        Some(flag)
            if matches!(
                (flag.value_source, setting.kind),
                (FlagValue::Value, SettingKind::Choice(_))
            ) =>
        {
            format!("{} (--{} {value})", setting.key, flag.name)
        }
        Some(flag) => format!("{} (--{})", setting.key, flag.name),
        None => setting.key.to_owned(),
    }
}
