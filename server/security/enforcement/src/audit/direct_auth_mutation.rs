//! Audit events for direct writes to `admin.system.users` and `admin.system.roles`
//! (`directAuthMutation`).
//!
//! These are ordinary collections that tools such as `mongorestore` write to. The written documents
//! are not logged, because they contain credentials.

use super::AuditEvent;
use super::commands::{AuditContext, written_collections};
use quire_bson::{RawValue, doc};

const DATABASE: &str = "admin";

/// A collection that stores roles or users.
struct AuthCollection {
    name: &'static str,
    /// The argument of `_mergeAuthzCollections` that names the temporary source collection.
    merge_argument: &'static str,
}

const AUTH_COLLECTIONS: [AuthCollection; 2] = [
    AuthCollection { name: "system.roles", merge_argument: "tempRolesCollection" },
    AuthCollection { name: "system.users", merge_argument: "tempUsersCollection" },
];

pub(super) fn of_writes(context: &AuditContext<'_>) -> Vec<AuditEvent> {
    let written = written_collections(context, |name| {
        name.database() == DATABASE
            && AUTH_COLLECTIONS.iter().any(|collection| collection.name == name.collection())
    });
    events(context, |collection| written.iter().any(|name| name.collection() == collection.name))
}

pub(super) fn of_apply_ops(context: &AuditContext<'_>) -> Vec<AuditEvent> {
    events(context, |collection| has_operation_on(context.target(), collection.name))
}

pub(super) fn of_merge(context: &AuditContext<'_>) -> Vec<AuditEvent> {
    events(context, |collection| {
        let source = context.request.body().get(collection.merge_argument);
        source.and_then(RawValue::as_str).is_some_and(|source| !source.is_empty())
    })
}

fn events(
    context: &AuditContext<'_>,
    is_written: impl Fn(&AuthCollection) -> bool,
) -> Vec<AuditEvent> {
    let event = |collection: AuthCollection| {
        let ns = format!("{DATABASE}.{}", collection.name);
        let param = doc! { "ns": ns, "operation": context.command.name };
        AuditEvent { kind: "directAuthMutation", param, result: 0 }
    };
    AUTH_COLLECTIONS.into_iter().filter(is_written).map(event).collect()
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
