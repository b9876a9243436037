//! Resource patterns, on which privileges are granted, and the targets that commands access.

use quire_bson::{DocBuilder, FieldReader, Number, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::fmt;

/// More than any valid name has. A request can name one invalid collection in thousands of stages or operations.
const NAME_BYTES_MAX: usize = 1024;

/// The resource that a request acts on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessTarget {
    Cluster,
    Database(String),
    Collection(String, String),
    /// All databases except `local` and `config`.
    AnyNormal,
    /// Every resource. Access to this target requires a privilege on `anyResource`.
    Everything,
}

impl AccessTarget {
    pub fn database(name: &str) -> AccessTarget {
        AccessTarget::Database(truncated(name))
    }

    pub fn collection(database: &str, collection: &str) -> AccessTarget {
        AccessTarget::Collection(truncated(database), truncated(collection))
    }
}

fn truncated(name: &str) -> String {
    name.split_at(name.floor_char_boundary(NAME_BYTES_MAX)).0.to_owned()
}

/// The resource of a privilege: `{resource: …}`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourcePattern {
    /// `{anyResource: true}`
    Anything,
    /// `{db: "", collection: ""}`: all non-system collections in all databases except `local` and
    /// `config`.
    AnyNormal,
    /// `{cluster: true}`
    Cluster,
    /// `{db: "d", collection: ""}`: all non-system collections of one database.
    Database(String),
    /// `{db: "", collection: "c"}`: the collections with this name in all databases.
    EveryCollection(String),
    /// `{db: "d", collection: "c"}`
    Collection(String, String),
    /// `{db: "d", system_buckets: "s"}`: time series bucket collections. An omitted `db` matches
    /// all databases, and `""` matches all series.
    Buckets { database: Option<String>, series: Option<String> },
}

fn is_normal_database(database: &str) -> bool {
    !matches!(database, "local" | "config")
}

/// The name prefix of a time series' bucket collection.
const BUCKETS_PREFIX: &str = "system.buckets.";

fn is_system(collection: &str) -> bool {
    collection.starts_with("system.")
}

impl ResourcePattern {
    /// Returns whether a privilege on this pattern applies to `target`.
    pub fn covers(&self, target: &AccessTarget) -> bool {
        match (self, target) {
            (ResourcePattern::Anything, _)
            | (ResourcePattern::Cluster, AccessTarget::Cluster)
            | (ResourcePattern::AnyNormal, AccessTarget::AnyNormal) => true,
            (ResourcePattern::AnyNormal, AccessTarget::Database(database)) => {
                is_normal_database(database)
            }
            (ResourcePattern::AnyNormal, AccessTarget::Collection(database, collection)) => {
                is_normal_database(database) && !is_system(collection)
            }
            (ResourcePattern::Database(own), AccessTarget::Database(database)) => own == database,
            (ResourcePattern::Database(own), AccessTarget::Collection(database, collection)) => {
                own == database && !is_system(collection)
            }
            (ResourcePattern::EveryCollection(own), AccessTarget::Collection(_, collection)) => {
                own == collection
            }
            (
                ResourcePattern::Collection(database, collection),
                AccessTarget::Collection(target_database, named),
            ) => database == target_database && collection == named,
            (
                ResourcePattern::Buckets { database, series },
                AccessTarget::Collection(target_database, named),
            ) => named.strip_prefix(BUCKETS_PREFIX).is_some_and(|of| {
                database.as_ref().is_none_or(|own| own == target_database)
                    && series.as_ref().is_none_or(|own| own == of)
            }),
            _ => false,
        }
    }

    /// Returns a few patterns, among which are all that cover `target`.
    pub(crate) fn candidates_for(target: &AccessTarget) -> Vec<ResourcePattern> {
        let mut patterns =
            vec![ResourcePattern::Anything, ResourcePattern::AnyNormal, ResourcePattern::Cluster];
        if let AccessTarget::Database(database) | AccessTarget::Collection(database, _) = target {
            patterns.push(ResourcePattern::Database(database.clone()));
        }
        let AccessTarget::Collection(database, collection) = target else { return patterns };

        patterns.push(ResourcePattern::EveryCollection(collection.clone()));
        patterns.push(ResourcePattern::Collection(database.clone(), collection.clone()));
        if let Some(name) = collection.strip_prefix(BUCKETS_PREFIX) {
            for scope in [None, Some(database)] {
                for series in [None, Some(name.to_owned())] {
                    patterns.push(ResourcePattern::Buckets { database: scope.cloned(), series });
                }
            }
        }
        patterns
    }

