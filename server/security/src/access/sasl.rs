//! Logging in by SASL: `saslStart` and `saslContinue`, or the first of them within a handshake.
//!
//! Owns whose credentials a proof is held against, and what becomes of a connection that has proven itself. Whoever
//! fails is told nothing but that: a name that nobody has looks like any other until the end.

use super::first_user::{current_rights, expected_record};
use super::rights::read_user;
use super::tokens;
use crate::SecurityState;
use crate::audit::AuditEvent;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_access::{
    AccessRights, EXTERNAL, LoggedIn, MemberKeys, PeerAddresses, RoleName, SaslConversation,
    SaslStep, UserName,
};
use quire_auth::{OIDC, ScramCredentials, ScramMechanism, ScramOpening};
use quire_bson::{Document, doc};
use quire_compat::json;
use quire_errors::{Code, CommandError, Result};
use quire_request::client::Client;
use sha2::{Digest, Sha256};
use std::sync::Arc;
use std::time::Instant;

/// The number of every conversation: a connection has one at a time.
pub(super) const CONVERSATION: i32 = 1;

/// A client begins.
#[derive(Clone, Copy, Debug)]
pub struct SaslMessage<'a> {
    pub database: &'a str,
    pub mechanism: &'a str,
    pub payload: &'a [u8],
    /// It needs no empty message at the end.
    pub skips_last: bool,
    /// It does so within its handshake.
    pub is_speculative: bool,
}

/// What it is answered.
#[derive(Debug, PartialEq, Eq)]
pub struct SaslReply {
    pub conversation: i32,
    pub done: bool,
    pub payload: Vec<u8>,
}

/// All that a client is told whose proof is worth nothing.
fn failed() -> CommandError {
    CommandError::new(Code::AuthenticationFailed, "Authentication failed.")
}

/// The mechanism of a name, if this server takes it.
fn offered(security: &SecurityState, name: &str) -> Result<ScramMechanism> {
    let known = ScramMechanism::named(name);
    known.filter(|known| security.parameters.offers_mechanism(known.name())).ok_or_else(|| {
        CommandError::new(
            Code::MechanismUnavailable,
            format!("Received authentication for mechanism {name} which is unknown or not enabled"),
        )
    })
}

/// The mechanisms by which a user can log in with a password. One who is not there has all of them.
pub fn mechanisms_of(security: &SecurityState, name: &UserName) -> Result<Vec<&'static str>> {
    if name.database == EXTERNAL {
        return Ok(Vec::new());
    }
    let user = read_user(&security.groups.metadata().documents, name)?;
    let has = |mechanism: &ScramMechanism| {
        user.as_ref().is_none_or(|user| user.credentials_for(*mechanism).is_some())
    };
    let all = ScramMechanism::ALL.into_iter().filter(has).map(ScramMechanism::name);
    Ok(all.filter(|name| security.parameters.offers_mechanism(name)).collect())
}

/// Begins a conversation; one that had begun is forgotten.
pub fn begin(
    security: &SecurityState,
    client: &Client,
    message: &SaslMessage<'_>,
) -> Result<SaslReply> {
    *client.login.conversation.lock() = None;
    if message.mechanism == OIDC && security.parameters.offers_mechanism(OIDC) {
        return tokens::begin(security, client, message);
    }
    let mechanism = offered(security, message.mechanism)?;
    let opening = ScramOpening::read(message.payload);
    let opening = opening.map_err(|fault| {
        let user = UserName::new("", message.database);
        refuse((security, client), &user, mechanism.name(), &fault.to_string())
    })?;
    let user = UserName::new(opening.user(), message.database);
    // A driver takes any answer within its handshake for one to the mechanism that it comes to choose.
    if message.is_speculative && !mechanisms_of(security, &user)?.contains(&mechanism.name()) {
        let why = format!("Unable to use {} based authentication for user", mechanism.name());
        return Err(CommandError::new(Code::MechanismUnavailable, why));
    }
    let credentials = credentials(security, mechanism, &user)?;
    let (answered, payload) = opening
        .answer(credentials, &nonce(security))
        .map_err(|fault| refuse((security, client), &user, mechanism.name(), &fault.to_string()))?;
    *client.login.conversation.lock() = Some(Box::new(SaslConversation {
        user,
        mechanism: mechanism.name(),
        step: SaslStep::Proof(answered),
        skips_last: message.skips_last,
        is_speculative: message.is_speculative,
    }));
    Ok(SaslReply { conversation: CONVERSATION, done: false, payload })
}

