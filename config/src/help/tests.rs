//! Tests of the help, spelling suggestions, completions and man page.

use std::ffi::OsString;
use std::process::Command;

use crate::subcommands::{SHELLS, SUBCOMMANDS};
use crate::{Launch, ProcessInputs, SETTINGS, load};

/// Returns the text or the error message that a command line prints.
fn output(line: &str) -> String {
    let argv = format!("quired {line}").split(' ').map(OsString::from).collect();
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
fn help_starts_with_common_flags_and_omits_compatibility_flags() {
    assert_eq!(super::entries::groups()[0].1.len(), 10);
    let help = unwrapped("--help");
    for fragment in [
        "Common options: --dbpath PATH Data directory. [default: /data/db]",
        "--nounixsocket Do not listen on a Unix domain socket.",
        "--noauth Do not require clients to authenticate.",
        "--bind_ip_all Same as net.bindIp: *.",
        "--auditDestination",
    ] {
        assert!(help.contains(fragment), "{fragment}: {help}");
    }
    for flag in ["--nojournal", "--sslMode", "--syslog"] {
        assert!(!help.contains(flag), "{flag}");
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
    for command in SUBCOMMANDS {
        let help = output(&format!("{} --help", command.name));
        assert!(help.starts_with(command.summary), "{help}");
    }
    assert_eq!(output("backup -h").matches("Usage:").count(), 3);
}

#[test]
fn mistyped_names_get_a_suggestion() {
    for (line, name) in [
        ("--prot 1", "--port"),
        ("--dbPath=a", "--dbpath"),
        ("--hlep", "--help"),
        ("restor a", "restore"),
        ("backup verfy a", "verify"),
        ("restore a --dbpth b", "--dbpath"),
    ] {
        assert!(output(line).contains(&format!("did you mean '{name}'?")), "{}", output(line));
    }
    for line in ["--nonsense", "--quiet restore", "restore --stateHash=1"] {
        assert!(!output(line).contains("did you mean"), "{}", output(line));
    }
}

#[test]
fn completions_offer_subcommands_flags_and_values() {
    for shell in SHELLS {
        assert!(output(&format!("completions {shell}")).contains("--dbpath"), "{shell}");
    }
    for (typed, expected) in [
        ("res", "restore"),
        ("backup verify a --t", "--tempDir"),
        ("--quiet --dbp", "--dbpath"),
        ("--tlsMode r", "requireTLS"),
    ] {
        let script = format!(
            "{}COMP_WORDS=(quired {typed}); COMP_CWORD={}; _quired; echo ${{COMPREPLY[*]}}",
            output("completions bash"),
            typed.split(' ').count()
        );
        let result = Command::new("bash").arg("-c").arg(script).output().expect("bash");
        assert_eq!(String::from_utf8_lossy(&result.stdout).trim(), expected, "{typed}");
    }
}