    /// Returns whether the pattern matches anything in `database`.
    pub fn matches_database(&self, database: &str) -> bool {
        match self {
            ResourcePattern::Anything | ResourcePattern::EveryCollection(_) => true,
            ResourcePattern::AnyNormal => is_normal_database(database),
            ResourcePattern::Cluster => false,
            ResourcePattern::Database(own) | ResourcePattern::Collection(own, _) => own == database,
            ResourcePattern::Buckets { database: own, .. } => {
                own.as_ref().is_none_or(|own| own == database)
            }
        }
    }

    /// Returns whether the pattern names a system collection, such as `system.profile`.
    pub(crate) fn is_system_collection(&self) -> bool {
        matches!(self, ResourcePattern::EveryCollection(name) | ResourcePattern::Collection(_, name) if is_system(name))
    }

    /// Returns the single database to which the pattern is confined, if any.
    pub fn database(&self) -> Option<&str> {
        match self {
            ResourcePattern::Database(own) | ResourcePattern::Collection(own, _) => Some(own),
            ResourcePattern::Buckets { database, .. } => database.as_deref(),
            _ => None,
        }
    }

    /// Parses the `resource` document of a privilege.
    pub fn read(resource: RawDoc<'_>) -> Result<ResourcePattern> {
        let mut fields = FieldReader::new("resource", resource)?;
        fields.only(&["cluster", "anyResource", "db", "collection", "system_buckets"])?;
        for (name, pattern) in
            [("cluster", ResourcePattern::Cluster), ("anyResource", ResourcePattern::Anything)]
        {
            let Some(value) = resource.get(name) else { continue };
            let is_true = match (value, Number::from_raw(value)) {
                (RawValue::Boolean(flag), _) => flag,
                (_, Some(number)) => !number.is_zero(),
                _ => return Err(fields.wrong_type(name, value, "bool")),
            };
            if !is_true {
                let message = format!("{name} must be true when specified");
                return Err(CommandError::bad_value(message));
            }
            return match resource.iter().find(|other| other.key() != name) {
                None => Ok(pattern),
                Some(other) => Err(conflict(name, other.key())),
            };
        }
        if resource.get("system_buckets").is_some() {
            if resource.get("collection").is_some() {
                return Err(conflict("collection", "system_buckets"));
            }
            let named = |name: &str| (!name.is_empty()).then(|| name.to_owned());
            let database = fields.optional_str("db")?.and_then(named);
            return Ok(ResourcePattern::Buckets {
                database,
                series: named(fields.str("system_buckets")?),
            });
        }
        let (Some(database), Some(collection)) =
            (fields.optional_str("db")?, fields.optional_str("collection")?)
        else {
            return Err(CommandError::bad_value(
                "resource must set both 'db' and 'collection', or 'cluster', or 'anyResource'",
            ));
        };
        Ok(match (database, collection) {
            ("", "") => ResourcePattern::AnyNormal,
            ("", collection) => ResourcePattern::EveryCollection(collection.to_owned()),
            (database, "") => ResourcePattern::Database(database.to_owned()),
            (database, collection) => {
                ResourcePattern::Collection(database.to_owned(), collection.to_owned())
            }
        })
    }

    pub fn append(&self, b: &mut DocBuilder) {
        let (database, collection) = match self {
            ResourcePattern::Anything => {
                b.append_bool("anyResource", true);
                return;
            }
            ResourcePattern::Cluster => {
                b.append_bool("cluster", true);
                return;
            }
            ResourcePattern::Buckets { database, series } => {
                if let Some(database) = database {
                    b.append_str("db", database);
                }
                b.append_str("system_buckets", series.as_deref().unwrap_or_default());
                return;
            }
            ResourcePattern::AnyNormal => ("", ""),
            ResourcePattern::Database(database) => (&**database, ""),
            ResourcePattern::EveryCollection(collection) => ("", &**collection),
            ResourcePattern::Collection(database, collection) => (&**database, &**collection),
        };
        b.append_str("db", database);
        b.append_str("collection", collection);
    }
}

fn conflict(name: &str, other: &str) -> CommandError {
    CommandError::bad_value(format!("resource: '{name}' conflicts with '{other}'"))
}

impl fmt::Display for AccessTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AccessTarget::Cluster => f.write_str("the cluster"),
            AccessTarget::Database(database) => write!(f, "the database {database}"),
            AccessTarget::Collection(database, collection) => write!(f, "{database}.{collection}"),
            AccessTarget::AnyNormal => f.write_str("all databases"),
            AccessTarget::Everything => f.write_str("any resource"),
        }
    }
}
