//! Argument parsing for the subcommands, which work with backups and migrations.

use std::path::PathBuf;

use crate::backup::BackupLocation;
use crate::error::InvalidConfig;
use crate::launch::Launch;
use crate::secret::SecretText;
use crate::subcommands::{self, SUBCOMMANDS};
use crate::{help, suggestion};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupAction {
    Restore(RestoreSetting),
    List,
    /// `directory` receives the temporary restores.
    Verify {
        directory: Option<PathBuf>,
    },
    Rekey {
        new_key_file: PathBuf,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreSetting {
    pub db_path: PathBuf,
    /// The time to restore to, unparsed. By default, the latest.
    pub to: Option<String>,
    pub prints_hash: bool,
    pub bucket_url: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tool {
    Backup(BackupLocation, BackupAction),
    Migrate(MigrateSetting),
}

/// The action, switches and lists have the same names in the `quireMigrate` command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MigrateSetting {
    pub action: &'static str,
    pub to: SecretText,
    pub from: Option<SecretText>,
    pub log: Option<PathBuf>,
    pub switches: Vec<&'static str>,
    pub lists: Vec<(&'static str, Vec<String>)>,
}

const BACKUP_KEY: &str = "backupKeyFile";

/// Parses the arguments as a subcommand. Returns `None` if they do not start with one.
pub(crate) fn read(args: &[String]) -> Result<Option<Launch>, InvalidConfig> {
    let Some((name, args)) = args.split_first() else { return Ok(None) };
    if !subcommands::first_words().contains(&name.as_str()) {
        return Ok(None);
    }
    if args.iter().take_while(|word| *word != "--").any(|word| word == "--help" || word == "-h") {
        return Ok(Some(Launch::Print(help_text(name, args))));
    }
    let launch = match name.as_str() {
        "restore" => restore(args).map(Launch::Tool),
        "backup" => backup(args).map(Launch::Tool),
        "migrate" => migrate(args).map(Launch::Tool),
        "completions" => completions(args).map(Launch::Print),
        "man" if args.is_empty() => Ok(Launch::Print(help::man_page::render())),
        _ => Err(InvalidConfig::command_line(format!("'{name}' takes no arguments"))),
    };
    launch.map(Some).map_err(|error| error.in_subcommand(name))
}

/// Returns a subcommand's help. For `backup` without an action, returns that of every action.
fn help_text(name: &str, args: &[String]) -> String {
    if let Some(action) =
        args.first().and_then(|word| subcommands::by_name(&format!("{name} {word}")))
    {
        return help::for_subcommand(action);
    }
    if let Some(own) = subcommands::by_name(name) {
        let actions = subcommands::actions(name).join(", ");
        let more = if actions.is_empty() { actions } else { format!("\nActions: {actions}\n") };
        return help::for_subcommand(own) + &more;
    }
    let commands = SUBCOMMANDS.iter().filter(|command| command.first_word() == name);
    commands.map(help::for_subcommand).collect::<Vec<_>>().join("\n")
}

fn completions(args: &[String]) -> Result<String, InvalidConfig> {
    let script = match args {
        [shell] => help::completions::script(shell),
        _ => None,
    };
    script.ok_or_else(|| {
        InvalidConfig::command_line("expected bash, zsh or fish after 'completions'")
    })
}

fn restore(args: &[String]) -> Result<Tool, InvalidConfig> {
    let mut parsed = ToolArguments::read(args, "restore")?;
    let (location, db_path) = (parsed.backup_location()?, parsed.required_path("dbpath")?);
    let (to, prints_hash) = (parsed.take("to"), parsed.take("stateHash").is_some());
    let bucket_url = parsed.take("bucketUrl");
    bucket_url.iter().try_for_each(|url| crate::bucket::check_url("bucket", url))?;
    Ok(Tool::Backup(
        location,
        BackupAction::Restore(RestoreSetting { db_path, to, prints_hash, bucket_url }),
    ))
}

fn backup(args: &[String]) -> Result<Tool, InvalidConfig> {
    let read = |name: &str| ToolArguments::read(args.get(1..).unwrap_or_default(), name);
    let (action, mut parsed) = match args.first().map(String::as_str) {
        Some("list") => (BackupAction::List, read("backup list")?),
        Some("verify") => {
            let mut parsed = read("backup verify")?;
            (BackupAction::Verify { directory: parsed.take("tempDir").map(PathBuf::from) }, parsed)
        }
        Some("rekey") => {
            let mut parsed = read("backup rekey")?;
            (BackupAction::Rekey { new_key_file: parsed.required_path("newKeyFile")? }, parsed)
        }
        other => {
            let hint =
                suggestion::hint(other.unwrap_or_default(), "", subcommands::actions("backup"));
            return Err(InvalidConfig::command_line(format!(
                "expected list, verify or rekey after 'backup'{hint}"
            )));
        }
    };
    Ok(Tool::Backup(parsed.backup_location()?, action))
}

fn migrate(args: &[String]) -> Result<Tool, InvalidConfig> {
    let actions = subcommands::actions("migrate");
    let named = actions.iter().find(|action| args.first().is_some_and(|word| word == *action));
    let (action, mut parsed) = match named {
        Some(action) => (*action, ToolArguments::read(&args[1..], &format!("migrate {action}"))?),
        None => ("start", ToolArguments::read(args, "migrate")?),
    };
    // The argument is not quoted, because it may be a connection string.
    if !parsed.positional.is_empty() || !parsed.command.is_empty() {
        let message = format!("unexpected argument; the actions are {}", actions.join(", "));
        return Err(InvalidConfig::command_line(message));
    }
    let (from, to) = (parsed.secret("from")?, parsed.secret("to")?.ok_or_else(|| missing("to"))?);
    if from.is_none() && matches!(action, "start" | "check") {
        return Err(missing("from"));
    }
    let list = |text: String| text.split(',').map(|name| name.trim().to_owned()).collect();
    let lists = ["include", "exclude", "recopy"].into_iter();
    let lists = lists.filter_map(|name| Some((name, list(parsed.take(name)?)))).collect();
    let log = parsed.take("log").map(PathBuf::from);
    let switches = parsed.flags.iter().map(|(name, _)| *name).collect();
    Ok(Tool::Migrate(MigrateSetting { action, to, from, log, switches, lists }))
}

fn missing(name: &str) -> InvalidConfig {
    InvalidConfig::command_line(format!("the option '--{name}' is required"))
}

#[derive(Default)]
struct ToolArguments {
    positional: Vec<String>,
    flags: Vec<(&'static str, String)>,
    command: Vec<String>,
}

impl ToolArguments {
    /// Separates flags with a value, boolean flags and positional arguments.
    fn read(args: &[String], subcommand: &str) -> Result<ToolArguments, InvalidConfig> {
        let flags =
            subcommands::by_name(subcommand).map(|command| command.flags).unwrap_or_default();
        let mut parsed = ToolArguments::default();
        let mut args = args.iter();
        while let Some(word) = args.next() {
            if word == "--" {
                parsed.command = args.by_ref().cloned().collect();
                continue;
            }
            let Some(flag) = word.strip_prefix("--") else {
                parsed.positional.push(word.clone());
                continue;
            };
            let (name, attached) = match flag.split_once('=') {
                Some((name, argument)) => (name, Some(argument.to_owned())),
                None => (flag, None),
            };
            let known = flags.iter().copied().find(|(own, ..)| *own == name);
            let (name, argument) = match (known, attached) {
                (Some((name, "", _)), None) => (name, String::new()),
                (Some((name, ..)), None) => (name, next_argument(&mut args, name)?),
                (Some((name, placeholder, _)), Some(argument)) if !placeholder.is_empty() => {
                    (name, argument)
                }
                _ => {
                    let others = flags.iter().map(|(own, ..)| *own).filter(|own| *own != name);
                    let hint = suggestion::hint(name, "--", others);
                    return Err(InvalidConfig::command_line(format!(
                        "unrecognised option '{word}'{hint}"
                    )));
                }
            };
            if parsed.flags.iter().any(|(seen, _)| *seen == name) {
                return Err(InvalidConfig::command_line(format!(
                    "option '--{name}' cannot be specified more than once"
                )));
            }
            parsed.flags.push((name, argument));
        }
        Ok(parsed)
    }

    fn take(&mut self, name: &str) -> Option<String> {
        let position = self.flags.iter().position(|(own, _)| *own == name)?;
        Some(self.flags.swap_remove(position).1)
    }

    fn required_path(&mut self, name: &str) -> Result<PathBuf, InvalidConfig> {
        self.take(name)
            .filter(|path| !path.is_empty())
            .map(PathBuf::from)
            .ok_or_else(|| missing(name))
    }

    /// The value `@FILE` keeps a secret out of the process list.
    fn secret(&mut self, name: &str) -> Result<Option<SecretText>, InvalidConfig> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let Some(path) = value.strip_prefix('@') else { return Ok(Some(SecretText::new(value))) };
        let text = std::fs::read_to_string(path);
        let text = text.map_err(|why| InvalidConfig::new(format!("Cannot read {path}: {why}")))?;
        Ok(Some(SecretText::new(text.trim().to_owned())))
    }

    fn backup_location(&mut self) -> Result<BackupLocation, InvalidConfig> {
        let key_file = self.take(BACKUP_KEY).map(PathBuf::from);
        match (&self.positional[..], &self.command[..]) {
            ([url], []) => BackupLocation::new(url.clone(), key_file),
            _ => Err(InvalidConfig::command_line(
                "expected one backup URL: a directory or s3://bucket/prefix",
            )),
        }
    }
}

fn next_argument<'a>(
    args: &mut impl Iterator<Item = &'a String>,
    name: &str,
) -> Result<String, InvalidConfig> {
    args.next().cloned().ok_or_else(|| {
        InvalidConfig::command_line(format!(
            "the required argument for option '--{name}' is missing"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::read;
    use crate::launch::Launch;

    fn launch(line: &str) -> Result<Option<Launch>, String> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        read(&args).map_err(|error| error.message)
    }

    #[test]
    fn invalid_subcommand_arguments_are_rejected() {
        for (line, fragment) in [
            ("restore a --port 1", "unrecognised option '--port'"),
            ("restore a --to", "the required argument for option '--to' is missing"),
            ("restore a --to 1 --to 2", "more than once"),
            ("restore a --stateHash=1", "unrecognised option '--stateHash=1'"),
            ("restore a", "'--dbpath' is required"),
            ("restore --dbpath a", "expected one backup URL"),
            ("backup a", "expected list, verify or rekey"),
            ("backup list s3://id:secret@bucket", "without credentials"),
            ("backup rekey a", "'--newKeyFile' is required"),
        ] {
            let error = launch(line).expect_err(line);
            assert!(error.contains(fragment), "{line}: {error}");
        }
        assert_eq!((launch(""), launch("--port 1")), (Ok(None), Ok(None)));
    }
}
