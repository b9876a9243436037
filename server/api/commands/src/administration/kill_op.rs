//! `killOp`: interrupts a running operation.

use quire_errors::{Code, CommandError, Result};
use quire_request::arguments::integer;
use quire_request::command::{
    AccessTarget, Audit, Authorization, DataUse, PrivilegeAction, Resource, own_resources,
};
use quire_request::operations::Stop;
use quire_request::reply::Reply;
use quire_security::access_control::{is_allowed, is_owner};
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "killOp",
    "Interrupts a running operation",
    Authorization::ByRequest(Resource::Cluster, &[PrivilegeAction::Killop], own_resources),
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let Some(value) = context.body().get("op") else {
        return Err(CommandError::new(Code::NoSuchKey, "Missing expected field \"op\""));
    };
    let Some(id) = value.is_number().then(|| integer(value)).flatten() else {
        return Err(CommandError::type_mismatch(format!(
            "Expected field \"op\" to have numeric type, but found {}",
            value.type_name()
        )));
    };
    let Ok(id) = i32::try_from(id) else {
        return Err(CommandError::location(26823, format!("invalid op : {id}")));
    };
    // Killing an unknown or finished operation is not an error.
    if let Some(operation) = context.server.operations().find(id) {
        let is_own =
            is_owner(context.server.security(), context.client, operation.client.login.digest());
        if !is_own
            && !is_allowed(
                context.server.security(),
                context.client,
                &AccessTarget::Cluster,
                &[PrivilegeAction::Killop],
            )?
        {
            return Err(CommandError::new(Code::Unauthorized, "Unauthorized"));
        }
        tracing::info!(target: "COMMAND", id = 20482, op = id, "going to kill op");
        operation.stop(Stop::Killed);
    }
    Ok(Reply::with(|b| {
        b.append_str("info", "attempting to kill op");
    }))
}
