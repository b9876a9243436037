//! The `features` command.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "features",
    "Returns the features compiled into the server",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
);

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    args.ignore("oidReset");
    args.finish()?;
    Ok(Reply::with(|b| {
        if context.server.script_engine().is_some() {
            b.append_with("js", |js| {
                js.append_bool("utf8", true);
            });
        }
        // MongoDB derives ObjectIds from this machine id; Quire and current drivers do not.
        b.append_i64("oidMachine", 0);
    }))
}
