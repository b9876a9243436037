//! The legacy `getLastError` and `resetError` commands: the outcome of the previous command on a
//! connection.

use quire_bson::{RawDoc, RawValue};
use quire_compat::emulated_version::Behaviour;
use quire_errors::{Code, CommandError, Result};
use quire_request::arguments::integer;
use quire_request::client::Client;
use quire_request::command::{Audit, Authorization, CommandProperties, DataUse};
use quire_request::last_outcome::LastOutcome;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, Server};

pub const GET: Command = Command::new(
    "getLastError",
    "Returns the outcome of the previous command on this connection",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(get),
)
.with_aliases(&["getlasterror"])
.available_with(Behaviour::LastError);

pub const RESET: Command = Command::new(
    "resetError",
    "Clears the outcome that getLastError reports",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(reset),
)
.with_aliases(&["reseterror"])
.available_with(Behaviour::LastError);

pub fn record_outcome(
    server: &Server,
    client: &Client,
    command: &CommandProperties,
    reply: RawDoc<'_>,
) {
    let is_asking = [GET.properties.name, "hello", "isMaster"].contains(&command.name);
    if !is_asking && server.info().emulated_version.has(Behaviour::LastError) {
        client.note_outcome(LastOutcome::of(command.class, reply));
    }
}

/// Records a request that failed before it ran. `getLastError` would otherwise report the success of an earlier one.
pub fn record_rejection(server: &Server, client: &Client, error: &CommandError) {
    if server.info().emulated_version.has(Behaviour::LastError) {
        client.note_outcome(LastOutcome::rejected(error));
    }
}

fn get(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let wanted = arguments.take("w");
    // These options are ignored: every acknowledged write is already durable on a majority, so
    // there is nothing to wait for.
    for met in ["j", "fsync", "wtimeout", "wOpTime", "wElectionId"] {
        arguments.ignore(met);
    }
    arguments.finish()?;
    check_w(wanted)?;
    Ok(Reply::with(|b| {
        b.append_i32("connectionId", i32::try_from(context.client.id).unwrap_or(i32::MAX));
        context.client.with_outcome(|outcome| outcome.append(b));
    }))
}

/// Rejects a `w` other than 0, 1 or `"majority"`. A completed write is only known to be on a
/// majority.
fn check_w(wanted: Option<RawValue<'_>>) -> Result<()> {
    let is_met = match wanted {
        None | Some(RawValue::Null | RawValue::String("majority" | "")) => true,
        Some(number) => integer(number).is_some_and(|members| members <= 1),
    };
    if is_met {
        return Ok(());
    }
    Err(CommandError::new(
        Code::CommandNotSupported,
        "getLastError supports only w: 1 or w: \"majority\"; use a write concern instead",
    ))
}

fn reset(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    Ok(Reply::ok())
}
