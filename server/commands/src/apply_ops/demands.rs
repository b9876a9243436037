//! The privileges for `applyOps`: those of the equivalent commands, plus `useUUID` or `forceUUID`
//! for operations with a collection UUID.

use super::operation::{AppliedOperation, CatalogOperation, RowOperationKind};
use quire_bson::RawValue;
use quire_errors::Result;
use quire_protocol::Request;
use quire_request::command::{AccessRequest, AccessTarget, Demands, PrivilegeAction};

pub(super) fn demand(asked: &AccessRequest<'_>, demands: &mut Demands) -> Result<()> {
    use PrivilegeAction::{ApplyOps, Insert, Remove, Update, UseUUID};
    demands.add(AccessTarget::Cluster, &[ApplyOps]);
    // A non-array is rejected when the command runs.
    let RawValue::Array(operations) = asked.named() else { return Ok(()) };
    for operation in AppliedOperation::read_all(operations)? {
        let names_uuid = match &operation {
            AppliedOperation::Row(row) => {
                let namespace = &row.namespace;
                let target = AccessTarget::collection(namespace.database(), namespace.collection());
                // Inserts and updates both run as upserts, so they need both privileges.
                let actions: &[_] = match row.kind {
                    RowOperationKind::Delete => &[Remove],
                    RowOperationKind::Insert | RowOperationKind::Update => &[Insert, Update],
                };
                demands.add(target, actions);
                row.uuid.is_some()
            }
            AppliedOperation::Command(change) => {
                demand_command(asked, change, demands)?;
                change.uuid.is_some()
            }
            AppliedOperation::View(view) => {
                for command in view.commands() {
                    demand_command(asked, &command, demands)?;
                }
                false
            }
        };
        if names_uuid {
            demands.add(AccessTarget::Cluster, &[UseUUID]);
        }
    }
    Ok(())
}

fn demand_command(
    asked: &AccessRequest<'_>,
    change: &CatalogOperation<'_>,
    demands: &mut Demands,
) -> Result<()> {
    let name = change.o.nth(0).map_or("", |first| first.key());
    let mut all = crate::FAMILIES.iter().flat_map(|family| family.iter());
    // An unknown command is rejected when it is executed.
    if let Some(known) = all.find(|known| known.properties.is_called(name)) {
        let part = Request::part(change.database, change.o);
        known.properties.authorization.demand(&asked.at_part(&part), demands)?;
    }
    if name == "create" && change.uuid.is_some() {
        demands.add(AccessTarget::Cluster, &[PrivilegeAction::ForceUUID]);
    }
    Ok(())
}
