//! The `replSetInitiate` command.

use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetInitiate",
    "Initiates a new replica set",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetConfigure]),
    Audit::ReplicaSetConfig,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let Some(set) = context.server.replica_set() else {
        return Err(CommandError::new(
            Code::NoReplicationEnabled,
            "This node was not started with replication enabled.",
        ));
    };
    context.arguments()?.finish()?;
    // To request the default configuration, `rs.initiate()` sends an empty document, and older
    // shells send a number or null.
    let config = context.target().as_document().filter(|config| !config.is_empty());
    let initiated = set.initiate(config).await?;
    Ok(Reply::with(|b| {
        if initiated.used_default {
            b.append_str(
                "info2",
                "no configuration specified. Using a default configuration for the set",
            );
            b.append_str("me", &initiated.own.to_string());
        }
        b.append_str("info", "Config now saved locally.  Should come online in about a minute.");
    }))
}
