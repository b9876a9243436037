//! Translates the settings table into clap arguments, grouped under headings.

use clap::{Arg, ArgAction, ValueHint};

use super::FlagSelection;
use crate::setting::{FlagSpelling, FlagValue, Setting, SettingKind, Support};
use crate::subcommands::{path, switch};
use crate::table::SETTINGS;
use crate::text::flag_description;

/// The flags that `--help` shows, in order. They must fit on two screens with the subcommands.
const COMMON: &[&str] = &[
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
    "fork",
    "setParameter",
    "version",
    "help-all",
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
const COMPATIBILITY: &str = "Compatibility with mongod";

/// Returns the flags that are not settings. clap adds `--help`.
fn built_in() -> [Arg; 3] {
    [
        path("config", "YAML configuration file.").short('f'),
        switch("version", "Print the version."),
        switch("help-all", "Print help with all flags."),
    ]
}

/// Returns the names of all server flags, without dashes.
pub(crate) fn names() -> Vec<String> {
    let declared = select(FlagSelection::All).into_iter().map(|flag| flag.get_id().to_string());
    declared.chain(["help".to_owned()]).collect()
}

/// Returns the selected flags in the order of the help: the common ones, then each group.
pub(super) fn select(selection: FlagSelection) -> Vec<Arg> {
    let mut flags = Vec::from(built_in());
    for setting in SETTINGS {
        flags.extend(setting.flags.iter().map(|flag| describe(setting, flag)));
    }

    // The common flags are those without a heading.
    flags.retain(|flag| match selection {
        FlagSelection::Common => flag.get_help_heading().is_none(),
        FlagSelection::Supported => flag.get_help_heading() != Some(COMPATIBILITY),
        FlagSelection::All => true,
    });

    flags.sort_by_key(|flag| {
        let group = GROUPS.iter().position(|(title, _)| flag.get_help_heading() == Some(title));
        let rank = COMMON.iter().position(|name| flag.get_id() == name);
        (group, rank)
    });
    flags
}

/// Describes one flag of a setting as a clap argument.
fn describe(setting: &Setting, flag: &FlagSpelling) -> Arg {
    let mut arg = Arg::new(flag.name).long(flag.name).help(flag_description(setting, flag));
    if !COMMON.contains(&flag.name) {
        arg = arg.help_heading(group_of(setting, flag));
    }

    arg = match flag.value_source {
        FlagValue::Constant(_) => return arg.action(ArgAction::SetTrue),
        FlagValue::Optional(_) => arg.num_args(0..=1),
        FlagValue::Value | FlagValue::Mapped(_) => arg.num_args(1),
    };

    arg = match setting.kind {
        SettingKind::Int { .. } | SettingKind::Float { .. } => arg.value_name("N"),
        SettingKind::Path => arg.value_name("PATH").value_hint(ValueHint::AnyPath),
        SettingKind::List => arg.value_name("LIST"),
        SettingKind::Parameters => arg.value_name("KEY=VAL").action(ArgAction::Append),
        _ => arg.value_name("VALUE"),
    };

    let choices = choices(setting, flag);
    if !choices.is_empty() {
        arg = arg.value_parser(choices);
    }
    arg.default_value(setting.default)
}

/// Returns the values that a flag accepts, or an empty list if they are not a fixed set.
fn choices(setting: &Setting, flag: &FlagSpelling) -> Vec<&'static str> {
    match (flag.value_source, setting.kind, setting.support) {
        (FlagValue::Mapped(pairs), ..) => pairs.iter().map(|(word, _)| *word).collect(),
        (FlagValue::Value, _, Support::Rejected { harmless, .. }) => harmless.to_vec(),
        (FlagValue::Value, SettingKind::Choice(words), _) => words.to_vec(),
        _ => Vec::new(),
    }
}

/// Returns the title of the group that lists a flag.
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
