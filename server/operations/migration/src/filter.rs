//! Selects the namespaces that are migrated.

use quire_documents::Namespace;
use quire_errors::{CommandError, Result};
use serde::{Deserialize, Serialize};

/// The database in MongoDB that stores the position of the reverse replication.
pub(crate) const POSITION_DATABASE: &str = "quire_migration";

/// A pattern is `database` or `database.collection`; either name may end with `*`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct NamespaceFilter {
    include: Vec<String>,
    exclude: Vec<String>,
}

impl NamespaceFilter {
    /// An empty `include` selects everything.
    pub fn new(include: Vec<String>, exclude: Vec<String>) -> Result<NamespaceFilter> {
        for pattern in include.iter().chain(&exclude) {
            let is_invalid = |name: &str| {
                name.is_empty() || name.strip_suffix('*').unwrap_or(name).contains('*')
            };
            if pattern.splitn(2, '.').any(is_invalid) {
                return Err(CommandError::bad_value(format!(
                    "invalid namespace pattern '{pattern}': expected 'database' or \
                     'database.collection', with '*' only at the end of a name"
                )));
            }
        }
        Ok(NamespaceFilter { include, exclude })
    }

    pub(crate) fn excluding(&self, more: Vec<String>) -> Result<NamespaceFilter> {
        NamespaceFilter::new(self.include.clone(), [self.exclude.clone(), more].concat())
    }

    /// Returns whether the database may contain selected collections.
    pub(crate) fn selects_database(&self, database: &str) -> bool {
        let matches = |pattern: &String| name_matches(split(pattern).0, database);
        !["config", "local", POSITION_DATABASE].contains(&database)
            && (self.include.is_empty() || self.include.iter().any(matches))
            && !self.exclude.iter().any(|it| matches(it) && split(it).1 == "*")
    }

    pub(crate) fn selects(&self, namespace: &Namespace) -> bool {
        self.selects_database(namespace.database())
            && (!namespace.is_system() || namespace.collection() == "system.js")
            && (self.include.is_empty() || self.include.iter().any(|it| matches(it, namespace)))
            && !self.excludes(namespace)
    }

    pub(crate) fn excludes(&self, namespace: &Namespace) -> bool {
        self.exclude.iter().any(|pattern| matches(pattern, namespace))
    }
}

fn split(pattern: &str) -> (&str, &str) {
    pattern.split_once('.').unwrap_or((pattern, "*"))
}

fn name_matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}

fn matches(pattern: &str, namespace: &Namespace) -> bool {
    let (database, collection) = split(pattern);
    name_matches(database, namespace.database()) && name_matches(collection, namespace.collection())
}
