//! The `ping` command.

use quire_compat::stable_api::Api;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "ping",
    "Checks that the server is responding",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_api(Api::V1);

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    Ok(Reply::ok())
}
