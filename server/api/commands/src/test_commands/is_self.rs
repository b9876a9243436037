//! The `_isSelf` command, with which a process detects that an address is its own.

use quire_bson::RawValue;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "_isSelf",
    "Returns the unique id of this server process",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin()
.for_tests();

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let process = context.server.info().process;
    Ok(Reply::with(|b| {
        b.append("id", RawValue::ObjectId(process));
    }))
}
