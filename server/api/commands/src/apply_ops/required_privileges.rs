//! The privileges for `applyOps`: those of the equivalent commands, plus `useUUID` or `forceUUID`
//! for operations with a collection UUID.

use super::operation::{AppliedOperation, CatalogOperation, RowOperationKind};
use quire_bson::RawValue;
use quire_errors::Result;
use quire_protocol::Request;
use quire_query::interruption::checkpoint;
use quire_request::command::{AccessRequest, AccessTarget, PrivilegeAction, RequiredPrivileges};

pub(super) fn add_required(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    use PrivilegeAction::{ApplyOps, Insert, Remove, Update, UseUUID};
    required.add(AccessTarget::Cluster, &[ApplyOps]);
    // If the `applyOps` argument is not an array, the command itself rejects it later.
    let RawValue::Array(operations) = access.named() else { return Ok(()) };
    for operation in AppliedOperation::read_all(operations)? {
        checkpoint()?;
        let names_uuid = match &operation {
            AppliedOperation::Row(row) => {
                let namespace = &row.namespace;
                let target = AccessTarget::collection(namespace.database(), namespace.collection());
                // Inserts and updates both run as upserts, so each requires the `insert` and
                // `update` privileges.
                let actions: &[_] = match row.kind {
                    RowOperationKind::Delete => &[Remove],
                    RowOperationKind::Insert | RowOperationKind::Update => &[Insert, Update],
                };
                required.add(target, actions);
                row.uuid.is_some()
            }
            AppliedOperation::Command(change) => {
                add_for_command(access, change, required)?;
                change.uuid.is_some()
            }
            AppliedOperation::View(view) => {
                for command in view.commands() {
                    add_for_command(access, &command, required)?;
                }
                false
            }
        };
        if names_uuid {
            required.add(AccessTarget::Cluster, &[UseUUID]);
        }
    }
    Ok(())
}

fn add_for_command(
    access: &AccessRequest<'_>,
    change: &CatalogOperation<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    let name = change.o.nth(0).map_or("", |first| first.key());
    let mut all = crate::FAMILIES.iter().flat_map(|family| family.iter());
    // An unknown command is rejected when it is executed.
    if let Some(known) = all.find(|known| known.properties.has_name(name)) {
        let part = Request::embedded(change.database, change.o);
        known.properties.authorization.add_required(&access.for_nested(&part), required)?;
    }
    if name == "create" && change.uuid.is_some() {
        required.add(AccessTarget::Cluster, &[PrivilegeAction::ForceUUID]);
    }
    Ok(())
}
