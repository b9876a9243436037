//! The `connPoolStats` command: outgoing connections to other servers.
//!
//! There is one connection to each other replica set member, re-established when it fails, and none
//! to any other server.

use quire_bson::{Bson, DocBuilder, Document};
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "connPoolStats",
    "Returns statistics on outgoing connections to other members",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ConnPoolStats]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
);

struct Link {
    host: String,
    up: bool,
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let links = links(context);
    let in_use = links.iter().filter(|link| link.up).count();
    let count = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
    Ok(Reply::with(|reply| {
        reply.append_i32("numClientConnections", count(in_use));
        reply.append_i32("numAScopedConnections", 0);
        for (name, n) in [("totalInUse", in_use), ("totalAvailable", 0), ("totalCreated", in_use)] {
            reply.append_i32(name, count(n));
        }
        reply.append_i32("totalRefreshing", 0);
        reply.append_with("hosts", |hosts| {
            for link in &links {
                hosts.append_with(&link.host, |host| append(host, link));
            }
        });
        reply.append_with("replicaSets", |_| ());
    }))
}

fn append(b: &mut DocBuilder, link: &Link) {
    let used = i32::from(link.up);
    b.append_i32("inUse", used).append_i32("available", 0);
    b.append_i32("created", used).append_i32("refreshing", 0);
}

/// Returns the connections to other members. There are none on a standalone or before the replica
/// set is initiated.
fn links(context: &Context<'_>) -> Vec<Link> {
    let status = context.server.replica_set().and_then(|set| set.status().ok());
    let members = status.as_ref().and_then(|status| status.get_array("members").ok());
    let members = members.into_iter().flatten().filter_map(Bson::as_document);
    let link = |member: &Document| {
        let up = member.get_f64("health").is_ok_and(|health| health > 0.0);
        member.get_str("name").ok().map(|host| Link { host: host.to_owned(), up })
    };
    members.filter(|member| !member.contains_key("self")).filter_map(link).collect()
}

#[cfg(test)]
mod tests {
    use quire_bson::doc;
    use quire_in_process::Rig;

    #[test]
    fn single_server_has_no_connections() {
        for rig in [Rig::new(), Rig::primary()] {
            let reply = rig.ok("db", doc! {"connPoolStats": 1, "whatever": 1});
            assert_eq!(reply.get_i32("totalInUse").unwrap(), 0);
            assert_eq!(reply.get_document("hosts").unwrap(), &doc! {});
        }
    }
}
