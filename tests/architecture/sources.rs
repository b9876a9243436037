//! Source file conventions: a module comment, a length limit, no placeholders and no
//! machine-specific paths.

use std::fs;
use std::path::Path;

use crate::root;

/// Maximum file length. Most files should stay below 500 lines.
const LINES_MAX: usize = 900;

/// Directories with generated or third-party content.
const SKIPPED: &[&str] = &["target", "node_modules", "data", "corpus", "artifacts"];

pub(crate) fn files(extension: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    collect(&root(), extension, &mut found);
    found.sort();
    assert!(!found.is_empty(), "no .{extension} file was found");
    found
}

fn collect(directory: &Path, extension: &str, found: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(directory).expect("readable") {
        let path = entry.expect("readable").path();
        let name = path.file_name().expect("a name").to_string_lossy();
        if path.is_dir() {
            if !SKIPPED.contains(&&*name) && (!name.starts_with('.') || name == ".ci") {
                collect(&path, extension, found);
            }
        } else if path.extension().is_some_and(|own| own == extension) {
            let text = fs::read_to_string(&path).expect("UTF-8");
            let within = path.strip_prefix(root()).expect("within").to_string_lossy().into_owned();
            found.push((within, text));
        }
    }
}

#[test]
fn every_module_has_doc_comment() {
    let silent: Vec<String> = files("rs")
        .into_iter()
        .filter(|(path, _)| !path.ends_with("/tests.rs"))
        .filter(|(_, text)| {
            let first = text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
            // A comment that only names the crate does not count.
            !first.starts_with("//! ") || first.starts_with("//! quire")
        })
        .map(|(path, _)| path)
        .collect();
    assert!(silent.is_empty(), "no opening `//!` sentence: {silent:#?}");
}

#[test]
fn files_stay_within_line_limit() {
    let long: Vec<String> = files("rs")
        .into_iter()
        .map(|(path, text)| (path, text.lines().count()))
        .filter(|(_, lines)| *lines > LINES_MAX)
        .map(|(path, lines)| format!("{path}: {lines} lines"))
        .collect();
    assert!(long.is_empty(), "{long:#?}");
}

#[test]
fn no_placeholders_or_ignored_tests() {
    // Built at run time so that this file does not match its own patterns.
    let banned: Vec<String> = ["todo", "unimplemented", "dbg"]
        .iter()
        .map(|name| format!("{name}!("))
        .chain([format!("#[{}]", "ignore"), format!("#[{} ", "ignore")])
        .collect();
    let mut found = Vec::new();
    for (path, text) in files("rs") {
        for (number, line) in text.lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            if banned.iter().any(|word| code.contains(word.as_str())) {
                found.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn no_machine_specific_paths() {
    let prefixes: Vec<String> = [["/wo", "rk/"], ["/tmp/", "wt-"], ["/ho", "me/"], ["/ro", "ot/"]]
        .map(|halves| halves.concat())
        .into();
    let mut found = Vec::new();
    for extension in ["rs", "toml", "md", "py", "js", "conf", "service", "json"] {
        for (path, text) in files(extension) {
            for (number, line) in text.lines().enumerate() {
                if prefixes.iter().any(|prefix| line.contains(prefix.as_str())) {
                    found.push(format!("{path}:{}: {}", number + 1, line.trim()));
                }
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn module_names_are_not_generic() {
    let empty = ["utils", "util", "common", "helpers", "helper", "manager", "misc"];
    for (path, _) in files("rs") {
        let stem = Path::new(&path).file_stem().expect("a name").to_string_lossy().into_owned();
        assert!(!empty.contains(&stem.as_str()), "{path}");
    }
}

/// The concurrency control code must use no locks, clocks, threads or randomness, so that the
/// simulator can replay it from a seed.
#[test]
fn concurrency_control_is_deterministic() {
    const FORBIDDEN: &[&str] = &[
        "parking_lot",
        "Mutex",
        "sync::atomic",
        "Instant",
        "SystemTime",
        "thread",
        "async ",
        "Signal",
        "Random",
        "quire_consensus",
        "crate::sequencer",
    ];
    let core = |path: &str| path.starts_with("server/query/execution/src/concurrency");
    let own =
        files("rs").into_iter().filter(|(path, _)| core(path) && !path.ends_with("/tests.rs"));
    let mut found = Vec::new();
    for (path, text) in own {
        for (number, line) in text.lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            if FORBIDDEN.iter().any(|word| code.contains(word)) {
                found.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn deploy_contains_no_rust() {
    for (path, _) in files("rs") {
        assert!(!path.starts_with("deploy/"), "{path}");
    }
}
