//! Runs golden scripts and compares their output with the recorded output.

use std::fs;
use std::path::Path;

const INDENT: &str = "    ";

/// Runs every script in `folder`, each with a fresh interpreter.
pub fn check_all<R: FnMut(&str) -> String>(folder: &str, new_interpreter: impl Fn() -> R) {
    // Read `CARGO_MANIFEST_DIR` at run time, because the test binary may have been compiled in
    // another checkout.
    let tests = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    let folder = Path::new(&tests).join("golden").join(folder);
    let scripts =
        fs::read_dir(&folder).expect("a folder of scripts").map(|entry| entry.unwrap().path());
    let scripts: Vec<_> =
        scripts.filter(|path| path.extension().is_some_and(|e| e == "txt")).collect();
    assert!(!scripts.is_empty(), "{} has no scripts", folder.display());
    for path in scripts {
        let before = fs::read_to_string(&path).expect("UTF-8");
        let now = regenerated(&before, new_interpreter());
        if std::env::var_os("QUIRE_UPDATE").is_some() {
            fs::write(&path, now).expect("written");
            continue;
        }
        let differs = before.lines().zip(now.lines()).position(|(before, now)| before != now);
        let line = differs.unwrap_or_else(|| before.lines().count().min(now.lines().count()));
        assert!(
            before == now,
            "{}:{} differs; the output is now\n{}\nTo accept the change, run QUIRE_UPDATE=1 cargo \
             test --test golden",
            path.display(),
            line + 1,
            now.lines().skip(line.saturating_sub(2)).take(6).collect::<Vec<_>>().join("\n")
        );
    }
}

/// Returns the script with regenerated output. Lines starting with `> ` are commands, indented
/// lines are output, and all others are comments.
fn regenerated(script: &str, mut run: impl FnMut(&str) -> String) -> String {
    let mut regenerated = String::new();
    let mut add = |indent: &str, line: &str| regenerated.extend([indent, line, "\n"]);
    for line in script.lines().filter(|line| !line.starts_with(INDENT)) {
        add("", line);
        if let Some(command) = line.strip_prefix("> ") {
            run(command).lines().for_each(|line| add(INDENT, line));
        }
    }
    regenerated
}

#[test]
fn regeneration_replaces_only_output_lines() {
    let script = "# Words\n\n> a\n    old\n    older\n> b\n";
    let now = regenerated(script, |command| format!("{command}1\n{command}2\n"));
    assert_eq!(now, "# Words\n\n> a\n    a1\n    a2\n> b\n    b1\n    b2\n");
}
