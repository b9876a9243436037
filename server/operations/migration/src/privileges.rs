//! Determines whether a MongoDB user has the privileges that each step of a migration needs.

use crate::document::documents_in;
use crate::filter::POSITION_DATABASE;
use crate::remote::Deployment;
use quire_bson::{Bson, Document};
use std::collections::BTreeSet;

const BYPASS_WRITE_BLOCK: &str = "bypassWriteBlockingMode";

/// The privilege actions that reverse replication needs on each database that it writes to.
const WAY_BACK_ACTIONS: &[&str] = &[
    "insert",
    "update",
    "remove",
    "bypassDocumentValidation",
    "createCollection",
    "dropCollection",
    "createIndex",
    "dropIndex",
    "collMod",
];

/// The privileges of a MongoDB user, as documents of the form `{resource, actions}`.
pub(crate) struct SourcePrivileges<'a> {
    granted: Vec<&'a Document>,
}

impl<'a> SourcePrivileges<'a> {
    /// Reads the connected user's privileges from the `authInfo` of a `connectionStatus` reply.
    pub(crate) fn from_auth_info(auth_info: &'a Document) -> Self {
        Self { granted: documents_in(auth_info, "authenticatedUserPrivileges").collect() }
    }

    /// Reads the privileges of one user in a `usersInfo` reply.
    pub(crate) fn from_user_info(user: &'a Document) -> Self {
        Self { granted: documents_in(user, "inheritedPrivileges").collect() }
    }

    pub(crate) fn can_bypass_write_block(&self) -> bool {
        self.allows(Scope::Cluster, BYPASS_WRITE_BLOCK)
    }

    /// Describes the privilege that the user lacks for replicating from a sharded cluster, if any.
    pub(crate) fn missing_for_sharded_source(&self) -> Option<String> {
        self.missing(Scope::Cluster, &["appendOplogNote"])
    }

    /// Describes the privileges that the user lacks for blocking MongoDB's writes, if any.
    pub(crate) fn missing_for_cutover(
        &self,
        deployment: Deployment,
        uses_lock: bool,
    ) -> Option<String> {
        let mut actions = vec!["inprog"];
        if deployment.has_write_block() {
            actions.extend(["setUserWriteBlockMode", "appendOplogNote"]);
        }
        if uses_lock || !deployment.has_write_block() {
            actions.extend(["fsync", "unlock", "killop"]);
        }

        self.missing(Scope::Cluster, &actions)
    }

    /// Describes the privileges that the user lacks for replicating `databases` back to MongoDB.
    pub(crate) fn missing_for_way_back(
        &self,
        deployment: Deployment,
        mut databases: BTreeSet<&str>,
    ) -> Vec<String> {
        databases.insert(POSITION_DATABASE);

        let mut missing = Vec::new();
        for database in databases {
            missing.extend(self.missing(Scope::Database(database), WAY_BACK_ACTIONS));
        }
        if deployment.has_write_block() {
            missing.extend(self.missing(Scope::Cluster, &[BYPASS_WRITE_BLOCK]));
        }
        missing
    }

    /// Describes which of `actions` the user lacks, for example as "insert, update on shop".
    fn missing(&self, scope: Scope<'_>, actions: &[&str]) -> Option<String> {
        let lacking: Vec<_> =
            actions.iter().copied().filter(|action| !self.allows(scope, action)).collect();
        if lacking.is_empty() {
            return None;
        }

        let resource = match scope {
            Scope::Cluster => "the cluster",
            Scope::Database(name) => name,
        };
        Some(format!("{} on {resource}", lacking.join(", ")))
    }

    fn allows(&self, scope: Scope<'_>, action: &str) -> bool {
        self.granted.iter().any(|privilege| {
            let actions = privilege.get_array("actions").into_iter().flatten();
            let has_action =
                actions.filter_map(Bson::as_str).any(|name| name == action || name == "anyAction");
            let resource = privilege.get_document("resource");

            has_action && resource.is_ok_and(|resource| scope.is_covered_by(resource))
        })
    }
}

/// The resource on which a privilege is needed: the cluster, or all collections of a database.
#[derive(Clone, Copy)]
enum Scope<'a> {
    Cluster,
    Database(&'a str),
}

impl Scope<'_> {
    fn is_covered_by(self, resource: &Document) -> bool {
        if resource.contains_key("anyResource") {
            return true;
        }

        match self {
            Scope::Cluster => resource.contains_key("cluster"),
            // In a privilege's resource, an empty database or collection name is a wildcard.
            Scope::Database(database) => {
                resource.get_str("collection").is_ok_and(str::is_empty)
                    && resource.get_str("db").is_ok_and(|name| name.is_empty() || name == database)
            }
        }
    }
}
