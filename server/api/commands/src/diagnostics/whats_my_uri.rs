//! The `whatsmyuri` command.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "whatsmyuri",
    "Returns the client's address as seen by the server",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
);

fn run(context: &Context<'_>) -> Result<Reply> {
    Ok(Reply::with(|b| {
        b.append_str("you", &context.client.remote_text());
    }))
}
