//! Selects the namespaces to migrate, by the operator's `--include` and `--exclude` patterns.

use quire_documents::Namespace;
use quire_errors::{CommandError, Result};
use serde::{Deserialize, Serialize};

/// The database in MongoDB where reverse replication records how much of Quire's log it has
/// applied.
pub(crate) const POSITION_DATABASE: &str = "quire_migration";

/// The databases that are never migrated, whatever the patterns say.
const INTERNAL_DATABASES: &[&str] = &["config", "local", POSITION_DATABASE];

/// The include and exclude patterns that decide which namespaces are migrated.
///
/// A pattern is `database` or `database.collection`, and either name may end with `*`. Exclusion
/// takes precedence. The field names are part of the stored format.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamespaceFilter {
    include: Vec<String>,
    exclude: Vec<String>,
}

impl NamespaceFilter {
    /// Validates the patterns and creates a filter. An empty `include` list includes everything.
    pub fn new(include: Vec<String>, exclude: Vec<String>) -> Result<NamespaceFilter> {
        for pattern in include.iter().chain(&exclude) {
            if !Pattern::parse(pattern).is_valid() {
                return Err(CommandError::bad_value(format!(
                    "invalid namespace pattern '{pattern}': expected 'database' or \
                     'database.collection', with '*' only at the end of a name"
                )));
            }
        }

        Ok(NamespaceFilter { include, exclude })
    }

    /// Returns a copy of the filter with additional exclude patterns.
    pub(crate) fn excluding(&self, patterns: Vec<String>) -> Result<NamespaceFilter> {
        NamespaceFilter::new(self.include.clone(), [self.exclude.clone(), patterns].concat())
    }

    /// Returns whether the database may contain collections that are migrated.
    pub(crate) fn selects_database(&self, database: &str) -> bool {
        let is_included = self.include.is_empty()
            || parse_all(&self.include).any(|pattern| name_matches(pattern.database, database));
        let is_wholly_excluded = parse_all(&self.exclude)
            .any(|pattern| name_matches(pattern.database, database) && pattern.collection == "*");

        is_included && !is_wholly_excluded && !INTERNAL_DATABASES.contains(&database)
    }

    /// Returns whether the collection or view is migrated. The only system collection that can be
    /// selected is `system.js`; users and roles are copied separately.
    pub(crate) fn selects(&self, namespace: &Namespace) -> bool {
        let is_user_data = !namespace.is_system() || namespace.collection() == "system.js";
        let is_included = self.include.is_empty()
            || parse_all(&self.include).any(|pattern| pattern.matches(namespace));

        self.selects_database(namespace.database())
            && is_user_data
            && is_included
            && !self.excludes(namespace)
    }

    /// Returns whether an exclude pattern matches the namespace.
    pub(crate) fn excludes(&self, namespace: &Namespace) -> bool {
        parse_all(&self.exclude).any(|pattern| pattern.matches(namespace))
    }
}

/// An include or exclude pattern, split at its first dot.
struct Pattern<'a> {
    database: &'a str,
    collection: &'a str,
}

impl Pattern<'_> {
    fn parse(text: &str) -> Pattern<'_> {
        let (database, collection) = text.split_once('.').unwrap_or((text, "*"));
        Pattern { database, collection }
    }

    fn is_valid(&self) -> bool {
        [self.database, self.collection].into_iter().all(|name| {
            let prefix = name.strip_suffix('*').unwrap_or(name);
            !name.is_empty() && !prefix.contains('*')
        })
    }

    fn matches(&self, namespace: &Namespace) -> bool {
        name_matches(self.database, namespace.database())
            && name_matches(self.collection, namespace.collection())
    }
}

fn parse_all(patterns: &[String]) -> impl Iterator<Item = Pattern<'_>> {
    patterns.iter().map(|text| Pattern::parse(text))
}

fn name_matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => pattern == name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(include: &[&str], exclude: &[&str]) -> Result<NamespaceFilter> {
        let owned = |patterns: &[&str]| patterns.iter().map(ToString::to_string).collect();
        NamespaceFilter::new(owned(include), owned(exclude))
    }

    fn selects(filter: &NamespaceFilter, name: &str) -> bool {
        filter.selects(&Namespace::parse(name).unwrap())
    }

    #[test]
    fn empty_filter_selects_only_user_data() {
        let filter = NamespaceFilter::default();
        for name in ["shop.orders", "admin.notes", "shop.system.js"] {
            assert!(selects(&filter, name), "{name}");
        }
        for name in ["config.c", "local.c", "quire_migration.position", "admin.system.users"] {
            assert!(!selects(&filter, name), "{name}");
        }
    }

    #[test]
    fn exclusion_overrides_inclusion() {
        let filter = filter(&["shop*", "crm.a.b"], &["shop.tmp*", "shop_old"]).unwrap();
        for name in ["shop.orders", "shop2.tmp", "crm.a.b"] {
            assert!(selects(&filter, name), "{name}");
        }
        for name in ["shop.tmp1", "shop_old.orders", "crm.a", "other.orders"] {
            assert!(!selects(&filter, name), "{name}");
        }

        assert!(filter.selects_database("shop"));
        assert!(!filter.selects_database("shop_old"));
    }

    #[test]
    fn empty_names_and_inner_wildcards_are_rejected() {
        for pattern in ["", "shop.", ".orders", "s*p", "shop.*s", "**"] {
            assert!(filter(&[pattern], &[]).is_err(), "{pattern}");
            assert!(filter(&[], &[pattern]).is_err(), "{pattern}");
        }
    }
}
