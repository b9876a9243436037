//! The `killCursors` command.

use quire_bson::fields::is_absent;
use quire_bson::{ArrayBuilder, RawDoc, RawValue, fields};
use quire_compat::stable_api::Api;
use quire_errors::{Code, CommandError, Result};
use quire_protocol::RequestKind;
use quire_request::command::{
    AccessTarget, Audit, Authorization, DataUse, PrivilegeAction, Resource, own_resources,
};
use quire_request::reply::Reply;
use quire_security::access_control::{is_allowed, is_owner};
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "killCursors",
    "Closes cursors",
    Authorization::ByRequest(
        Resource::Collection,
        &[PrivilegeAction::KillAnyCursor],
        own_resources,
    ),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.on_collection()
.in_transactions()
.in_api(Api::V1);

fn run(context: &Context<'_>) -> Result<Reply> {
    // The legacy `OP_KILL_CURSORS` has no collection name. Cursors are found by id alone.
    if context.request.kind() != RequestKind::Unanswered {
        context.target_name()?;
    }
    let mut arguments = context.arguments()?;
    let ids = read_ids(arguments.array("cursors")?)?;
    arguments.finish()?;
    for id in &ids {
        check_may_kill(context, *id)?;
    }
    let (mut killed, mut unknown) = (Vec::new(), Vec::new());
    for id in ids {
        let gone = context.server.cursors().kill(id);
        if gone { killed.push(id) } else { unknown.push(id) }
    }
    let list = |ids: &[i64], array: &mut ArrayBuilder| {
        for id in ids {
            array.push(RawValue::Int64(*id));
        }
    };
    Ok(Reply::with(|reply| {
        reply.append_array("cursorsKilled", |array| list(&killed, array));
        reply.append_array("cursorsNotFound", |array| list(&unknown, array));
        reply.append_array("cursorsAlive", |_| {});
        reply.append_array("cursorsUnknown", |_| {});
    }))
}

/// Allows users to kill their own cursors; other cursors require `killAnyCursor`.
fn check_may_kill(context: &Context<'_>, id: i64) -> Result<()> {
    let Some((owner, namespace)) = context.server.cursors().owner_of(id) else { return Ok(()) };
    if is_owner(context.server.security(), context.client, owner) {
        return Ok(());
    }
    let (database, collection) = namespace.split_once('.').unwrap_or_default();
    let target = AccessTarget::collection(database, collection);
    let any = &[PrivilegeAction::KillAnyCursor];
    if is_allowed(context.server.security(), context.client, &target, any)?
        || is_allowed(context.server.security(), context.client, &AccessTarget::Cluster, any)?
    {
        return Ok(());
    }
    let message = format!("not authorized to kill cursor {id}, which belongs to another user");
    Err(CommandError::new(Code::Unauthorized, message))
}

fn read_ids(cursors: RawDoc<'_>) -> Result<Vec<i64>> {
    let id = |(n, value): (usize, RawValue<'_>)| match value {
        RawValue::Int64(id) => Some(Ok(id)),
        value if is_absent(value) => None,
        other => Some(Err(fields::wrong_type(&format!("killCursors.cursors.{n}"), other, "long"))),
    };
    cursors.iter().map(|element| element.value()).enumerate().filter_map(id).collect()
}
