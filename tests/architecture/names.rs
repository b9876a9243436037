//! Checks that public type names are unique across the workspace, so that a search finds one
//! definition.
//!
//! Private types are exempt.

use std::collections::BTreeMap;

use crate::sources::files;

const KINDS: [&str; 5] = ["struct", "enum", "trait", "type", "union"];

#[test]
fn public_type_names_are_unique() {
    let mut definitions: BTreeMap<String, Vec<String>> = BTreeMap::new();
    // Skip the packages under `deploy/packages/`, which are published separately and may reuse type
    // names.
    let ours = files("rs").into_iter().filter(|(path, _)| !path.starts_with("deploy/packages/"));
    for (path, text) in ours {
        for name in text.lines().filter_map(shared_type) {
            definitions.entry(name.to_owned()).or_default().push(path.clone());
        }
    }
    let shared: Vec<String> = definitions
        .iter()
        .filter(|(_, paths)| paths.len() > 1)
        .map(|(name, paths)| format!("{name}: {}", paths.join(", ")))
        .collect();
    assert!(shared.is_empty(), "duplicate type names:\n{}", shared.join("\n"));
}

fn shared_type(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("pub")?;
    let rest = match rest.strip_prefix('(') {
        Some(rest) => rest.split_once(')')?.1,
        None => rest,
    };
    let (kind, rest) = rest.strip_prefix(' ')?.split_once(' ')?;
    KINDS.contains(&kind).then(|| rest.split(|c: char| !c.is_alphanumeric()).next())?
}

#[test]
fn public_type_definitions_are_recognised() {
    for (line, name) in [
        ("pub struct Entry {", Some("Entry")),
        ("pub(super) type Position = (u64, u64);", Some("Position")),
        ("pub(in crate::machine) enum Kind<'a> {", Some("Kind")),
        ("struct Own;", None),
        ("    pub struct Inner;", None),
        ("pub fn structure() {}", None),
        ("pub use other::Entry;", None),
    ] {
        assert_eq!(shared_type(line), name, "{line}");
    }
}
