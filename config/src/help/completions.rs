//! Completion scripts for bash, zsh and fish.
//!
//! Each script matches the words before the cursor against the same glob patterns, offers the
//! candidates of the first match, and otherwise completes file names.

use std::fmt::Write as _;

use super::entries::{self, COMPATIBILITY, HelpEntry};
use crate::subcommands::{self, SHELLS, SUBCOMMANDS};

const BASH: &str = r#"_quired() {
    local candidates
    case " ${COMP_WORDS[*]:1:COMP_CWORD-1}" in
@CASES@    esac
    mapfile -t COMPREPLY < <(compgen -W "$candidates" -- "${COMP_WORDS[COMP_CWORD]}")
}
complete -o default -F _quired quired
"#;

const ZSH: &str = r#"#compdef quired
local candidates
case " ${words[2,CURRENT-1]}" in
@CASES@esac
compadd -- ${=candidates} || _files
"#;

const FISH: &str = r#"function __quired_candidates
    set -l words (commandline -opc)
    set -e words[1]
    switch " $words"
@CASES@    end
end
complete -c quired -a '(__quired_candidates)'
"#;

/// Returns the script for a shell, or `None` if the shell is not supported.
pub(crate) fn script(shell: &str) -> Option<String> {
    let template = match shell {
        "bash" => BASH,
        "zsh" => ZSH,
        "fish" => FISH,
        _ => return None,
    };
    let mut cases = String::new();
    for (pattern, words) in rules() {
        let _ = match shell {
            "fish" => writeln!(cases, "    case '{pattern}'; string split -n -- ' ' '{words}'"),
            _ => writeln!(cases, "    {}) candidates='{words}' ;;", pattern.replace(' ', "\\ ")),
        };
    }
    Some(template.replace("@CASES@", &cases))
}

/// Returns glob patterns with their space-separated candidates. The patterns match a space followed
/// by the arguments before the cursor.
fn rules() -> Vec<(String, String)> {
    let mut server = entries::of_server();
    server.retain(|entry| entry.group != COMPATIBILITY);
    let first_words = subcommands::first_words().join(" ");
    let mut rules = vec![
        (" ".to_owned(), format!("{first_words} {}", flag_names(&server))),
        (" backup".to_owned(), subcommands::actions("backup").join(" ")),
        (
            " migrate".to_owned(),
            format!("{} --from --to", subcommands::actions("migrate").join(" ")),
        ),
        (" completions".to_owned(), SHELLS.join(" ")),
        ("* -f".to_owned(), String::new()),
    ];
    let scopes = SUBCOMMANDS
        .iter()
        .map(|command| (format!(" {}*", command.name), entries::of_subcommand(command)));
    for (pattern, group) in scopes.chain([("*".to_owned(), server)]) {
        for entry in &group {
            if !entry.placeholder.is_empty() && !entry.placeholder.starts_with('[') {
                rules.push((format!("{pattern} --{}", entry.name), entry.choices.join(" ")));
            }
        }
        rules.push((pattern, flag_names(&group)));
    }
    rules
}

fn flag_names(group: &[HelpEntry]) -> String {
    group.iter().map(|entry| format!("--{}", entry.name)).collect::<Vec<_>>().join(" ")
}
