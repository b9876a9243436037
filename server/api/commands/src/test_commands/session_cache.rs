//! The `refreshLogicalSessionCacheNow` and `reapLogicalSessionCacheNow` test commands, which run
//! the periodic session jobs immediately.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const REFRESH: Command = Command::new(
    "refreshLogicalSessionCacheNow",
    "Persists the active logical sessions immediately",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Async(|context| Box::pin(refresh(context))),
)
.for_tests();

pub const REAP: Command = Command::new(
    "reapLogicalSessionCacheNow",
    "Removes expired logical sessions and their transaction records immediately",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Async(|context| Box::pin(reap(context))),
)
.for_tests();

async fn refresh(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    context.server.session_upkeep().refresh_sessions().await?;
    Ok(Reply::ok())
}

async fn reap(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    context.server.session_upkeep().expire_sessions();
    context.server.expire_session_records().await?;
    Ok(Reply::ok())
}
