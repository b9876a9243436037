//! The subcommands and their arguments, declared with clap.
//!
//! The parser, the help, the completions and the man page all use these declarations.

use clap::{Arg, ArgAction, Command, ValueHint, value_parser};
use clap_complete::Shell;
use std::path::PathBuf;

/// Returns the top-level subcommands, in the order of the help.
pub(crate) fn all() -> [Command; 5] {
    [restore(), backup(), migrate(), completions(), man()]
}

/// Returns the names of the top-level subcommands, including `help`, which clap adds.
pub(crate) fn names() -> Vec<String> {
    let declared = all().map(|command| command.get_name().to_owned());
    declared.into_iter().chain(["help".to_owned()]).collect()
}

fn restore() -> Command {
    Command::new("restore")
        .about("Restore a backup into a new data directory.")
        .args(backup_location())
        .args([
            path("dbpath", "Data directory to restore into.").required(true),
            text("to", "TIME", "RFC 3339 time or cluster time. [default: the latest]"),
            text("bucketUrl", "URL", "Preview: empty bucket prefix for the restored table files."),
            switch("stateHash", "Print a hash of the restored data."),
        ])
        .after_help(example("restore s3://bucket/prefix --dbpath data --to 2026-12-24T18:29:00Z"))
}

fn backup() -> Command {
    let list = Command::new("list")
        .about("Show the times to which a backup can be restored.")
        .args(backup_location())
        .after_help(example("backup list s3://bucket/prefix"));

    let verify = Command::new("verify")
        .about("Check a backup by restoring it into a temporary directory.")
        .args(backup_location())
        .arg(path("tempDir", "Directory for the restores. [default: TMPDIR or /tmp]"))
        .after_help(example("backup verify /mnt/backup --tempDir /var/tmp"));

    let rekey = Command::new("rekey")
        .about("Change the key of an encrypted backup.")
        .args(backup_location())
        .arg(path("newKeyFile", "File with the new key.").required(true))
        .after_help(example("backup rekey /backup --backupKeyFile old.key --newKeyFile new.key"));

    Command::new("backup")
        .about("List, verify or rekey a backup.")
        .subcommand_required(true)
        .subcommands([list, verify, rekey])
}

/// Returns the arguments that locate and decrypt a backup.
fn backup_location() -> [Arg; 2] {
    let url = Arg::new("url")
        .value_name("URL")
        .value_hint(ValueHint::DirPath)
        .help("The backup: a directory or s3://bucket/prefix.")
        .required(true);

    [url, path("backupKeyFile", "Key file of an encrypted backup.")]
}

fn migrate() -> Command {
    let from = text("from", "URI", "MongoDB's connection string, or @FILE that contains it.");
    let to =
        text("to", "URI", "Quire's connection string, or @FILE that contains it.").required(true);
    let include = list("include", "Namespaces such as shop,crm.users,logs.2026*. [default: all]");
    let exclude = list("exclude", "Namespaces to leave out.");
    let start_arguments = [from.clone().required(true), to.clone(), include, exclude.clone()];

    let check = Command::new("check")
        .about("List what would prevent a migration from MongoDB.")
        .args(&start_arguments)
        .after_help(example("migrate check --from mongodb://mongo1 --to mongodb://quire1"));

    let status = Command::new("status")
        .about("Show the progress of a migration.")
        .arg(&to)
        .after_help(example("migrate status --to mongodb://quire1"));

    let verify = Command::new("verify")
        .about("Compare data and query results with MongoDB.")
        .arg(&to)
        .arg(path("log", "MongoDB log file with queries to replay."))
        .after_help(example("migrate verify --to mongodb://quire1 --log mongod.log"));

    let cutover = Command::new("cutover")
        .about("Block writes in MongoDB and accept them in Quire.")
        .arg(&to)
        .arg(switch("back", "Preview: return from Quire to MongoDB."))
        .arg(switch("lock", "Also take MongoDB's fsync lock, which no user can bypass."))
        .arg(switch("force", "Ignore connected users who can bypass the write block."))
        .arg(switch("noWayBack", "Do not keep MongoDB up to date afterwards."))
        .after_help(example("migrate cutover --to mongodb://quire1"));

    let resume = Command::new("resume")
        .about("Continue after an error, or unlock MongoDB.")
        .args([&to, &from, &exclude])
        .arg(list("recopy", "Collections to copy again, or * for everything."))
        .arg(switch("unlock", "Release the fsync lock that the cut-over took."))
        .after_help(example("migrate resume --to mongodb://quire1 --recopy shop.orders"));

    let finish = Command::new("finish")
        .about("End a migration and remove MongoDB's credentials.")
        .arg(&to)
        .arg(switch("force", "Abandon the migration without a cut-over."))
        .after_help(example("migrate finish --to mongodb://quire1"));

    // Without an action, `migrate` starts a migration.
    Command::new("migrate")
        .about("Copy a running MongoDB into Quire and follow its writes.")
        .args(start_arguments)
        .args_conflicts_with_subcommands(true)
        .subcommands([check, status, verify, cutover, resume, finish])
        .after_help(example("migrate --from mongodb://mongo1 --to mongodb://quire1"))
}

fn completions() -> Command {
    let shell = Arg::new("shell")
        .value_name("SHELL")
        .value_parser(value_parser!(Shell))
        .help("The shell that will load the script.")
        .required(true);

    Command::new("completions")
        .about("Print a shell completion script.")
        .arg(shell)
        .after_help(example("completions fish > ~/.config/fish/completions/quired.fish"))
}

fn man() -> Command {
    Command::new("man").about("Print the man page.").after_help(example("man | man -l -"))
}

fn example(arguments: &str) -> String {
    format!("Example:\n  quired {arguments}")
}

/// Declares a flag without a value.
pub(crate) fn switch(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).help(help).action(ArgAction::SetTrue)
}

/// Declares a flag whose value is a `String`.
fn text(name: &'static str, value_name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).help(help).value_name(value_name)
}

/// Declares a flag whose value is a `PathBuf`.
pub(crate) fn path(name: &'static str, help: &'static str) -> Arg {
    text(name, "PATH", help).value_parser(value_parser!(PathBuf))
}

/// Declares a flag whose values are `String`s, separated by commas.
fn list(name: &'static str, help: &'static str) -> Arg {
    text(name, "LIST", help).value_delimiter(',')
}
