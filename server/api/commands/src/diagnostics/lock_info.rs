//! The `lockInfo` command.
//!
//! The list of locks is always empty: readers use snapshots and writes are serialised by optimistic
//! concurrency control, so there are no database or collection locks.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "lockInfo",
    "Returns database and collection locks (always empty)",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ServerStatus]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let with_engine = arguments.optional_bool("includeStorageEngineDump")?.unwrap_or(false);
    arguments.finish()?;
    if with_engine {
        let stats = context.group().documents.engine_stats();
        tracing::info!(target: "STORAGE", ?stats, "Storage engine statistics");
    }
    Ok(Reply::with(|reply| {
        reply.append_array("lockInfo", |_| ());
    }))
}

#[cfg(test)]
mod tests {
    use quire_bson::doc;
    use quire_in_process::Rig;

    #[test]
    fn lock_list_is_empty() {
        let rig = Rig::new();
        assert_eq!(rig.ok("admin", doc! {"lockInfo": 1}), doc! {"lockInfo": [], "ok": 1.0});
        rig.ok("admin", doc! {"lockInfo": 1, "includeStorageEngineDump": true});
        let wrong = doc! {"lockInfo": 1, "includeStorageEngineDump": 1};
        assert_eq!(rig.rejected("admin", wrong).0, 14);
        assert_eq!(rig.rejected("admin", doc! {"lockInfo": 1, "x": 1}).0, 40415);
        assert_eq!(rig.rejected("db", doc! {"lockInfo": 1}).0, 13);
    }
}
