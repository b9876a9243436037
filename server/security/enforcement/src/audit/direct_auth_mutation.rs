//! Audit events for direct writes to `admin.system.users` and `admin.system.roles`
//! (`directAuthMutation`).
//!
//! These are ordinary collections that tools such as `mongorestore` write to. The written documents
//! are not logged, because they contain credentials.

use super::AuditEvent;
use super::commands::{AuditContext, named_collections};
use quire_bson::{RawValue, doc};

const DATABASE: &str = "admin";

/// The role and user collections, each with the `_mergeAuthzCollections` field that names its
/// temporary source collection.
const AUTH_COLLECTIONS: [(&str, &str); 2] =
    [("system.roles", "tempRolesCollection"), ("system.users", "tempUsersCollection")];

/// Commands that write to the collections that they name.
const WRITE_COMMANDS: &[&str] = &["bulkWrite", "delete", "findAndModify", "insert", "update"];

pub(super) fn changes(context: &AuditContext<'_>) -> Vec<AuditEvent> {
    let command = context.operation.command.name;
    let written =
        AUTH_COLLECTIONS.iter().filter(|(collection, field)| writes(context, collection, field));
    written
        .map(|(collection, _)| AuditEvent {
            kind: "directAuthMutation",
            param: doc! { "ns": format!("{DATABASE}.{collection}"), "operation": command },
            result: 0,
        })
        .collect()
}

fn writes(context: &AuditContext<'_>, collection: &str, field: &str) -> bool {
    match context.operation.command.name {
        "_mergeAuthzCollections" => {
            let source = context.request.body().get(field).and_then(RawValue::as_str);
            source.is_some_and(|source| !source.is_empty())
        }
        "applyOps" => has_operation_on(context.target(), collection),
        name => {
            WRITE_COMMANDS.contains(&name)
                && named_collections(context)
                    .iter()
                    .any(|named| named.database() == DATABASE && named.collection() == collection)
        }
    }
}

/// Returns whether any `applyOps` operation, including nested ones, targets this collection in
/// `admin`.
fn has_operation_on(operations: RawValue<'_>, collection: &str) -> bool {
    let RawValue::Array(operations) = operations else { return false };
    let mut operations = operations.iter().filter_map(|operation| operation.value().as_document());
    operations.any(|operation| {
        let named = operation.get("ns").and_then(RawValue::as_str);
        let inner = operation.get("o").and_then(RawValue::as_document);
        let inner = inner.and_then(|inner| inner.get("applyOps"));
        named.and_then(|named| named.split_once('.')) == Some((DATABASE, collection))
            || inner.is_some_and(|inner| has_operation_on(inner, collection))
    })
}
