//! The `getCmdLineOpts` command.

use quire_bson::RawValue;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "getCmdLineOpts",
    "Returns the server's command line and parsed options",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::GetCmdLineOpts]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let facts = context.server.info();
    Ok(Reply::with(|b| {
        b.append_array("argv", |argv| {
            for argument in &facts.argv {
                argv.push(RawValue::String(argument));
            }
        });
        b.append_bson("parsed", &facts.parsed.clone().into());
    }))
}
