//! User and role names, each qualified by a database.

use quire_bson::{ArrayBuilder, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use sha2::{Digest, Sha256};
use std::collections::HashSet;
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserName {
    pub user: String,
    pub database: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoleName {
    pub role: String,
    pub database: String,
}

impl UserName {
    pub fn new(user: impl Into<String>, database: impl Into<String>) -> UserName {
        UserName { user: user.into(), database: database.into() }
    }

    /// Returns the `_id` of the user's document.
    pub fn id(&self) -> String {
        format!("{}.{}", self.database, self.user)
    }

    pub fn append(&self, b: &mut DocBuilder) {
        b.append_str("user", &self.user);
        b.append_str("db", &self.database);
    }
}

impl RoleName {
    pub fn new(role: impl Into<String>, database: impl Into<String>) -> RoleName {
        RoleName { role: role.into(), database: database.into() }
    }

    pub fn id(&self) -> String {
        format!("{}.{}", self.database, self.role)
    }

    pub fn append(&self, b: &mut DocBuilder) {
        b.append_str("role", &self.role);
        b.append_str("db", &self.database);
    }

    /// Parses `{role: …, db: …}`, or a plain `"role"` in `database`.
    pub fn read(value: RawValue<'_>, database: &str) -> Result<RoleName> {
        match value {
            RawValue::String("") => Err(CommandError::bad_value("Role name must be non-empty")),
            RawValue::String(role) => Ok(RoleName::new(role, database)),
            RawValue::Document(named) => {
                let mut fields = FieldReader::new("roles", named)?;
                let mut text = |name: &str| {
                    fields.optional_str(name).ok().flatten().ok_or_else(|| {
                        let why = format!("RoleName must contain a string field named: {name}");
                        CommandError::bad_value(why)
                    })
                };
                Ok(RoleName::new(text("role")?, text("db")?))
            }
            _ => Err(CommandError::bad_value("Role names must be either strings or objects")),
        }
    }
}

/// Parses an array of role names, removing duplicates with a hash set because a client can send a
/// very long array.
pub fn role_names(array: RawDoc<'_>, database: &str) -> Result<Vec<RoleName>> {
    const ROLES_MAX: usize = 100_000;
    if array.count() > ROLES_MAX {
        return Err(CommandError::bad_value(format!("A list can have at most {ROLES_MAX} roles")));
    }

    let (mut names, mut seen) = (Vec::new(), HashSet::new());
    for element in array.iter_interruptibly() {
        let name = RoleName::read(element.value(), database)?;
        if seen.insert(name.clone()) {
            names.push(name);
        }
    }
    Ok(names)
}

pub fn append_role_names<'a>(
    list: &mut ArrayBuilder,
    names: impl IntoIterator<Item = &'a RoleName>,
) {
    for name in names {
        list.push_with(|b| name.append(b));
    }
}

impl fmt::Display for UserName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.user, self.database)
    }
}

impl fmt::Display for RoleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.role, self.database)
    }
}

/// Returns the user digest in session ids: the SHA-256 of `user@database`.
pub fn digest_of(user: &str, database: &str) -> [u8; 32] {
    Sha256::digest(format!("{user}@{database}")).into()
}
