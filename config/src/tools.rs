//! Parses the command line of a subcommand, and returns the tool to run with its settings.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::ArgMatches;

use crate::backup::BackupLocation;
use crate::error::InvalidConfig;
use crate::help::{self, FlagSelection};
use crate::launch::Launch;
use crate::secret::{SecretText, redact_uri};
use crate::{bucket, subcommands};

/// A subcommand that runs instead of the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tool {
    Backup(BackupLocation, BackupAction),
    Migrate(MigrateSetting),
}

/// The operation that `quired restore` or `quired backup` performs on a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupAction {
    Restore(RestoreSetting),
    List,
    Verify {
        /// The directory for the temporary restores.
        directory: Option<PathBuf>,
    },
    Rekey {
        new_key_file: PathBuf,
    },
}

/// The flags of `quired restore`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreSetting {
    pub db_path: PathBuf,
    /// The time to restore to, unparsed. By default, the latest.
    pub to: Option<String>,
    pub prints_hash: bool,
    pub bucket_url: Option<String>,
}

/// The arguments of `quired migrate`. The action, switches and lists have the same names in the
/// `quireMigrate` command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MigrateSetting {
    /// The subcommand of `migrate`, or `start` if there is none.
    pub action: String,
    /// Quire's connection string.
    pub to: SecretText,
    /// MongoDB's connection string.
    pub from: Option<SecretText>,
    /// A MongoDB log file with queries to replay.
    pub log: Option<PathBuf>,
    /// The names of the switches that are set.
    pub switches: Vec<&'static str>,
    /// The lists of namespaces, by flag name.
    pub lists: BTreeMap<&'static str, Vec<String>>,
}

const MIGRATE_SWITCHES: [&str; 5] = ["back", "lock", "force", "noWayBack", "unlock"];
const MIGRATE_LISTS: [&str; 3] = ["include", "exclude", "recopy"];

/// Parses the arguments that follow the program name. Returns `None` if they do not start with a
/// subcommand.
pub(crate) fn read(args: &[String]) -> Result<Option<Launch>, InvalidConfig> {
    if !args.first().is_some_and(|word| subcommands::names().contains(word)) {
        return Ok(None);
    }

    let parser = help::command(FlagSelection::Common).no_binary_name(true);
    let matches = match parser.try_get_matches_from(args) {
        Ok(matches) => matches,
        Err(error) if error.use_stderr() => return Err(InvalidConfig::subcommand(error)),
        // clap also returns the requested help as an error.
        Err(help) => return Ok(Some(Launch::Print(help.to_string()))),
    };

    let launch = match matches.subcommand() {
        Some(("restore", flags)) => Launch::Tool(restore(flags)?),
        Some(("backup", flags)) => Launch::Tool(backup(flags)?),
        Some(("migrate", flags)) => Launch::Tool(migrate(flags)?),
        Some(("completions", flags)) => Launch::Print(help::completions(required(flags, "shell")?)),
        Some(("man", _)) => Launch::Print(help::man_page::render()?),
        _ => return Err(missing("COMMAND")),
    };
    Ok(Some(launch))
}

fn restore(flags: &ArgMatches) -> Result<Tool, InvalidConfig> {
    let location = backup_location(flags)?;
    let setting = RestoreSetting {
        db_path: required(flags, "dbpath")?,
        to: optional(flags, "to"),
        prints_hash: flags.get_flag("stateHash"),
        bucket_url: optional(flags, "bucketUrl"),
    };

    if let Some(url) = &setting.bucket_url {
        bucket::check_url("bucket", url)?;
    }
    Ok(Tool::Backup(location, BackupAction::Restore(setting)))
}

fn backup(matches: &ArgMatches) -> Result<Tool, InvalidConfig> {
    let (name, flags) = matches.subcommand().ok_or_else(|| missing("COMMAND"))?;
    let action = match name {
        "list" => BackupAction::List,
        "verify" => BackupAction::Verify { directory: optional(flags, "tempDir") },
        "rekey" => BackupAction::Rekey { new_key_file: required(flags, "newKeyFile")? },
        _ => return Err(missing("COMMAND")),
    };
    Ok(Tool::Backup(backup_location(flags)?, action))
}

fn backup_location(flags: &ArgMatches) -> Result<BackupLocation, InvalidConfig> {
    BackupLocation::new(required(flags, "url")?, optional(flags, "backupKeyFile"))
}

fn migrate(matches: &ArgMatches) -> Result<Tool, InvalidConfig> {
    let (action, flags) = matches.subcommand().unwrap_or(("start", matches));

    let is_set = |name: &&str| optional(flags, name) == Some(true);
    let switches = MIGRATE_SWITCHES.into_iter().filter(is_set).collect();

    let mut lists = BTreeMap::new();
    for name in MIGRATE_LISTS {
        if let Ok(Some(namespaces)) = flags.try_get_many::<String>(name) {
            lists.insert(name, namespaces.map(|namespace| namespace.trim().to_owned()).collect());
        }
    }

    Ok(Tool::Migrate(MigrateSetting {
        action: action.to_owned(),
        from: optional(flags, "from").map(connection_string).transpose()?,
        to: connection_string(required(flags, "to")?)?,
        log: optional(flags, "log"),
        switches,
        lists,
    }))
}

/// Returns the argument itself, or the contents of the file that `@FILE` names. A file keeps the
/// password out of the process list.
fn connection_string(argument: String) -> Result<SecretText, InvalidConfig> {
    let Some(path) = argument.strip_prefix('@') else { return Ok(SecretText::new(argument)) };

    match std::fs::read_to_string(path) {
        Ok(contents) => Ok(SecretText::new(contents.trim().to_owned())),
        Err(error) => Err(InvalidConfig::new(format!("Cannot read {}: {error}", redact_uri(path)))),
    }
}

/// Returns an argument's value, or `None` if it is absent or the subcommand has no such argument.
fn optional<T: Clone + Send + Sync + 'static>(flags: &ArgMatches, name: &str) -> Option<T> {
    let is_present = flags.ids().any(|id| id == name);
    if is_present { flags.get_one(name).cloned() } else { None }
}

/// Returns the value of an argument that is declared as required.
fn required<T: Clone + Send + Sync + 'static>(
    flags: &ArgMatches,
    name: &str,
) -> Result<T, InvalidConfig> {
    optional(flags, name).ok_or_else(|| missing(name))
}

/// Returns the error for a missing argument. clap reports it first, unless a declaration is wrong.
fn missing(name: &str) -> InvalidConfig {
    InvalidConfig::command_line(format!("the argument '{name}' is required"))
}

#[cfg(test)]
mod tests;
