//! Tests of the help, spelling suggestions, completions and man page.

use std::ffi::OsString;
use std::process::Command;

use super::FlagSelection;
use crate::{Launch, ProcessInputs, SETTINGS, load, subcommands};

/// Returns the text or the error message that a command line prints.
fn output(line: &str) -> String {
    output_as("quired", line)
}

fn output_as(program: &str, line: &str) -> String {
    let argv = format!("{program} {line}").split(' ').map(OsString::from).collect();
    match load(ProcessInputs { argv, environment: Vec::new(), read_file: &|_| Ok(String::new()) }) {
        Ok(Launch::Print(text)) => text,
        Ok(other) => panic!("{line}: {other:?}"),
        Err(error) => error.message,
    }
}

fn unwrapped(line: &str) -> String {
    output(line).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn clap_declarations_are_consistent() {
    super::command(FlagSelection::All).debug_assert();
}

#[test]
fn help_fits_on_two_screens() {
    let help = output("--help");
    assert!(help.lines().count() <= 48, "{help}");
    assert!(help.lines().all(|line| line.len() <= 80), "{help}");

    assert!(help.contains("quired --help-all"), "{help}");
    for name in subcommands::names() {
        assert!(help.contains(&format!("\n  {name} ")), "{name}: {help}");
    }
    assert_eq!(output("help"), help);
}

#[test]
fn help_starts_with_common_flags_and_omits_compatibility_flags() {
    assert_eq!(super::server_flags::select(FlagSelection::Common).len(), 14);

    let help = unwrapped("--help");
    assert!(
        help.contains("Options: --dbpath <PATH> Data directory. [default: /data/db]"),
        "{help}"
    );
    for flag in ["--nojournal", "--sslMode", "--syslog"] {
        assert!(!help.contains(flag), "{flag}");
    }
}

#[test]
fn help_as_mongod_lists_every_flag_for_mlaunch() {
    let help = output_as("/usr/bin/mongod", "--help");
    let first_words: Vec<_> =
        help.lines().filter_map(|line| line.split_whitespace().next()).collect();

    for flag in SETTINGS.iter().flat_map(|setting| setting.flags) {
        assert!(first_words.contains(&format!("--{}", flag.name).as_str()), "{}", flag.name);
    }
}

#[test]
fn full_help_describes_switches() {
    let help = unwrapped("--help-all");
    for fragment in [
        "--nounixsocket Do not listen on a Unix domain socket.",
        "--noauth Do not require clients to authenticate.",
        "--bind_ip_all Same as net.bindIp: *.",
        "--auditDestination",
    ] {
        assert!(help.contains(fragment), "{fragment}: {help}");
    }
}

#[test]
fn full_help_man_page_and_reference_list_every_flag() {
    let (help, page, reference) = (unwrapped("--help-all"), output("man"), crate::markdown_table());
    for name in SETTINGS.iter().flat_map(|setting| setting.flags).map(|flag| flag.name) {
        assert!(help.contains(&format!(" --{name} ")), "{name}");
        assert!(page.contains(&format!("--{name}").replace('-', "\\-")), "{name}");
        assert!(reference.contains(&format!("`--{name}`")), "{name}");
    }
    for markdown in ["*Accepted", "*Rejected", "`"] {
        assert!(!help.contains(markdown), "{markdown}");
    }
    assert!(output("--help-all").lines().all(|line| line.len() <= super::LINE_WIDTH));
}

#[test]
fn each_subcommand_has_its_own_help() {
    let page = output("man");
    let check = |name: &str, command: &clap::Command| {
        let help = output(&format!("{name} --help"));
        assert!(help.starts_with(&command.get_about().unwrap().to_string()), "{help}");
        assert!(help.contains(&format!("Usage: quired {name}")), "{help}");
        assert_eq!(output(&format!("{name} -h")), help);
        assert_eq!(output(&format!("help {name}")), help);
        assert!(page.contains(&format!(".SH QUIRED {}\n", name.to_uppercase())), "{name}");
    };

    for command in subcommands::all() {
        check(command.get_name(), &command);
        for action in command.get_subcommands() {
            check(&format!("{command} {action}"), action);
        }
    }
}

#[test]
fn errors_do_not_quote_passwords() {
    for line in [
        "URI",
        "help URI",
        "completions URI",
        "backup URI",
        "backup list URI",
        "backup list a URI",
        "restore --URI",
        "restore a --dbpath b --bucketUrl URI",
        "migrate URI",
        "migrate --to q URI",
        "migrate --form=URI",
        "migrate --to URI --to URI",
        "migrate status URI",
        "migrate status -- URI",
        "migrate status --to @URI",
        "migrate cutover --back=URI",
    ] {
        let message = output(&line.replace("URI", "mongodb://ada:hunter2@db/?tls=true"));
        assert!(!message.contains("hunter2"), "{line}: {message}");
    }
}

#[test]
fn mistyped_names_get_a_suggestion() {
    for (line, name) in [
        ("--prot 1", "--port"),
        ("--dbPath=a", "--dbpath"),
        ("--hlep", "--help"),
        ("restor a", "restore"),
    ] {
        assert!(output(line).contains(&format!("did you mean '{name}'?")), "{}", output(line));
    }
    for (line, name) in [("backup verfy a", "verify"), ("restore a --dbpth b", "--dbpath")] {
        assert!(output(line).contains(&format!("exists: '{name}'")), "{}", output(line));
    }
    for line in ["--nonsense", "--quiet restore", "restore --stateHash=1"] {
        assert!(!output(line).contains("did you mean"), "{}", output(line));
    }
}

#[test]
fn completions_offer_subcommands_flags_and_values() {
    for shell in ["bash", "zsh", "fish"] {
        assert!(output(&format!("completions {shell}")).contains("dbpath"), "{shell}");
    }
    for (typed, expected) in [
        ("res", "restore"),
        ("backup verify a --t", "--tempDir"),
        ("--quiet --dbp", "--dbpath"),
        ("--tlsMode r", "requireTLS"),
    ] {
        let script = format!(
            "{}COMP_WORDS=(quired {typed}); COMP_CWORD={}; \
             _quired quired ${{COMP_WORDS[-1]}} ${{COMP_WORDS[-2]}}; echo ${{COMPREPLY[*]}}",
            output("completions bash"),
            typed.split(' ').count()
        );
        let result = Command::new("bash").arg("-c").arg(script).output().expect("bash");
        assert_eq!(String::from_utf8_lossy(&result.stdout).trim(), expected, "{typed}");
    }
}
