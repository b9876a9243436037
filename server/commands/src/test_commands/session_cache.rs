//! `refreshLogicalSessionCacheNow` and `reapLogicalSessionCacheNow`: at once what is done about
//! sessions now and then.

use quire_context::{Command, Context, Handler};
use quire_errors::Result;
use quire_request::command::{Authorization, DataUse};
use quire_request::reply::Reply;

pub const REFRESH: Command = Command::new(
    "refreshLogicalSessionCacheNow",
    "stores which sessions are in use",
    Authorization::AnyUser,
    DataUse::None,
    Handler::Later(|context| Box::pin(refresh(context))),
)
.for_tests();

pub const REAP: Command = Command::new(
    "reapLogicalSessionCacheNow",
    "forgets what is remembered of sessions that are over",
    Authorization::AnyUser,
    DataUse::None,
    Handler::Later(|context| Box::pin(reap(context))),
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
    context.server.forget_sessions().await;
    Ok(Reply::ok())
}
