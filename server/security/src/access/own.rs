//! What belongs to whom.
//!
//! Owns whose session an `lsid` is. A client names only the half that it has made up; the other half is the
//! digest of its user, so that two users who made up the same have two sessions.

use super::authorizing::may;
use crate::SecurityState;
use quire_access::{AccessTarget, MemberKeys, PrivilegeAction};
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_request::client::Client;
use quire_request::generic::GenericArguments;
use quire_request::lsid::{NOBODY, session_key};

/// Makes the session of a request that of its user. Where nobody has said who he is though he has to, there are
/// no sessions, and what may run all the same needs none; nor does it set the time that everybody goes by.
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
        generic.lsid = Some(whole(lsid.as_raw(), user.digest, may_name_others)?);
    }
    Ok(())
}

/// Both halves. Other members name the whole themselves, for their clients.
fn whole(lsid: RawDoc<'_>, digest: [u8; 32], may_name_others: bool) -> Result<DocBuf> {
    match lsid.get("uid") {
        Some(RawValue::Binary { bytes, .. }) if bytes == digest => return Ok(lsid.into()),
        Some(_) if may_name_others => return Ok(lsid.into()),
        Some(_) => return Err(of_others()),
        None => {}
    }
    let mut whole = DocBuilder::new();
    for element in lsid {
        whole.append_element(element);
    }
    whole.append("uid", RawValue::Binary { subtype: 0, bytes: &digest });
    Ok(whole.finish())
}

fn of_others() -> CommandError {
    let words = "Unauthorized to set user digest in LogicalSessionId";
    CommandError::new(Code::Unauthorized, words)
}

/// Whose it is what a client begins: a cursor, or a session. Where nobody has to log in, it is nobody's, also
/// when somebody did.
pub fn owner(security: &SecurityState, client: &Client) -> Option<[u8; 32]> {
    if security.access.is_enforced() { client.login.digest() } else { None }
}

/// By which sessions know a client, also one who has not said who he is.
pub fn own_digest(security: &SecurityState, client: &Client) -> [u8; 32] {
    owner(security, client).unwrap_or(NOBODY)
}

/// The session that a command's own arguments name. Only who may act as others can name one of theirs.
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
    let may_act = || may(security, client, &AccessTarget::Cluster, &[PrivilegeAction::Impersonate]);
    match key.user == digest || may_act()? {
        true => Ok(key),
        false => Err(of_others()),
    }
}

/// Whether what somebody began is this client's as well: where nobody has to log in, it is everybody's.
pub fn is_own(security: &SecurityState, client: &Client, owner: Option<[u8; 32]>) -> bool {
    !security.access.is_enforced() || client.login.digest() == owner
}
