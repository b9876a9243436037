//! `killSessions` and its kin: what sessions have running and open ends.
//!
//! All of it is over before the reply goes out, so that what the client sends next does not meet it.

use super::patterns::{SessionPattern, patterns, sessions, users};
use quire_bson::{DocBuf, RawDoc};
use quire_context::{Command, Context, Handler};
use quire_documents::SessionKey;
use quire_errors::Result;
use quire_request::command::{
    AccessRequest, AccessTarget, Authorization, DataUse, Demands, PrivilegeAction, Resource,
    own_things,
};
use quire_request::lsid::session_key;
use quire_request::operations::Stop;
use quire_request::reply::Reply;
use quire_security::access::owner;
use std::collections::HashSet;

pub const KILL_SESSIONS: Command = Command::new(
    "killSessions",
    "ends what sessions have running, by their ids",
    Authorization::ByRequest(Resource::Cluster, &[PrivilegeAction::KillAnySession], own_things),
    DataUse::None,
    Handler::Later(|context| Box::pin(kill_sessions(context))),
);

pub const KILL_ALL_SESSIONS: Command = Command::new(
    "killAllSessions",
    "ends what all sessions have running, or those of some users",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::KillAnySession]),
    DataUse::None,
    Handler::Later(|context| Box::pin(kill_all_sessions(context))),
);

pub const KILL_BY_PATTERN: Command = Command::new(
    "killAllSessionsByPattern",
    "ends what sessions have running, by patterns",
    Authorization::ByRequest(Resource::Cluster, &[PrivilegeAction::KillAnySession], takes),
    DataUse::None,
    Handler::Later(|context| Box::pin(kill_by_pattern(context))),
);

/// Patterns by users and roles speak for others.
fn takes(asked: &AccessRequest<'_>, demands: &mut Demands) -> Result<()> {
    demands.add(AccessTarget::Cluster, &[PrivilegeAction::KillAnySession]);
    let patterns = asked.named().as_array().unwrap_or(RawDoc::EMPTY);
    let speaks_for_others = |pattern: RawDoc<'_>| {
        ["uid", "users", "roles"].iter().any(|field| pattern.get(field).is_some())
    };
    if patterns.iter().any(|one| one.value().as_document().is_some_and(speaks_for_others)) {
        demands.add(AccessTarget::Cluster, &[PrivilegeAction::Impersonate]);
    }
    Ok(())
}

async fn kill_sessions(context: &Context<'_>) -> Result<Reply> {
    let killed = sessions(context)?;
    context.arguments()?.finish()?;
    let killed: HashSet<_> = killed.into_iter().collect();
    // An empty list means all sessions of this user; where nobody logs in, that is everybody's.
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
    kill_matching(context, &users).await;
    Ok(Reply::ok())
}

async fn kill_by_pattern(context: &Context<'_>) -> Result<Reply> {
    let patterns = patterns(context)?;
    context.arguments()?.finish()?;
    kill_matching(context, &patterns).await;
    Ok(Reply::ok())
}

async fn kill_matching(context: &Context<'_>, patterns: &[SessionPattern]) {
    kill(context, &|session| patterns.iter().any(|pattern| pattern.matches(session))).await;
}

/// Which sessions are meant.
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
        operations.end_of(operation.id).await;
    }
    // What ran may have opened cursors until it stopped.
    end_rest(context, matches);
}

/// Closes the cursors of the sessions that `matches` picks, and ends their transactions.
pub(super) fn end_rest(context: &Context<'_>, matches: &Matches<'_>) {
    context.server.transactions().end_transactions(|session, _| matches(session));
    context.server.cursors().kill_where(|_, lsid| is_in(lsid, matches));
}

fn is_in(lsid: Option<&DocBuf>, matches: &Matches<'_>) -> bool {
    lsid.and_then(|lsid| session_key(lsid.as_raw()).ok()).is_some_and(|key| matches(&key))
}