/// Goes on with it. Only who is at its end is somebody.
pub async fn proceed(
    security: &SecurityState,
    client: &Client,
    conversation: i32,
    payload: &[u8],
) -> Result<SaslReply> {
    let begun = client.login.conversation.lock().take();
    let begun = begun.ok_or_else(|| protocol_error("No SASL session state found"))?;
    if conversation != CONVERSATION {
        return Err(protocol_error("sasl: Mismatched conversation id"));
    }
    let SaslConversation { user, mechanism, step, skips_last, is_speculative } = *begun;
    let answered = match step {
        SaslStep::Proof(answered) => answered,
        SaslStep::Last(logged_in) => {
            enter(security, client, logged_in, is_speculative)?;
            return Ok(SaslReply { conversation, done: true, payload: Vec::new() });
        }
        SaslStep::Token => {
            tokens::await_keys(security, mechanism, payload).await;
            return tokens::finish(security, client, payload, is_speculative);
        }
    };
    let signature = match answered.judge(payload) {
        Ok(signature) => signature,
        Err(fault) => {
            // Logged first, because the client may disconnect during the delay.
            let error = refuse((security, client), &user, mechanism, &fault.to_string());
            let address = client.remote.map(|remote| remote.ip());
            let delay = security.access.attempts.failed(address, &user, Instant::now());
            if !delay.is_zero() {
                security.host.sleep(delay).await;
            }
            return Err(error);
        }
    };
    let rights = look_up(security, client, (&user, None), mechanism)?;
    let logged_in = Arc::new(LoggedIn::new(user.clone(), mechanism, None, rights));
    if skips_last {
        enter(security, client, logged_in, is_speculative)?;
    } else {
        let step = SaslStep::Last(logged_in);
        let last = SaslConversation { user, mechanism, step, skips_last, is_speculative };
        *client.login.conversation.lock() = Some(Box::new(last));
    }
    Ok(SaslReply { conversation, done: skips_last, payload: signature })
}

fn protocol_error(words: &str) -> CommandError {
    CommandError::new(Code::ProtocolError, words)
}

/// What a proof is held against: where there is no such user, credentials that no password fits.
pub(super) fn credentials(
    security: &SecurityState,
    mechanism: ScramMechanism,
    user: &UserName,
) -> Result<Vec<ScramCredentials>> {
    if security.access.is_member(user) {
        return security.access.members.credentials(mechanism, &salt(security, mechanism));
    }
    let known = match expected_record(security, user)? {
        Some(expected) => Some(expected),
        None => read_user(&security.groups.metadata().documents, user)?,
    };
    if let Some(own) = known.as_ref().and_then(|known| known.credentials_for(mechanism)) {
        return Ok(vec![own.clone()]);
    }
    let iterations = security.parameters.scram_iterations(mechanism);
    let nobody =
        ScramCredentials::of_nobody(mechanism, &user.to_string(), &secret(security), iterations);
    nobody.map(|nobody| vec![nobody]).map_err(|fault| CommandError::internal(fault.to_string()))
}

/// The same on all members and after each start, and known to nobody who has not logged in.
fn secret(security: &SecurityState) -> [u8; 32] {
    let catalog = security.groups.metadata().documents.catalog();
    let users = catalog.find_by_name("admin", "system.users");
    Sha256::digest(users.map(|users| users.uuid).unwrap_or_default()).into()
}

