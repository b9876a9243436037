//! The `driverOIDTest` test command.

use quire_bson::RawValue;
use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "driverOIDTest",
    "Echoes an ObjectId and its hex string",
    Authorization::AnyUser,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.for_tests();

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let RawValue::ObjectId(id) = context.target() else {
        return Err(CommandError::bad_value("not oid"));
    };
    Ok(Reply::with(|b| {
        b.append("oid", RawValue::ObjectId(id));
        b.append_str("str", &id.to_hex());
    }))
}
