//! Who searches for a type finds it: no two types that leave their modules share a name.
//!
//! A type that stays in its module may be called as shortly as one likes, since everybody who reads its
//! name sees which it is.

use std::collections::BTreeMap;

use crate::sources::files;

const KINDS: [&str; 5] = ["struct", "enum", "trait", "type", "union"];

#[test]
fn every_type_that_leaves_its_module_has_a_name_of_its_own() {
    let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
    // Packages for others are searched by others.
    let ours = files("rs").into_iter().filter(|(path, _)| !path.starts_with("deploy/packages/"));
    for (path, text) in ours {
        for name in text.lines().filter_map(shared_type) {
            places.entry(name.to_owned()).or_default().push(path.clone());
        }
    }
    let shared: Vec<String> = places
        .iter()
        .filter(|(_, paths)| paths.len() > 1)
        .map(|(name, paths)| format!("{name}: {}", paths.join(", ")))
        .collect();
    assert!(shared.is_empty(), "types of the same name:\n{}", shared.join("\n"));
}

/// The name of the type that a line defines for others than its module.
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
fn a_definition_is_told_from_what_looks_like_one() {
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
