//! SASL authentication: `saslStart`, `saslContinue` and speculative authentication in the
//! handshake.
//!
//! A failed attempt reveals nothing to the client: an unknown user name behaves like an existing
//! one until the last step.

use super::first_user::expected_record;
use super::login_attempt::{LoginAttempt, continue_as_verified, reject_login, report_failure};
use super::oidc;
use crate::SecurityState;
use crate::audit::AuditEvent;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{Document, doc};
use quire_compat::json;
use quire_documents::DATABASE_BYTES_MAX;
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{EXTERNAL, LoggedIn, MemberKeys, SaslConversation, SaslStep, UserName};
use quire_query::abort::AbortShield;
use quire_request::client::Client;
use quire_sasl::{OIDC, ScramCredentials, ScramMechanism, ScramServerStart};
use sha2::{Digest, Sha256};
use std::sync::Arc;

pub(super) const CONVERSATION_ID: i32 = 1;

/// The client's first SASL message (`saslStart`).
#[derive(Clone, Copy, Debug)]
pub struct SaslMessage<'a> {
    pub database: &'a str,
    pub mechanism: &'a str,
    pub payload: &'a [u8],
    /// `skipEmptyExchange`: the client omits the final empty message.
    pub skip_empty_exchange: bool,
    /// Whether this is speculative authentication, sent with the handshake.
    pub is_speculative: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub struct SaslReply {
    pub conversation: i32,
    pub done: bool,
    pub payload: Vec<u8>,
}

/// Returns the SCRAM mechanism with this name, or an error if it is unknown or disabled.
fn enabled_mechanism(security: &SecurityState, name: &str) -> Result<ScramMechanism> {
    let known = ScramMechanism::named(name);
    known.filter(|known| security.parameters.offers_mechanism(known.name())).ok_or_else(|| {
        CommandError::new(
            Code::MechanismUnavailable,
            format!("Received authentication for mechanism {name} which is unknown or not enabled"),
        )
    })
}

/// Returns the SCRAM mechanisms available to a user (`saslSupportedMechs`). An unknown user gets
/// all enabled mechanisms.
pub fn mechanisms_of(security: &SecurityState, name: &UserName) -> Result<Vec<&'static str>> {
    if name.database == EXTERNAL {
        return Ok(Vec::new());
    }
    let stored = security.access.rights.credentials(&security.groups.metadata().documents, name)?;
    let has = |mechanism: &ScramMechanism| {
        stored.as_ref().is_none_or(|all| all.iter().any(|own| own.mechanism() == *mechanism))
    };
    let all = ScramMechanism::ALL.into_iter().filter(has).map(ScramMechanism::name);
    Ok(all.filter(|name| security.parameters.offers_mechanism(name)).collect())
}

/// Handles `saslStart`, discarding any conversation in progress.
pub async fn begin(
    security: &SecurityState,
    client: &Client,
    message: &SaslMessage<'_>,
) -> Result<SaslReply> {
    abandon_conversation(security, client);

    // The conversation keeps this name, and speculative authentication can choose any.
    if message.database.len() > DATABASE_BYTES_MAX {
        let reason = format!("the authentication database name exceeds {DATABASE_BYTES_MAX} bytes");
        return Err(CommandError::invalid_namespace(reason));
    }

    if message.mechanism == OIDC && security.parameters.offers_mechanism(OIDC) {
        return oidc::begin(security, client, message).await;
    }
    let mechanism = enabled_mechanism(security, message.mechanism)?;
    let opening = match ScramServerStart::read(message.payload) {
        Ok(opening) => opening,
        Err(fault) => {
            let user = UserName::new("", message.database);
            return reject_login(security, client, user, mechanism.name(), &fault.to_string())
                .await;
        }
    };
    let user = UserName::new(opening.user(), message.database);
    // Reject speculative authentication with a mechanism for which the user has no credentials.
    // Drivers assume that a speculative reply uses the same mechanism that they then negotiate.
    if message.is_speculative && !mechanisms_of(security, &user)?.contains(&mechanism.name()) {
        let reason = format!("Unable to use {} based authentication for user", mechanism.name());
        return Err(CommandError::new(Code::MechanismUnavailable, reason));
    }
    let credentials = credentials(security, mechanism, &user)?;
    let (answered, payload) = match opening.answer(credentials, &nonce(security)) {
        Ok(challenge) => challenge,
        Err(fault) => {
            return reject_login(security, client, user, mechanism.name(), &fault.to_string())
                .await;
        }
    };
    *client.login.conversation.lock() = Some(Box::new(SaslConversation {
        user,
        mechanism: mechanism.name(),
        step: SaslStep::Proof(answered),
        skips_last: message.skip_empty_exchange,
        is_speculative: message.is_speculative,
    }));
    Ok(SaslReply { conversation: CONVERSATION_ID, done: false, payload })
}

