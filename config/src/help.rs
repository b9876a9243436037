//! Generates the help, the shell completions and the man page with clap.
//!
//! clap only describes the server's flags. The `flags` module parses them, because it must follow
//! mongod's syntax and error messages.

pub(crate) mod man_page;
pub(crate) mod server_flags;

use clap::Command;
use clap_complete::Shell;

use crate::subcommands;

const PROGRAM: &str = "quired";
const EXAMPLE: &str = "Example: mkdir -p data && quired --dbpath data --httpPort 9216";
const LINE_WIDTH: usize = 80;

/// The server flags that a generated text includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FlagSelection {
    /// The most used flags, for `--help`.
    Common,
    /// All flags except mongod's legacy and unsupported ones, for completions.
    Supported,
    /// All flags, for `--help-all` and the man page.
    All,
}

/// Returns clap's description of the program: the subcommands and the selected server flags.
pub(crate) fn command(selection: FlagSelection) -> Command {
    let footer = match selection {
        FlagSelection::Common => format!("{EXAMPLE}\nRun 'quired --help-all' to list all flags."),
        FlagSelection::Supported | FlagSelection::All => EXAMPLE.to_owned(),
    };

    Command::new(PROGRAM)
        .bin_name(PROGRAM)
        .about("Quire, a document database that is compatible with MongoDB")
        .override_usage("quired [OPTIONS]\n       quired <COMMAND>")
        .term_width(LINE_WIDTH)
        .args(server_flags::select(selection))
        .subcommands(subcommands::all())
        .after_help(footer)
}

/// Returns the text of `--help`, or of `--help-all` if `all` is set.
pub(crate) fn for_server(all: bool) -> String {
    let selection = if all { FlagSelection::All } else { FlagSelection::Common };
    command(selection).render_help().to_string()
}

/// Returns the completion script for a shell.
pub(crate) fn completions(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(FlagSelection::Supported), PROGRAM, &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

#[cfg(test)]
mod tests;
