//! The `replSetReconfig` command.

use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use quire_transactions::concerns::Defaults;

pub const COMMAND: Command = Command::new(
    "replSetReconfig",
    "Changes the replica set configuration",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetConfigure]),
    Audit::ReplicaSetConfig,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    let mut args = context.arguments()?;
    let force = args.flag("force")?;
    args.finish()?;
    let Some(config) = context.target().as_document() else {
        return Err(CommandError::bad_value("no configuration specified"));
    };
    // A reconfiguration may change the implicit default write concern only if an explicit default
    // is set.
    let has_default = Defaults::stored(context.server.groups())?.write.is_some();
    set.note_default_write_concern(has_default);
    set.reconfigure(config, force).await?;
    Ok(Reply::ok())
}
