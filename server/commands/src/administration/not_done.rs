//! Commands whose work is not for an operator to ask for here.
//!
//! Owns what can be said truly of each: done already, nothing to do, or why not.

use crate::catalog::free_space_target;
use quire_bson::RawValue;
use quire_context::{Command, Context, Handler};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const AUTO_COMPACT: Command = Command::new(
    "autoCompact",
    "gives disk space back in the background, as always",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Compact]),
    DataUse::None,
    Handler::Now(auto_compact),
)
.in_admin();

pub const CONN_POOL_SYNC: Command = Command::new(
    "connPoolSync",
    "closes idle connections to other servers, of which there are none",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ConnPoolSync]),
    DataUse::None,
    Handler::Now(|_| Ok(Reply::ok())),
)
.also_called(&["connpoolsync"]);

pub const DROP_CONNECTIONS: Command = Command::new(
    "dropConnections",
    "closes connections to other servers",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::DropConnections]),
    DataUse::None,
    Handler::Now(drop_connections),
)
.in_admin();

/// The store compacts its files all the time, whatever there is to gain, and nobody waits for it. So
/// there is no work of its own that this begins, and none to end.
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

/// Members keep one link to each other, which is none to be dropped.
fn drop_connections(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let hosts = arguments.array("hostAndPort")?;
    arguments.finish()?;
    let set = context.server.replica_set();
    let detail = set.and_then(|set| set.detail());
    let members = detail.iter().flat_map(|detail| &detail.config.members);
    let members: Vec<String> = members.map(|member| member.host.to_string()).collect();
    for host in hosts {
        let host =
            host.value().as_str().ok_or_else(|| arguments_error("hostAndPort", host.value()))?;
        if members.iter().any(|member| member == host) {
            return Err(CommandError::new(
                Code::CommandNotSupported,
                format!("the link to the member {host} cannot be dropped while it is in the set"),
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
    use quire_rig::Rig;

    #[test]
    fn what_is_done_anyway_is_done_and_what_cannot_be_says_why() {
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
            assert_eq!(rig.refused("admin", command.clone()).0, code, "{command}");
            assert_eq!(rig.refused("db", command).0, 13);
        }
    }
}
