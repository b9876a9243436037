//! Copies the users and roles that changed in Quire to MongoDB.
//!
//! It writes their current definitions instead of replaying each change, so it is idempotent.

use super::ReverseReplicator;
use super::writer::TargetCollection;
use crate::document::documents_in;
use crate::error::ignore_codes;
use crate::principals::{PrincipalType, PrincipalsById};
use quire_bson::{Bson, Document, doc};
use quire_errors::{Code, Result};
use std::collections::BTreeSet;

const ROLE_EXISTS_CODE: i32 = 51002;

/// A user or role that was created, modified or dropped in Quire.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChangedPrincipal {
    pub(super) kind: PrincipalType,
    pub(super) id: String,
}

impl ReverseReplicator<'_> {
    /// Makes the given users and roles in MongoDB equal to Quire's. Skips those that existed in
    /// Quire before the migration.
    pub(super) async fn write_principals(
        &self,
        changed: &BTreeSet<ChangedPrincipal>,
    ) -> Result<()> {
        if changed.is_empty() {
            return Ok(());
        }

        let roles = PrincipalType::Role.read_local(self.local)?;
        let users = PrincipalType::User.read_local(self.local)?;
        let auth_info = self.target.auth_info().await?.unwrap_or_default();
        let migration_user = documents_in(&auth_info, "authenticatedUsers")
            .find_map(|user| referenced_id(user, "user"));

        for ChangedPrincipal { kind, id } in changed {
            match kind {
                _ if self.state.own_principals.contains(&kind.label(id)) => {}
                // Never change the user that the migration logs in as. Otherwise, dropping that
                // user's copy in Quire would lock the migration out of MongoDB.
                PrincipalType::User if migration_user.as_ref() == Some(id) => {}
                PrincipalType::User => self.write_user(id, &users).await?,
                PrincipalType::Role => self.write_role(id, &roles).await?,
            }
        }
        Ok(())
    }

    /// Creates or replaces a user in MongoDB, or drops it if Quire's `users` no longer include it.
    async fn write_user(&self, id: &str, users: &PrincipalsById) -> Result<()> {
        let Some((database, name)) = id.split_once('.') else { return Ok(()) };
        let Some(user) = users.get(id) else {
            let dropped = self.writer.run(database, doc! { "dropUser": name }).await;
            ignore_codes(&[Code::UserNotFound], dropped)?;
            return Ok(());
        };

        // Write to `admin.system.users` directly, because `createUser` and `updateUser` need the
        // password, and Quire has only its hashes.
        let collection =
            TargetCollection { database: "admin", name: PrincipalType::User.collection() };
        self.writer.upsert(collection, std::slice::from_ref(user)).await
    }

    /// Creates or updates a role in MongoDB, or drops it if Quire's `roles` no longer include it.
    async fn write_role(&self, id: &str, roles: &PrincipalsById) -> Result<()> {
        let Some((database, name)) = id.split_once('.') else { return Ok(()) };
        let Some(stored) = roles.get(id) else {
            let dropped = self.writer.run(database, doc! { "dropRole": name }).await;
            ignore_codes(&[Code::RoleNotFound], dropped)?;
            return Ok(());
        };
        let role = stored.as_raw().to_document();

        // `updateRole` requires the role, and all roles that it inherits from, to exist. Create the
        // missing ones empty; each gets its privileges when its own change is replicated.
        let parents =
            documents_in(&role, "roles").filter_map(|parent| referenced_id(parent, "role"));
        for parent in parents.filter(|parent| roles.contains_key(parent)) {
            self.create_role_if_missing(&parent).await?;
        }
        self.create_role_if_missing(id).await?;

        let mut update = doc! { "updateRole": name };
        for field in ["privileges", "roles", "authenticationRestrictions"] {
            update.insert(field, role.get(field).cloned().unwrap_or(Bson::Array(Vec::new())));
        }
        self.writer.run(database, update).await?;
        Ok(())
    }

    async fn create_role_if_missing(&self, id: &str) -> Result<()> {
        let Some((database, name)) = id.split_once('.') else { return Ok(()) };

        let create = doc! { "createRole": name, "privileges": [], "roles": [] };
        let created = self.writer.run(database, create).await;
        ignore_codes(&[Code::from_number(ROLE_EXISTS_CODE)], created)?;
        Ok(())
    }
}

/// Converts a reference such as `{user: "ann", db: "shop"}` to the `_id` form, `shop.ann`.
fn referenced_id(reference: &Document, name_field: &str) -> Option<String> {
    let database = reference.get_str("db").ok()?;
    let name = reference.get_str(name_field).ok()?;
    Some(format!("{database}.{name}"))
}
