//! Checks that the documentation matches the code: the settings table, fail points, crates, the
//! sample configuration and the top-level directory.

use std::ffi::OsString;
use std::{fs, io};

use quire_config::{Launch, ProcessInputs};

use crate::root;
use crate::sources::files;

const BEGIN: &str = "<!-- settings: begin -->\n";
const END: &str = "<!-- settings: end -->";

#[test]
fn settings_table_is_up_to_date() {
    let path = root().join("docs/src/reference/settings.md");
    let readme = fs::read_to_string(&path).expect("docs/src/reference/settings.md");
    let (before, rest) = readme.split_once(BEGIN).expect("the table's start marker");
    let (table, after) = rest.split_once(END).expect("the table's end marker");
    let wanted = quire_config::markdown_table();
    if std::env::var_os("QUIRE_UPDATE").is_some() {
        fs::write(&path, format!("{before}{BEGIN}{wanted}{END}{after}")).expect("written");
        return;
    }
    assert!(
        table == wanted,
        "docs/src/reference/settings.md is out of date; run QUIRE_UPDATE=1 cargo test --test architecture"
    );
}

#[test]
fn every_fail_point_has_documented_example() {
    let page = fs::read_to_string(root().join("docs/src/testing/fail-points.md")).expect("a page");
    for known in quire_failpoints::registered() {
        let example = format!("point(\"{}\",", known.name);
        assert!(page.contains(&example), "{} has no example", known.name);
    }
}

#[test]
fn architecture_document_lists_every_crate() {
    let page = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("a page");
    for (manifest, _) in files("toml") {
        let Some(directory) = manifest.strip_suffix("/Cargo.toml") else { continue };
        let is_shipped = ["config", "server", "storage", "wire"]
            .iter()
            .any(|layer| directory.starts_with(layer));
        let is_mentioned = page.contains(&format!("`{directory}`"));
        assert!(!is_shipped || is_mentioned, "ARCHITECTURE.md does not mention {directory}");
    }
}

#[test]
fn sample_configuration_loads_without_warnings() {
    let sample = root().join("deploy/mongod.conf");
    let argv = ["quired".into(), "--config".into(), sample.into_os_string()];
    let read_file = |path: &std::path::Path| -> io::Result<String> { fs::read_to_string(path) };
    let source =
        ProcessInputs { argv: argv.to_vec(), environment: Vec::new(), read_file: &read_file };
    match quire_config::load(source) {
        Ok(Launch::Run(settings)) => assert_eq!(settings.warnings, []),
        other => panic!("{other:?}"),
    }
}

#[test]
fn top_level_has_only_allowed_entries() {
    const ALLOWED: &[&str] = &[
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "Cargo.lock",
        "Cargo.toml",
        "LICENSE",
        "Makefile",
        "NOTICE",
        "README.md",
        "SECURITY.md",
        "clippy.toml",
        "config",
        "deny.toml",
        "deploy",
        "docs",
        "rust-toolchain.toml",
        "rustfmt.toml",
        "server",
        "storage",
        "tests",
        "wire",
    ];
    const IGNORED: &[&str] = &["data", "rs0", "target"];
    let unexpected: Vec<OsString> = fs::read_dir(root())
        .expect("readable")
        .map(|entry| entry.expect("readable").file_name())
        .filter(|name| {
            let name = name.to_string_lossy();
            !name.starts_with('.') && !ALLOWED.contains(&&*name) && !IGNORED.contains(&&*name)
        })
        .collect();
    assert!(unexpected.is_empty(), "{unexpected:?}");
}

#[test]
fn relative_links_and_source_paths_in_documents_exist() {
    const TOP_LEVEL: [&str; 7] =
        ["config/", "deploy/", "docs/", "server/", "storage/", "tests/", "wire/"];
    let mut broken = Vec::new();
    for (page, text) in files("md") {
        let directory = root().join(&page).with_file_name("");
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = if file.is_empty() { root().join(&page) } else { directory.join(file) };
            if !file.exists() || !anchor.is_empty() && !has_anchor(&file, anchor) {
                broken.push(format!("{page}: {target}"));
            }
        }
        let is_path = |code: &&str| {
            TOP_LEVEL.iter().any(|top| code.starts_with(top))
                && code.chars().all(|c| c.is_ascii_alphanumeric() || "/_-.".contains(c))
        };
        let missing = text.split('`').filter(is_path).filter(|path| !root().join(path).exists());
        broken.extend(missing.map(|path| format!("{page}: {path}")));
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

fn has_anchor(page: &std::path::Path, anchor: &str) -> bool {
    let text = fs::read_to_string(page).expect("a page");
    text.lines().filter(|line| line.starts_with('#')).any(|heading| {
        let title = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).eq(anchor.chars())
    })
}
