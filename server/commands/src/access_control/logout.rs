//! `logout`: a connection is nobody's again.

use quire_context::{Command, Handler};
use quire_request::command::{Authorization, DataUse};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "logout",
    "forgets who this connection is",
    Authorization::Anyone,
    DataUse::None,
    Handler::Now(|context| {
        context.arguments()?.finish()?;
        let login = &context.client.login;
        // It is sent to the database of the user.
        if login.current().is_some_and(|user| user.name.database == context.database()) {
            login.leave();
        }
        Ok(Reply::ok())
    }),
);
