//! Ownership of sessions, cursors and operations.
//!
//! A logical session id (`lsid`) combines a client-chosen id with the digest of the user, so two
//! users who choose the same id get separate sessions.

use super::authorization::is_allowed;
use crate::SecurityState;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{AccessTarget, MemberKeys, PrivilegeAction};
use quire_request::client::Client;
use quire_request::generic_arguments::GenericArguments;
use quire_request::lsid::{ANONYMOUS_UID, session_key};

/// Binds the request's session to its user. If access control is enforced and the client is
/// unauthenticated, its session, transaction and cluster time arguments are dropped.
pub fn adopt_session(
    security: &SecurityState,
    client: &Client,
    generic: &mut GenericArguments,
) -> Result<()> {
    if !security.access.is_enforced() {
        return Ok(());
    }
    let Some(user) = client.login.current() else {
        (generic.lsid, generic.transaction_number) = (None, None);
        (generic.in_transaction, generic.starts_transaction) = (false, false);
        generic.cluster_time = None;
        return Ok(());
    };
    if let Some(lsid) = &generic.lsid {
        let may_name_others = MemberKeys::is_name(&user.name);
        generic.lsid = Some(with_user_digest(lsid.as_raw(), user.digest, may_name_others)?);
    }
    Ok(())
}

/// Adds the user digest (`uid`) to an `lsid`. Only a replica set member may supply another user's
/// digest, on behalf of its client.
fn with_user_digest(lsid: RawDoc<'_>, digest: [u8; 32], may_name_others: bool) -> Result<DocBuf> {
    match lsid.get("uid") {
        Some(RawValue::Binary { bytes, .. }) if bytes == digest => return Ok(lsid.into()),
        Some(_) if may_name_others => return Ok(lsid.into()),
        Some(_) => return Err(foreign_session_error()),
        None => {}
    }
    let mut with_user_digest = DocBuilder::new();
    for element in lsid {
        with_user_digest.append_element(element);
    }
    with_user_digest.append("uid", RawValue::Binary { subtype: 0, bytes: &digest });
    Ok(with_user_digest.finish())
}

fn foreign_session_error() -> CommandError {
    let message = "Unauthorized to set user digest in LogicalSessionId";
    CommandError::new(Code::Unauthorized, message)
}

/// Returns the digest of the user who owns a new cursor or session. Returns `None` if access
/// control is not enforced, even after a login.
pub fn owner(security: &SecurityState, client: &Client) -> Option<[u8; 32]> {
    if security.access.is_enforced() { client.login.digest() } else { None }
}

/// Returns the user digest (`uid`) for the client's sessions. Without an authenticated user or
/// enforced access control, it is the anonymous digest.
pub fn own_digest(security: &SecurityState, client: &Client) -> [u8; 32] {
    owner(security, client).unwrap_or(ANONYMOUS_UID)
}

/// Resolves an `lsid` in a command's arguments. Naming another user's session requires the
/// `impersonate` privilege.
pub fn session_of(
    security: &SecurityState,
    client: &Client,
    lsid: RawDoc<'_>,
) -> Result<SessionKey> {
    let key = session_key(lsid)?;
    let Some(digest) = owner(security, client) else { return Ok(key) };
    if lsid.get("uid").is_none() {
        return Ok(SessionKey { user: digest, ..key });
    }
    let may_act =
        || is_allowed(security, client, &AccessTarget::Cluster, &[PrivilegeAction::Impersonate]);
    match key.user == digest || may_act()? {
        true => Ok(key),
        false => Err(foreign_session_error()),
    }
}

/// Returns whether the client owns a resource with this `owner`. Always true if access control is
/// not enforced.
pub fn is_owner(security: &SecurityState, client: &Client, owner: Option<[u8; 32]>) -> bool {
    !security.access.is_enforced() || client.login.digest() == owner
}
