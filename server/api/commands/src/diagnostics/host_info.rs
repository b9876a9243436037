//! The `hostInfo` command.

use quire_bson::{Bson, DateTime, Document};
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "hostInfo",
    "Returns information about the host system",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::HostInfo]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
);

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let mut info = context.server.host().host_info();
    let mut system = Document::new();
    system.insert("currentTime", DateTime::from_millis(context.server.now_millis()));
    if let Some(Bson::Document(facts)) = info.get("system") {
        system.extend(facts.clone());
    }
    info.insert("system", system);
    Ok(Reply::of(&info))
}
