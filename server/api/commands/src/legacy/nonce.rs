//! The legacy `getnonce` command, the first step of the obsolete MONGODB-CR authentication.

use quire_compat::emulated_version::Behaviour;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Handler};

pub const COMMAND: Command = Command::new(
    "getnonce",
    "Returns a random nonce for legacy authentication",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(|context| {
        context.arguments()?.finish()?;
        let nonce = format!("{:016x}", context.server.host().random());
        Ok(Reply::with(|b| _ = b.append_str("nonce", &nonce)))
    }),
)
.available_with(Behaviour::Nonce);
