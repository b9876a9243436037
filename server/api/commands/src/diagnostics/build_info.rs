//! The `buildInfo` command.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "buildInfo",
    "Returns the server version and build information",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.with_aliases(&["buildinfo"]);

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    Ok(Reply::of(&context.server.info().build_info(context.server.script_engine().is_some())))
}
