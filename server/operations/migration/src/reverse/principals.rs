//! Gives the users and roles that changed in Quire their current definitions in MongoDB.

use super::Reverse;
use super::documents::upsert_statement;
use crate::error::except;
use crate::principals::Kind;
use crate::remote::documents_in;
use quire_bson::{Bson, Document, doc};
use quire_errors::{Code, Result};
use std::collections::BTreeSet;

const ROLE_EXISTS: i32 = 51002;

/// Returns the `_id` for a reference such as `{user, db}`.
fn id_in(reference: &Document, field: &str) -> Option<String> {
    Some(format!("{}.{}", reference.get_str("db").ok()?, reference.get_str(field).ok()?))
}

impl Reverse<'_> {
    pub(super) async fn write_principals(&self, changed: &BTreeSet<(Kind, String)>) -> Result<()> {
        if changed.is_empty() {
            return Ok(());
        }
        let (roles, users) =
            (Kind::Role.read_local(self.local)?, Kind::User.read_local(self.local)?);
        // Dropping the migration's user in Quire must not lock it out of MongoDB.
        let login = self.target.login().await?.unwrap_or_default();
        let own = documents_in(&login, "authenticatedUsers").find_map(|it| id_in(it, "user"));
        for (kind, id) in
            changed.iter().filter(|(kind, id)| !self.state.own_principals.contains(&kind.label(id)))
        {
            let Some((database, name)) = id.split_once('.') else { continue };
            match (kind, roles.get(id), users.get(id)) {
                (Kind::User, ..) if own.as_ref() == Some(id) => {}
                // No command accepts password hashes.
                (Kind::User, _, Some(user)) => {
                    self.write(
                        ("admin", "system.users"),
                        "update",
                        &[upsert_statement(user)?],
                        None,
                    )
                    .await?
                }
                (Kind::User, _, None) => {
                    _ = except(
                        &[Code::UserNotFound],
                        self.run(database, doc! { "dropUser": name }).await,
                    )?
                }
                (Kind::Role, None, _) => {
                    _ = except(
                        &[Code::RoleNotFound],
                        self.run(database, doc! { "dropRole": name }).await,
                    )?
                }
                (Kind::Role, Some(role), _) => {
                    let role = role.as_raw().to_document();
                    let inherited = documents_in(&role, "roles").filter_map(|it| id_in(it, "role"));
                    for needed in inherited.filter(|it| roles.contains_key(it)).chain([id.clone()])
                    {
                        let Some((database, name)) = needed.split_once('.') else { continue };
                        let created = self
                            .run(
                                database,
                                doc! { "createRole": name, "privileges": [], "roles": [] },
                            )
                            .await;
                        except(&[Code::from_number(ROLE_EXISTS)], created)?;
                    }
                    let mut update = doc! { "updateRole": name };
                    for field in ["privileges", "roles", "authenticationRestrictions"] {
                        update.insert(
                            field,
                            role.get(field).cloned().unwrap_or(Bson::Array(Vec::new())),
                        );
                    }
                    self.run(database, update).await?;
                }
            }
        }
        Ok(())
    }
}