/// Bytes that were never used before.
pub fn salt(security: &SecurityState, mechanism: ScramMechanism) -> Vec<u8> {
    let mut salt = Vec::with_capacity(mechanism.salt_bytes());
    while salt.len() < mechanism.salt_bytes() {
        salt.extend(security.host.random().to_le_bytes());
    }
    salt.truncate(mechanism.salt_bytes());
    salt
}

/// Text that was never used before.
fn nonce(security: &SecurityState) -> String {
    STANDARD.encode([(); 3].map(|()| security.host.random().to_le_bytes()).concat())
}

/// Who it is that has proven it, and what he may do; a user who may not come this way has no rights.
pub(super) fn look_up(
    security: &SecurityState,
    client: &Client,
    (user, granted): (&UserName, Option<&[RoleName]>),
    mechanism: &str,
) -> Result<(u64, Arc<AccessRights>)> {
    if security.access.is_member(user) {
        return Ok((u64::MAX, MemberKeys::rights()));
    }
    let (version, rights) = current_rights(security, user, granted)?;
    let rights = rights.filter(|rights| rights.admit(ends(client)));
    let why = "he is gone, or may not come from there";
    Ok((version, rights.ok_or_else(|| refuse((security, client), user, mechanism, why))?))
}

/// The addresses of a connection.
pub(super) fn ends(client: &Client) -> PeerAddresses {
    PeerAddresses {
        client: client.remote.map(|remote| remote.ip()),
        server: client.reached.map(|reached| reached.ip()),
    }
}

/// From here on the connection is his, and no one else's until he logs out.
pub(super) fn enter(
    security: &SecurityState,
    client: &Client,
    user: Arc<LoggedIn>,
    is_speculative: bool,
) -> Result<()> {
    enter_telling((security, client), user, is_speculative, Document::new())
}

/// The same of somebody of whom the log and the audit log are told more.
pub(super) fn enter_telling(
    (security, client): (&SecurityState, &Client),
    user: Arc<LoggedIn>,
    is_speculative: bool,
    more: Document,
) -> Result<()> {
    let before = client.login.current();
    if let Some(before) = before.filter(|before| before.name != user.name) {
        let (code, words) = match before.name.database == user.name.database {
            true => {
                (5_626_701, "Each client connection may only be authenticated once. Previously")
            }
            false => {
                (5_626_702, "Client has attempted to authenticate on multiple databases. Already")
            }
        };
        let message = format!("{words} authenticated as: {}", before.name);
        return Err(CommandError::location(code, message));
    }
    let is_member = MemberKeys::is_name(&user.name);
    tracing::info!(
        target: "ACCESS",
        id = 5_286_306,
        ctx = client.name(),
        client = client.remote_text(),
        isSpeculative = is_speculative,
        isClusterMember = is_member,
        mechanism = user.mechanism,
        user = user.name.user,
        db = user.name.database,
        result = 0,
        json.extraInfo = json::text(&more),
        "Successfully authenticated"
    );
    if is_member {
        client.note_internal();
    }
    client.login.enter(user.clone());
    tell((security, client), &user.name, user.mechanism, more, 0);
    Ok(())
}

/// Tells the audit log of a login.
fn tell(
    (security, client): (&SecurityState, &Client),
    user: &UserName,
    mechanism: &str,
    more: Document,
    result: i32,
) {
    let mut param = doc! { "user": &*user.user, "db": &*user.database, "mechanism": mechanism };
    param.extend(more);
    security.audit(Some(client), AuditEvent { kind: "authenticate", param, result });
}

/// Tells the log why, and the client nothing.
pub(super) fn refuse(
    (security, client): (&SecurityState, &Client),
    user: &UserName,
    mechanism: &str,
    why: &str,
) -> CommandError {
    tracing::info!(
        target: "ACCESS",
        id = 5_286_307,
        ctx = client.name(),
        client = client.remote_text(),
        mechanism,
        user = user.user,
        db = user.database,
        error = why,
        result = Code::AuthenticationFailed.number(),
        "Failed to authenticate"
    );
    let result = Code::AuthenticationFailed.number();
    tell((security, client), user, mechanism, Document::new(), result);
    failed()
}
