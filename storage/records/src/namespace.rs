//! Validation of database and collection names. Commands enforce further rules for `system.*`,
//! `local` and views.

use std::fmt;
use std::sync::Arc;

/// Maximum length of a database name, in bytes.
pub const DATABASE_BYTES_MAX: usize = 63;

/// Maximum length of `database.collection`, in bytes.
pub const NAMESPACE_BYTES_MAX: usize = 255;

/// A validated database and collection name. Cheap to clone, since every log entry carries one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Namespace {
    database: Arc<str>,
    collection: Arc<str>,
}

/// Why a name is invalid. Clients see the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NamespaceError {
    #[error("Invalid database name: '{0}'")]
    Database(String),
    #[error("Invalid namespace specified '{0}'")]
    Collection(String),
    #[error("Fully qualified namespace is too long. Namespace: {0} Max: {NAMESPACE_BYTES_MAX}")]
    TooLong(String),
}

impl Namespace {
    pub fn new(database: &str, collection: &str) -> Result<Namespace, NamespaceError> {
        let namespace = Namespace::for_lookup(database, collection)?;
        match collection.contains('$') {
            true => Err(NamespaceError::Collection(namespace.to_string())),
            false => Ok(namespace),
        }
    }

    /// Validates a name for looking up an existing collection. Unlike [`Namespace::new`] it allows
    /// `$`; such a name simply matches nothing.
    pub fn for_lookup(database: &str, collection: &str) -> Result<Namespace, NamespaceError> {
        check_database(database)?;
        if !is_collection_name(collection) {
            return Err(NamespaceError::Collection(format!("{database}.{collection}")));
        }
        if database.len() + 1 + collection.len() > NAMESPACE_BYTES_MAX {
            return Err(NamespaceError::TooLong(format!("{database}.{collection}")));
        }
        Ok(Namespace { database: database.into(), collection: collection.into() })
    }

    /// Parses `database.collection`, splitting at the first dot.
    pub fn parse(full: &str) -> Result<Namespace, NamespaceError> {
        let (database, collection) =
            full.split_once('.').ok_or_else(|| NamespaceError::Collection(full.to_owned()))?;
        Namespace::new(database, collection)
    }

    /// Returns a copy that shares no memory with this one.
    #[must_use]
    pub fn deep_clone(&self) -> Namespace {
        Namespace { database: self.database().into(), collection: self.collection().into() }
    }

    pub fn database(&self) -> &str {
        &self.database
    }

    pub fn collection(&self) -> &str {
        &self.collection
    }

    pub fn is_system(&self) -> bool {
        self.collection.starts_with("system.")
    }

    /// Returns whether this is a recognised system collection. Other `system.*` names cannot be
    /// created.
    pub fn is_known_system(&self) -> bool {
        const EVERYWHERE: [&str; 4] =
            ["system.views", "system.js", "system.profile", "system.users"];
        const IN_ADMIN: [&str; 5] = [
            "system.roles",
            "system.version",
            "system.keys",
            "system.new_users",
            "system.backup_users",
        ];
        let name = self.collection.as_ref();
        let in_database = match self.database.as_ref() {
            "admin" => IN_ADMIN.contains(&name),
            "config" => {
                ["system.sessions", "system.indexBuilds", "system.restoredBuckets"].contains(&name)
            }
            "local" => ["system.replset", "system.healthlog"].contains(&name),
            _ => false,
        };
        in_database || EVERYWHERE.contains(&name) || name.starts_with("system.buckets.")
    }
}

pub fn check_database(name: &str) -> Result<(), NamespaceError> {
    let is_forbidden = |byte| matches!(byte, b'/' | b'\\' | b'.' | b' ' | b'"' | b'$' | b'\0');
    let is_short = (1..=DATABASE_BYTES_MAX).contains(&name.len());
    let legal = is_short && !name.bytes().any(is_forbidden);
    if legal { Ok(()) } else { Err(NamespaceError::Database(name.to_owned())) }
}

fn is_collection_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains('\0')
}

impl fmt::Display for Namespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.collection)
    }
}

impl fmt::Debug for Namespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

#[cfg(test)]
mod tests {
    use super::{Namespace, NamespaceError};

    #[test]
    fn valid_names_split_at_first_dot() {
        for (full, database, collection) in [
            ("a.b", "a", "b"),
            ("a.b.", "a", "b."),
            ("a.b.c", "a", "b.c"),
            ("ü-1.fs.files", "ü-1", "fs.files"),
        ] {
            let namespace = Namespace::parse(full).unwrap();
            assert_eq!((namespace.database(), namespace.collection()), (database, collection));
            assert_eq!(namespace.to_string(), full);
        }
    }

    #[test]
    fn invalid_names_report_specific_error() {
        let long = "x".repeat(64);
        for (database, collection) in [("", "c"), ("a b", "c"), ("a$b", "c"), (long.as_str(), "c")]
        {
            let error = Namespace::new(database, collection).unwrap_err();
            assert!(matches!(error, NamespaceError::Database(_)), "{database}");
        }
        for collection in ["", ".a", "a$b", "a\0b"] {
            let error = Namespace::new("a", collection).unwrap_err();
            assert!(matches!(error, NamespaceError::Collection(_)), "{collection}");
        }
        assert!(Namespace::for_lookup("a", "a$b").is_ok());
        assert!(Namespace::for_lookup("a", ".a").is_err());
        assert!(Namespace::new("a", &"x".repeat(253)).is_ok());
        let error = Namespace::new("a", &"x".repeat(254)).unwrap_err();
        assert!(matches!(error, NamespaceError::TooLong(_)));
    }

    #[test]
    fn system_collections_depend_on_database() {
        for (full, system, known) in [
            ("admin.system.users", true, true),
            ("app.system.users", true, true),
            ("app.system.roles", true, false),
            ("app.system.views", true, true),
            ("app.system.buckets.weather", true, true),
            ("app.systems", false, false),
        ] {
            let namespace = Namespace::parse(full).unwrap();
            assert_eq!(
                (namespace.is_system(), namespace.is_known_system()),
                (system, known),
                "{full}"
            );
        }
    }
}
