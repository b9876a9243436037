//! The `startSession` and `refreshSessions` commands.

use super::patterns::sessions;
use quire_compat::stable_api::Api;
use quire_documents::SessionKey;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::lsid::lsid_of;
use quire_request::reply::Reply;
use quire_security::access_control::own_digest;
use quire_server_state::{Command, Context, Handler};

pub const START: Command = Command::new(
    "startSession",
    "Starts a logical session",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Sync(start),
);

pub const REFRESH: Command = Command::new(
    "refreshSessions",
    "Refreshes sessions so that they do not expire",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Sync(refresh),
)
.in_api(Api::V1);

/// Starts a session. Like MongoDB, ignores all arguments.
fn start(context: &Context<'_>) -> Result<Reply> {
    let server = context.server;
    let key =
        SessionKey { id: new_id(context), user: own_digest(server.security(), context.client) };
    server.sessions().touch(&key, server.now_millis())?;
    Ok(Reply::with(|b| {
        b.append_bson("id", &lsid_of(&key));
        b.append_i32("timeoutMinutes", server.parameters().session_timeout_minutes());
    }))
}

fn new_id(context: &Context<'_>) -> [u8; 16] {
    let (high, low) = (context.server.host().random(), context.server.host().random());
    let mut id = (u128::from(high) << 64 | u128::from(low)).to_be_bytes();
    id[6] = id[6] & 0x0f | 0x40;
    id[8] = id[8] & 0x3f | 0x80;
    id
}

fn refresh(context: &Context<'_>) -> Result<Reply> {
    let refreshed = sessions(context)?;
    context.arguments()?.finish()?;
    let server = context.server;
    for key in &refreshed {
        server.sessions().touch(key, server.now_millis())?;
    }
    Ok(Reply::ok())
}
