//! The log verbosity parameters. `logLevel` is an alias of the root of `logComponentVerbosity`.

use super::table::{InvalidParameterValue, to_integer};
use quire_bson::{Bson, Document, doc};
use std::collections::BTreeMap;

pub(super) const COMPONENTS: &str = "logComponentVerbosity";
pub(super) const LEVEL: &str = "logLevel";
pub(super) const LEVEL_MAX: i32 = 5;

/// The log components and their children. Each defaults to -1, which inherits the parent's
/// verbosity.
const TREE: &[(&str, &[&str])] = &[
    ("accessControl", &[]),
    ("assert", &[]),
    ("command", &[]),
    ("control", &[]),
    ("executor", &[]),
    ("ftdc", &[]),
    ("geo", &[]),
    ("index", &[]),
    ("network", &["asio", "bridge", "connectionPool"]),
    ("query", &["rejected"]),
    ("queryStats", &[]),
    ("replication", &["election", "heartbeats", "initialSync", "rollback"]),
    ("sharding", &[]),
    ("storage", &["journal", "recovery", "wt"]),
    ("test", &[]),
    ("transaction", &[]),
    ("write", &[]),
];

pub(super) fn defaults() -> Bson {
    let mut tree = doc! { "verbosity": 0 };
    for (name, children) in TREE {
        let mut component = doc! { "verbosity": -1 };
        for child in *children {
            component.insert(*child, doc! { "verbosity": -1 });
        }
        tree.insert(*name, component);
    }
    Bson::Document(tree)
}

/// Validates a `logComponentVerbosity` value, which may omit components, and normalises each level
/// to `{verbosity: n}`.
pub(super) fn accept(value: &Bson) -> Result<Bson, InvalidParameterValue> {
    let Bson::Document(requested) = value else {
        return Err(InvalidParameterValue::new(format!(
            "{COMPONENTS} must be a document, not {value}"
        )));
    };
    let mut tree = Document::new();
    for (name, level) in requested {
        if name == "verbosity" {
            tree.insert(name, accept_level(name, level)?);
            continue;
        }
        let Some((_, children)) = TREE.iter().find(|(known, _)| known == name) else {
            return Err(invalid_component(name));
        };
        tree.insert(name, accept_component(name, level, children)?);
    }
    Ok(Bson::Document(tree))
}

fn accept_component(
    path: &str,
    value: &Bson,
    children: &[&str],
) -> Result<Document, InvalidParameterValue> {
    let Bson::Document(requested) = value else {
        return Ok(doc! { "verbosity": accept_level(path, value)? });
    };
    let mut component = Document::new();
    for (name, level) in requested {
        if name == "verbosity" {
            component.insert(name, accept_level(path, level)?);
        } else if children.contains(&name.as_str()) {
            let path = format!("{path}.{name}");
            component.insert(name, accept_component(&path, level, &[])?);
        } else {
            return Err(invalid_component(&format!("{path}.{name}")));
        }
    }
    Ok(component)
}

fn accept_level(path: &str, value: &Bson) -> Result<i32, InvalidParameterValue> {
    let level = to_integer(value).filter(|level| (-1..=i64::from(LEVEL_MAX)).contains(level));
    level.and_then(|level| i32::try_from(level).ok()).ok_or_else(|| {
        InvalidParameterValue::new(format!(
            "Expected {path} to be a number between -1 and {LEVEL_MAX}, but found {value}"
        ))
    })
}

fn invalid_component(path: &str) -> InvalidParameterValue {
    InvalidParameterValue::new(format!("Invalid component name specified: {path}"))
}

pub(super) fn merged(current: Option<Bson>, requested: Bson) -> Bson {
    let mut tree = match current.unwrap_or_else(defaults) {
        Bson::Document(tree) => tree,
        _ => Document::new(),
    };
    if let Bson::Document(requested) = requested {
        merge_into(&mut tree, requested);
    }
    Bson::Document(tree)
}

/// Merges the requested log verbosity levels into the component tree. The recursion is bounded,
/// because the request was validated against the fixed tree.
fn merge_into(tree: &mut Document, requested: Document) {
    for (name, value) in requested {
        match (tree.get_mut(&name), value) {
            (Some(Bson::Document(inner)), Bson::Document(value)) => merge_into(inner, value),
            (_, value) => {
                tree.insert(name, value);
            }
        }
    }
}

/// Keeps `logLevel` and the root of `logComponentVerbosity` in sync.
pub(super) fn sync_aliases(values: &mut BTreeMap<String, Bson>, name: &str, value: &Bson) {
    match (name, value) {
        (LEVEL, level) => {
            if let Some(Bson::Document(tree)) = values.get_mut(COMPONENTS) {
                tree.insert("verbosity", level.clone());
            }
        }
        (COMPONENTS, Bson::Document(tree)) => {
            if let Some(level) = tree.get("verbosity") {
                values.insert(LEVEL.to_owned(), level.clone());
            }
        }
        _ => {}
    }
}

pub struct Levels(Vec<(String, i32)>);

impl Levels {
    /// Returns the log verbosity levels that a parameter value sets, or `None` if the parameter
    /// does not control verbosity.
    pub fn of(name: &str, value: &Bson) -> Option<Levels> {
        let mut levels = Vec::new();
        match (name, value) {
            (LEVEL, Bson::Int32(level)) => levels.push((String::new(), *level)),
            (COMPONENTS, Bson::Document(tree)) => collect(tree, "", &mut levels),
            _ => return None,
        }
        Some(Levels(levels))
    }

    /// Yields each component's path (empty for the root) and its level (`None` to inherit).
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<u8>)> {
        self.0.iter().map(|(path, level)| (path.as_str(), u8::try_from(*level).ok()))
    }
}

fn collect(tree: &Document, path: &str, levels: &mut Vec<(String, i32)>) {
    for (name, value) in tree {
        match value {
            Bson::Document(inner) if path.is_empty() => collect(inner, name, levels),
            Bson::Document(inner) => collect(inner, &format!("{path}.{name}"), levels),
            Bson::Int32(level) if name == "verbosity" => levels.push((path.to_owned(), *level)),
            _ => {}
        }
    }
}
