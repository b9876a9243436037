//! The `replSetGetConfig` command.

use quire_errors::{Code, CommandError, Result};
use quire_replset::config::NewlyAdded;
use quire_replset::status;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetGetConfig",
    "Returns the replica set configuration",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetGetConfig]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    let mut args = context.arguments()?;
    let commitment = args.flag("commitmentStatus")?;
    let newly_added = match args.flag("$_internalIncludeNewlyAdded")? {
        true => NewlyAdded::Visible,
        false => NewlyAdded::Hidden,
    };
    args.finish()?;
    let local_status = set.local_status();
    let detail = local_status.bound_config.ok_or_else(status::not_initialized)?;
    if commitment && !local_status.is_writable {
        return Err(CommandError::new(
            Code::NotWritablePrimary,
            "commitmentStatus is only supported on primary.",
        ));
    }
    let config = detail.config.to_document(newly_added);
    Ok(Reply::with(|b| {
        b.append_bson("config", &config.into());
        if commitment {
            // `commitmentStatus` is always true, because a configuration takes effect only after it
            // is committed.
            b.append_bool("commitmentStatus", true);
        }
    }))
}
