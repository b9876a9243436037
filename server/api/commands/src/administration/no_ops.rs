//! `autoCompact`, `connPoolSync` and `dropConnections`: accepted for compatibility, with nothing to
//! do in Quire.

use crate::catalog::free_space_target;
use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const AUTO_COMPACT: Command = Command::new(
    "autoCompact",
    "No-op: storage is always compacted in the background",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Compact]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(auto_compact),
)
.in_admin();

pub const CONN_POOL_SYNC: Command = Command::new(
    "connPoolSync",
    "No-op: there is no outgoing connection pool",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ConnPoolSync]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(|_| Ok(Reply::ok())),
)
.with_aliases(&["connpoolsync"]);

pub const DROP_CONNECTIONS: Command = Command::new(
    "dropConnections",
    "No-op: there are no pooled connections to drop. Fails if a specified host is a replica set \
     member",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::DropConnections]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(drop_connections),
)
.in_admin();

/// Only validates the arguments: the storage engine always compacts in the background.
fn auto_compact(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let RawValue::Boolean(_) = context.target() else {
        return Err(arguments.wrong_type("autoCompact", context.target(), "bool"));
    };
    free_space_target(&mut arguments)?;
    arguments.optional_bool("runOnce")?;
    arguments.finish()?;
    Ok(Reply::ok())
}

/// Runs `dropConnections`. Fails if a host is a replica set member, because the replication
/// connection cannot be dropped. Other hosts are ignored.
fn drop_connections(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let hosts = arguments.array("hostAndPort")?;
    arguments.finish()?;
    let set = context.server.replica_set();
    let detail = set.and_then(|set| set.bound_config());
    let members = detail.iter().flat_map(|detail| &detail.config.members);
    let members: Vec<String> = members.map(|member| member.host.to_string()).collect();
    for host in hosts {
        let host =
            host.value().as_str().ok_or_else(|| arguments_error("hostAndPort", host.value()))?;
        if members.iter().any(|member| member == host) {
            return Err(CommandError::new(
                Code::CommandNotSupported,
                format!("cannot drop the connection to {host} while it is a replica set member"),
            ));
        }
    }
    Ok(Reply::ok())
}

fn arguments_error(name: &str, value: RawValue<'_>) -> CommandError {
    CommandError::type_mismatch(format!(
        "BSON field 'dropConnections.{name}' has an element of the wrong type '{}', expected type \
         'string'",
        value.type_name()
    ))
}

#[cfg(test)]
mod tests {
    use quire_bson::doc;
    use quire_in_process::Rig;

    #[test]
    fn no_op_commands_validate_arguments() {
        let rig = Rig::primary();
        rig.ok("admin", doc! {"autoCompact": true, "freeSpaceTargetMB": 10, "runOnce": true});
        rig.ok("admin", doc! {"autoCompact": false});
        rig.ok("db", doc! {"connPoolSync": 1});
        rig.ok("admin", doc! {"dropConnections": 1, "hostAndPort": ["elsewhere:27017"]});
        let own = rig.ok("admin", doc! {"hello": 1}).get_str("me").unwrap().to_owned();
        for (command, code) in [
            (doc! {"autoCompact": 1}, 14),
            (doc! {"autoCompact": true, "freeSpaceTargetMB": "1"}, 14),
            (doc! {"autoCompact": true, "freeSpaceTargetMB": 0}, 2),
            (doc! {"autoCompact": true, "runOnce": 1}, 14),
            (doc! {"autoCompact": true, "once": true}, 40415),
            (doc! {"dropConnections": 1, "hostAndPort": [own]}, 115),
            (doc! {"dropConnections": 1, "hostAndPort": [1]}, 14),
        ] {
            assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
            assert_eq!(rig.rejected("db", command).0, 13);
        }
    }
}
