//! Copies users and roles (principals) from MongoDB, including password hashes.
//!
//! They are polled and compared, because the change stream of a sharded cluster omits them.

use crate::error::malformed;
use crate::local_primary::{LocalPrimary, RowChanges, StoredRow, namespace};
use crate::remote::Remote;
use crate::state::MigrationState;
use quire_bson::{DocBuf, RawDoc, RawValue, doc};
use quire_documents::{Namespace, Range};
use quire_errors::Result;
use quire_execution::local_failure;
use quire_security::audit::AuditEvent;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Distinguishes roles from users. Roles sort first, so that they are written before the users that
/// refer to them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PrincipalType {
    Role,
    User,
}

/// User or role documents, keyed by their `_id`, which has the form `database.name`.
pub(crate) type PrincipalsById = BTreeMap<String, DocBuf>;

/// A user or role that differs between MongoDB and Quire.
#[derive(PartialEq)]
pub(crate) struct PrincipalDifference {
    pub(crate) id: String,
    /// MongoDB's document, or `None` if the user or role exists only in Quire.
    in_source: Option<DocBuf>,
}

impl PrincipalType {
    pub(crate) const ALL: [PrincipalType; 2] = [PrincipalType::Role, PrincipalType::User];

    /// Returns whether a namespace stores users or roles, or `None` if it stores neither.
    pub(crate) fn stored_in(namespace: &Namespace) -> Option<PrincipalType> {
        Self::ALL.into_iter().find(|kind| {
            namespace.database() == "admin" && namespace.collection() == kind.collection()
        })
    }

    pub(crate) fn collection(self) -> &'static str {
        match self {
            PrincipalType::Role => "system.roles",
            PrincipalType::User => "system.users",
        }
    }

    pub(crate) fn namespace(self) -> Result<Namespace> {
        namespace("admin", self.collection())
    }

    /// Returns a name such as `user admin.root`, which is used in messages and in the stored state.
    pub(crate) fn label(self, id: &str) -> String {
        match self {
            PrincipalType::Role => format!("role {id}"),
            PrincipalType::User => format!("user {id}"),
        }
    }

    /// Describes a copied change like the equivalent user management command, without credentials.
    fn audit_event(
        self,
        old: Option<RawDoc<'_>>,
        new: Option<RawDoc<'_>>,
        source_hosts: &str,
    ) -> AuditEvent {
        let kind = match (self, old, new) {
            (PrincipalType::Role, _, None) => "dropRole",
            (PrincipalType::Role, None, _) => "createRole",
            (PrincipalType::Role, _, _) => "updateRole",
            (PrincipalType::User, _, None) => "dropUser",
            (PrincipalType::User, None, _) => "createUser",
            (PrincipalType::User, _, _) => "updateUser",
        };

        let mut param = doc! { "source": source_hosts };
        for name in ["user", "role", "db", "roles", "privileges", "authenticationRestrictions"] {
            if let Some(value) = new.or(old).and_then(|principal| principal.get(name)) {
                param.insert(name, value.to_bson());
            }
        }
        if let (PrincipalType::User, Some(old), Some(new)) = (self, old, new) {
            let credentials = |user: RawDoc<'_>| user.get("credentials").map(RawValue::to_bson);
            param.insert("passwordChanged", credentials(old) != credentials(new));
        }
        AuditEvent { kind, param, result: 0 }
    }

    /// Reads all users, or all roles, from Quire.
    pub(crate) fn read_local(self, local: &LocalPrimary) -> Result<PrincipalsById> {
        let view = local.view();
        let mut principals = PrincipalsById::new();
        let Some(collection) = view.catalog().find(&self.namespace()?) else {
            return Ok(principals);
        };

        view.scan_by_id(collection, &Range::ALL, &mut |_, row| {
            if let Some(id) = principal_id(row.doc) {
                principals.insert(id, row.doc.into());
            }
            ControlFlow::Continue(())
        })
        .map_err(local_failure)?;
        Ok(principals)
    }

    /// Reads all users, or all roles, from MongoDB.
    pub(crate) async fn read_remote(self, source: &Remote) -> Result<PrincipalsById> {
        let mut principals = PrincipalsById::new();
        for doc in source.fetch_all("admin", doc! { "find": self.collection() }).await? {
            let id = principal_id(doc.as_raw()).ok_or_else(|| malformed("user or role"))?;
            principals.insert(id, doc);
        }
        Ok(principals)
    }

    /// Returns the users or roles that differ between MongoDB and Quire. Ignores those that the
    /// operator excluded, and those that Quire had before the migration.
    pub(crate) async fn differences(
        self,
        local: &LocalPrimary,
        source: &Remote,
        state: &MigrationState,
    ) -> Result<Vec<PrincipalDifference>> {
        if state.filter.excludes(&self.namespace()?) {
            return Ok(Vec::new());
        }

        let in_source = self.read_remote(source).await?;
        let in_quire = self.read_local(local)?;
        let ids: BTreeSet<_> = in_source.keys().chain(in_quire.keys()).collect();

        let differences = ids
            .into_iter()
            .filter(|id| in_source.get(*id) != in_quire.get(*id))
            .filter(|id| !state.own_principals.contains(&self.label(id)))
            .map(|id| PrincipalDifference {
                id: id.clone(),
                in_source: in_source.get(id).cloned(),
            });
        Ok(differences.collect())
    }
}

/// Returns the `_id` of a user or role document, or `None` if it is not a string.
pub(crate) fn principal_id(doc: RawDoc<'_>) -> Option<String> {
    doc.get("_id")?.as_str().map(str::to_owned)
}

/// Makes the migrated users and roles in Quire equal to MongoDB's, in one atomic write.
pub(crate) async fn synchronise(
    local: &LocalPrimary,
    source: &Remote,
    state: &MigrationState,
) -> Result<()> {
    let mut writes = Vec::new();
    let mut events = Vec::new();
    for kind in PrincipalType::ALL {
        for difference in kind.differences(local, source, state).await? {
            let collection = local.find_or_create(&kind.namespace()?).await?;
            let before = local.row(&collection, RawValue::String(&difference.id))?;
            let old = before.as_ref().map(StoredRow::doc);
            let new = difference.in_source.as_ref().map(DocBuf::as_raw);
            events.push(kind.audit_event(old, new, &source.hosts));
            writes.push(RowChanges::single(collection, before, difference.in_source)?);
        }
    }

    // Audit first: the job can be cancelled while it waits for a commit that then succeeds.
    for event in events {
        local.server.security().audit(None, event);
    }
    local.commit(writes).await
}
