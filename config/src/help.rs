//! Generates `--help`, the shell completions and the man page from the tables of settings and
//! subcommands.

pub(crate) mod completions;
pub(crate) mod entries;
pub(crate) mod man_page;

use std::fmt::Write as _;

use crate::subcommands::{SUBCOMMANDS, Subcommand};
use entries::{COMPATIBILITY, HelpEntry};

const SUMMARY: &str = "a document database that is compatible with MongoDB";
const EXAMPLE: &str = "mkdir -p data && quired --dbpath data --httpPort 9216";

const LINE_WIDTH: usize = 80;
const LABEL_WIDTH: usize = 26;

/// Returns the text of `--help`, or of `--help-all` if `all` is set.
pub(crate) fn for_server(all: bool) -> String {
    let mut text = format!(
        "Quire is {SUMMARY}.\n\nUsage: quired [options]\n       quired COMMAND [arguments]\n\n\
         Example:\n  {EXAMPLE}\n"
    );
    for (position, (title, group)) in entries::groups().into_iter().enumerate() {
        if all || title != COMPATIBILITY {
            push_group(&mut text, title, &group);
        }
        if position == 0 {
            text.push_str("\nCommands (see quired COMMAND --help):\n");
            for command in SUBCOMMANDS {
                push_row(&mut text, command.name, command.summary);
            }
        }
    }
    if !all {
        text.push_str(
            "\nRun 'quired --help-all' to include mongod's legacy and unsupported flags.\n",
        );
    }
    text
}

pub(crate) fn for_subcommand(command: &Subcommand) -> String {
    let Subcommand { name, summary, example, .. } = command;
    let usage = command.usage();
    let mut text = format!("{summary}\n\nUsage: {usage}\n\nExample:\n  quired {name} {example}\n");
    if !command.flags.is_empty() {
        push_group(&mut text, "Options", &entries::of_subcommand(command));
    }
    text
}

fn push_group(text: &mut String, title: &str, group: &[HelpEntry]) {
    let _ = writeln!(text, "\n{title}:");
    for entry in group {
        push_row(text, &entry.label(), &entry.description);
    }
}

/// Appends a label and its word-wrapped description, which starts on the next line if the label is
/// too long for its column.
fn push_row(text: &mut String, label: &str, description: &str) {
    let mut line = format!("{:<LABEL_WIDTH$}", format!("  {label}"));
    for (position, word) in description.split(' ').enumerate() {
        if line.len() + word.len() >= LINE_WIDTH || (position == 0 && !line.ends_with(' ')) {
            let _ = writeln!(text, "{line}");
            line = " ".repeat(LABEL_WIDTH);
        }
        line.push(' ');
        line.push_str(word);
    }
    let _ = writeln!(text, "{line}");
}

#[cfg(test)]
mod tests;
