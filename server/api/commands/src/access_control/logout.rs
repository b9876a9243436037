//! `logout`: ends a connection's authentication.

use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Handler};

pub const COMMAND: Command = Command::new(
    "logout",
    "Logs out the connection's user",
    Authorization::Anyone,
    Audit::Logout,
    DataUse::None,
    Handler::Sync(|context| {
        context.arguments()?.finish()?;
        let login = &context.client.login;
        // `logout` applies only in the user's authentication database.
        if login.current().is_some_and(|user| user.name.database == context.database()) {
            login.log_out();
        }
        Ok(Reply::ok())
    }),
);
