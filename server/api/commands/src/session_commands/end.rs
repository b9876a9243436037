//! The `endSessions` command.

use super::kill::close_cursors_and_transactions;
use super::patterns::sessions;
use quire_compat::stable_api::Api;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::collections::HashSet;

pub const COMMAND: Command = Command::new(
    "endSessions",
    "Ends sessions, closing their cursors and aborting their transactions",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_api(Api::V1);

fn run(context: &Context<'_>) -> Result<Reply> {
    let ended = sessions(context)?;
    context.arguments()?.finish()?;
    let server = context.server;
    server.sessions().end(&ended);
    let ended: HashSet<_> = ended.into_iter().collect();
    close_cursors_and_transactions(context, &|session| ended.contains(session));
    Ok(Reply::ok())
}
