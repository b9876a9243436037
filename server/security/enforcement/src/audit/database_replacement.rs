//! Audit events for commands that replace whole databases (`quireFork`, `quireRestore`).
//!
//! Collections are compared by id, so one that is replaced under the same name is reported as
//! dropped and created.

use super::AuditEvent;
use quire_bson::doc;
use quire_documents::Catalog;

pub(super) fn changes(before: &Catalog, after: &Catalog) -> Vec<AuditEvent> {
    let event = |kind, ns: String| AuditEvent { kind, param: doc! { "ns": ns }, result: 0 };
    let removed = before.collections().filter(|one| after.collection(one.id).is_none());
    let dropped = before.databases().filter(|name| !after.has_database(name));
    let created = after.collections().filter(|one| before.collection(one.id).is_none());
    removed
        .map(|one| event("dropCollection", one.namespace.to_string()))
        .chain(dropped.map(|name| event("dropDatabase", name.to_owned())))
        .chain(created.map(|one| event("createCollection", one.namespace.to_string())))
        .collect()
}