/// Handles `saslContinue`. The client is authenticated only after the last step.
pub async fn proceed(
    security: &SecurityState,
    client: &Client,
    conversation: i32,
    payload: &[u8],
) -> Result<SaslReply> {
    let missing = || protocol_error("No SASL session state found");

    // The client keeps its conversation during this wait, so that a cancellation cannot lose the record of the login.
    let pending = client.login.conversation.lock().as_deref().map(verified_user);
    if let Some(user) = pending.ok_or_else(missing)? {
        continue_as_verified(client, &user).await;
    }
    if conversation != CONVERSATION_ID {
        abandon_conversation(security, client);
        return Err(protocol_error("sasl: Mismatched conversation id"));
    }

    let begun = client.login.conversation.lock().take().ok_or_else(missing)?;
    let SaslConversation { user, mechanism, step, skips_last: skip_empty_exchange, is_speculative } =
        *begun;
    let answered = match step {
        SaslStep::Proof(answered) => answered,
        SaslStep::Last(logged_in) => {
            log_in(security, client, logged_in, is_speculative)?;
            return Ok(SaslReply { conversation, done: true, payload: Vec::new() });
        }
        SaslStep::Token => {
            oidc::await_keys(security, mechanism, payload).await;
            return oidc::finish(security, client, payload, is_speculative).await;
        }
    };

    let attempt = LoginAttempt::begin(security, client, user.clone(), mechanism).await?;
    let signature = answered.verify(payload).map_err(|fault| attempt.reject(&fault.to_string()))?;
    let rights = attempt.accept(&user, None).await?;

    let logged_in = Arc::new(LoggedIn::new(user.clone(), mechanism, None, rights));
    if skip_empty_exchange {
        log_in(security, client, logged_in, is_speculative)?;
    } else {
        let step = SaslStep::Last(logged_in);
        let last = SaslConversation {
            user,
            mechanism,
            step,
            skips_last: skip_empty_exchange,
            is_speculative,
        };
        *client.login.conversation.lock() = Some(Box::new(last));
    }
    Ok(SaslReply { conversation, done: skip_empty_exchange, payload: signature })
}

/// Ends the client's conversation. If the client has learnt that its
/// credential is valid, the incomplete login is recorded as a failure.
pub fn abandon_conversation(security: &SecurityState, client: &Client) {
    let Some(conversation) = client.login.conversation.lock().take() else { return };
    if let Some(user) = verified_user(&conversation) {
        let failure = CommandError::new(Code::AuthenticationAbandoned, "the login was abandoned");
        report_failure(security, client, &user, conversation.mechanism, &failure);
    }
}

/// Returns the user, if only the final empty message is missing.
fn verified_user(conversation: &SaslConversation) -> Option<UserName> {
    matches!(conversation.step, SaslStep::Last(_)).then(|| conversation.user.clone())
}

fn protocol_error(text: &str) -> CommandError {
    CommandError::new(Code::ProtocolError, text)
}

/// Returns the SCRAM credentials to verify a proof against. An unknown user gets fake credentials
/// that match no password.
pub(super) fn credentials(
    security: &SecurityState,
    mechanism: ScramMechanism,
    user: &UserName,
) -> Result<Vec<ScramCredentials>> {
    if security.access.is_member(user) {
        return security.access.members.credentials(mechanism, &salt(security, mechanism));
    }
    let known = match expected_record(security, user)? {
        Some(expected) => Some(expected.credentials.into()),
        None => security.access.rights.credentials(&security.groups.metadata().documents, user)?,
    };
    let all_mechanisms = known.as_deref().unwrap_or_default();
    if let Some(own) = all_mechanisms.iter().find(|own| own.mechanism() == mechanism) {
        return Ok(vec![own.clone()]);
    }
    let iterations = security.parameters.scram_iterations(mechanism);
    let fake = ScramCredentials::for_unknown_user(
        mechanism,
        &user.to_string(),
        &secret(security),
        iterations,
    );
    fake.map(|fake| vec![fake]).map_err(|fault| CommandError::internal(fault.to_string()))
}

/// Returns the secret from which fake SCRAM credentials for unknown users are derived. It is the
/// same on all members and across restarts, and is hidden from unauthenticated clients.
fn secret(security: &SecurityState) -> [u8; 32] {
    let catalog = security.groups.metadata().documents.catalog();
    let users = catalog.find_by_name("admin", "system.users");
    Sha256::digest(users.map(|users| users.uuid).unwrap_or_default()).into()
}

pub fn salt(security: &SecurityState, mechanism: ScramMechanism) -> Vec<u8> {
    let mut salt = Vec::with_capacity(mechanism.salt_bytes());
    while salt.len() < mechanism.salt_bytes() {
        salt.extend(security.host.random().to_le_bytes());
    }
    salt.truncate(mechanism.salt_bytes());
    salt
}

fn nonce(security: &SecurityState) -> String {
    STANDARD.encode([(); 3].map(|()| security.host.random().to_le_bytes()).concat())
}

/// Marks the connection as authenticated by `user`. No other user can authenticate on it before a
/// logout.
pub(super) fn log_in(
    security: &SecurityState,
    client: &Client,
    user: Arc<LoggedIn>,
    is_speculative: bool,
) -> Result<()> {
    log_in_with_info((security, client), user, is_speculative, Document::new())
}

/// Like `log_in`, with extra fields for the log and audit records.
pub(super) fn log_in_with_info(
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
        let failure = CommandError::location(code, message);
        report_failure(security, client, &user.name, user.mechanism, &failure);
        return Err(failure);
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

    // The login must not take effect without its audit event.
    let _shield = AbortShield::raise();
    client.login.log_in(user.clone());

    let name = &user.name;
    let mut param = doc! { "user": &name.user, "db": &name.database, "mechanism": user.mechanism };
    param.extend(more);
    security.audit(Some(client), AuditEvent { kind: "authenticate", param, result: 0 });
    Ok(())
}
