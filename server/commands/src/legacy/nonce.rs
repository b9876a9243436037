//! `getnonce`: the first step of an authentication that nobody uses any more.

use quire_compat::persona::Behaviour;
use quire_context::{Command, Handler};
use quire_request::command::{Authorization, DataUse};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "getnonce",
    "gives a number that is used once",
    Authorization::Anyone,
    DataUse::None,
    Handler::Now(|context| {
        context.arguments()?.finish()?;
        let nonce = format!("{:016x}", context.server.host().random());
        Ok(Reply::with(|b| _ = b.append_str("nonce", &nonce)))
    }),
)
.known_with(Behaviour::Nonce);
