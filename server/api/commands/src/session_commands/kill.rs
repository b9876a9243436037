//! The `killSessions`, `killAllSessions` and `killAllSessionsByPattern` commands, which end the
//! operations, cursors and transactions of sessions.
//!
//! The reply is sent only after they have ended, so that the client's next request cannot conflict
//! with a killed transaction or operation.

use super::patterns::{patterns, sessions, users};
use quire_bson::{DocBuf, RawDoc};
use quire_documents::SessionKey;
use quire_errors::Result;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource, own_resources,
};
use quire_request::lsid::session_key;
use quire_request::operations::Stop;
use quire_request::reply::Reply;
use quire_security::access_control::owner;
use quire_server_state::{Command, Context, Handler};
use std::collections::HashSet;

pub const KILL_SESSIONS: Command = Command::new(
    "killSessions",
    "Kills the operations, cursors and transactions of the specified sessions",
    Authorization::ByRequest(Resource::Cluster, &[PrivilegeAction::KillAnySession], own_resources),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(kill_sessions(context))),
);

pub const KILL_ALL_SESSIONS: Command = Command::new(
    "killAllSessions",
    "Kills all sessions, or those of the specified users",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::KillAnySession]),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(kill_all_sessions(context))),
);

pub const KILL_BY_PATTERN: Command = Command::new(
    "killAllSessionsByPattern",
    "Kills the sessions that match the specified patterns",
    Authorization::ByRequest(
        Resource::Cluster,
        &[PrivilegeAction::KillAnySession],
        required_privileges,
    ),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(kill_by_pattern(context))),
);

/// Determines the privileges needed to kill sessions: `killAnySession`, and also `impersonate` if a
/// session pattern names users or roles.
fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    privileges.add(AccessTarget::Cluster, &[PrivilegeAction::KillAnySession]);
    let patterns = request.named().as_array().unwrap_or(RawDoc::EMPTY);
    let names_other_users = |pattern: RawDoc<'_>| {
        ["uid", "users", "roles"].iter().any(|field| pattern.get(field).is_some())
    };
    if patterns.iter().any(|one| one.value().as_document().is_some_and(names_other_users)) {
        privileges.add(AccessTarget::Cluster, &[PrivilegeAction::Impersonate]);
    }
    Ok(())
}

async fn kill_sessions(context: &Context<'_>) -> Result<Reply> {
    let killed = sessions(context)?;
    context.arguments()?.finish()?;
    let killed: HashSet<_> = killed.into_iter().collect();
    // An empty list means all of this user's sessions, or all sessions if authentication is
    // disabled.
    let own = owner(context.server.security(), context.client);
    let is_own = |session: &SessionKey| own.is_none_or(|own| session.user == own);
    kill(context, &|session| match killed.is_empty() {
        true => is_own(session),
        false => killed.contains(session),
    })
    .await;
    Ok(Reply::ok())
}

async fn kill_all_sessions(context: &Context<'_>) -> Result<Reply> {
    let users = users(context)?;
    context.arguments()?.finish()?;
    kill(context, &|session| users.contains(session)).await;
    Ok(Reply::ok())
}

async fn kill_by_pattern(context: &Context<'_>) -> Result<Reply> {
    let patterns = patterns(context)?;
    context.arguments()?.finish()?;
    kill(context, &|session| patterns.contains(session)).await;
    Ok(Reply::ok())
}

type Matches<'m> = dyn Fn(&SessionKey) -> bool + Sync + 'm;

async fn kill(context: &Context<'_>, matches: &Matches<'_>) {
    let operations = context.server.operations();
    let mut killed = operations.list();
    killed.retain(|operation| {
        let own = operation.id == context.operation.id;
        !own && is_in(operation.lsid.as_ref(), matches)
    });
    for operation in &killed {
        operation.stop(Stop::Killed);
    }
    for operation in &killed {
        operations.wait_until_ended(operation.id).await;
    }
    // Close cursors last, since a killed operation may open one before it stops.
    close_cursors_and_transactions(context, matches);
}

pub(super) fn close_cursors_and_transactions(context: &Context<'_>, matches: &Matches<'_>) {
    context.server.transactions().end_transactions(|session, _| matches(session));
    context.server.cursors().kill_in_sessions(matches);
}

fn is_in(lsid: Option<&DocBuf>, matches: &Matches<'_>) -> bool {
    lsid.and_then(|lsid| session_key(lsid.as_raw()).ok()).is_some_and(|key| matches(&key))
}
