//! Describes and groups the flags, independently of the output format.

use std::fmt::Write as _;

use crate::setting::{FlagSpelling, FlagValue, Setting, SettingKind, Support};
use crate::subcommands::Subcommand;
use crate::table::SETTINGS;
use crate::text::flag_description;

const COMMON: [&str; 10] = [
    "dbpath",
    "port",
    "bind_ip",
    "httpPort",
    "config",
    "auth",
    "replSet",
    "keyFile",
    "backupUrl",
    "logpath",
];

/// Group titles, with the key prefixes of their settings. The last match applies.
const GROUPS: &[(&str, &[&str])] = &[
    ("Network", &["net."]),
    ("TLS", &["net.tls."]),
    ("Storage and memory", &["storage.", "memory."]),
    ("Replication", &["replication."]),
    ("Backup", &["backup."]),
    ("Security and auditing", &["security.", "auditLog."]),
    ("Logging and profiling", &["systemLog.", "operationProfiling."]),
    ("Process", &["processManagement."]),
    ("Testing", &["compatibility."]),
    (GENERAL, &[]),
    (COMPATIBILITY, &[]),
];
const GENERAL: &str = "General";
pub(super) const COMPATIBILITY: &str = "Compatibility with mongod";

/// The flags that are not settings, in the format of [`Subcommand::flags`].
const BUILT_IN: &[(&str, &str, &str)] = &[
    ("config", "PATH", "YAML configuration file; also -f."),
    ("help", "", "Show the help and exit; also -h."),
    ("help-all", "", "Show the help with the compatibility flags and exit."),
    ("version", "", "Show the version and exit."),
];

#[derive(Clone)]
pub(crate) struct HelpEntry {
    pub(crate) name: &'static str,
    /// Stands for the value: empty for a switch, and in brackets if the value is optional.
    pub(super) placeholder: &'static str,
    pub(super) choices: Vec<&'static str>,
    pub(super) description: String,
    pub(super) group: &'static str,
}

impl HelpEntry {
    fn from_row(&(name, placeholder, description): &(&'static str, &'static str, &str)) -> Self {
        Self {
            name,
            placeholder,
            choices: Vec::new(),
            description: description.to_owned(),
            group: GENERAL,
        }
    }

    fn from_setting(setting: &Setting, flag: &FlagSpelling) -> Self {
        let placeholder = match (flag.value_source, setting.kind) {
            (FlagValue::Constant(_), _) => "",
            (FlagValue::Optional(_), _) => "[VALUE]",
            (_, SettingKind::Int { .. } | SettingKind::Float { .. }) => "N",
            (_, SettingKind::Path) => "PATH",
            (_, SettingKind::List) => "LIST",
            (_, SettingKind::Parameters) => "NAME=VALUE",
            _ => "VALUE",
        };
        let choices = match (flag.value_source, setting.kind, setting.support) {
            (FlagValue::Mapped(pairs), ..) => pairs.iter().map(|(word, _)| *word).collect(),
            (FlagValue::Value, _, Support::Rejected { harmless, .. }) => harmless.to_vec(),
            (FlagValue::Value, SettingKind::Choice(words), _) => words.to_vec(),
            _ => Vec::new(),
        };
        let mut description = flag_description(setting, flag);
        if !choices.is_empty() {
            let _ = write!(description, " [values: {}]", choices.join(", "));
        }
        if let Some(default) = setting.default.filter(|_| !placeholder.is_empty()) {
            let _ = write!(description, " [default: {default}]");
        }
        Self { name: flag.name, placeholder, choices, description, group: group_of(setting, flag) }
    }

    pub(super) fn label(&self) -> String {
        format!("--{} {}", self.name, self.placeholder).trim_end().to_owned()
    }
}

fn group_of(setting: &Setting, flag: &FlagSpelling) -> &'static str {
    let is_usable = match (setting.support, flag.value_source) {
        (Support::Effective, _) => true,
        (Support::Rejected { harmless, .. }, FlagValue::Value) => !harmless.is_empty(),
        _ => false,
    };
    let is_legacy = flag.name.starts_with("ssl")
        || matches!(flag.name, "tlsOnNormalPorts" | "tlsWeakCertificateValidation");
    if is_legacy || !is_usable {
        return COMPATIBILITY;
    }
    GROUPS
        .iter()
        .rfind(|(_, prefixes)| prefixes.iter().any(|prefix| setting.key.starts_with(*prefix)))
        .map_or(GENERAL, |(title, _)| *title)
}

pub(crate) fn of_server() -> Vec<HelpEntry> {
    SETTINGS
        .iter()
        .flat_map(|setting| {
            setting.flags.iter().map(move |flag| HelpEntry::from_setting(setting, flag))
        })
        .chain(BUILT_IN.iter().map(HelpEntry::from_row))
        .collect()
}

pub(super) fn of_subcommand(command: &Subcommand) -> Vec<HelpEntry> {
    command.flags.iter().map(HelpEntry::from_row).collect()
}

/// Returns the server's flags under their titles, starting with the common ones.
pub(super) fn groups() -> Vec<(&'static str, Vec<HelpEntry>)> {
    let (mut common, others): (Vec<_>, Vec<_>) =
        of_server().into_iter().partition(|entry| COMMON.contains(&entry.name));
    common.sort_by_key(|entry| COMMON.iter().position(|name| *name == entry.name));
    let mut groups = vec![("Common options", common)];
    for &(title, _) in GROUPS {
        groups.push((title, others.iter().filter(|entry| entry.group == title).cloned().collect()));
    }
    groups
}
