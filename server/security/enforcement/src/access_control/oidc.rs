//! OIDC authentication (`MONGODB-OIDC`) with a JWT from an identity provider.
//!
//! In the human flow the client first requests the provider's details and then returns with a
//! token. In the machine flow it sends the token at once.

use super::login_attempt::{LoginAttempt, reject_login};
use super::sasl::{CONVERSATION_ID, SaslMessage, SaslReply, log_in_with_info};
use crate::SecurityState;
use quire_bson::{DocBuilder, Document, DocumentLimits, RawDoc, RawValue, doc, validate};
use quire_compat::json;
use quire_errors::Result;
use quire_privileges::{
    EXTERNAL, IdentityProvider, LoggedIn, SaslConversation, SaslStep, UserName,
};
use quire_request::client::Client;
use quire_sasl::{OIDC, TokenClaims, TokenOrigin};
use quire_tasks::{Task, TaskSupervisor};
use std::sync::Arc;

#[derive(Clone, Copy)]
enum TokenMessage<'a> {
    Token(&'a str),
    /// The client requests the identity provider's details, optionally for a principal name.
    ProviderRequest(Option<&'a str>),
}

impl TokenMessage<'_> {
    /// Parses a SASL payload. Returns `None` if it is not a valid OIDC message.
    fn read(payload: &[u8]) -> Option<TokenMessage<'_>> {
        let request = match payload.is_empty() {
            true => RawDoc::EMPTY,
            false => validate(payload, DocumentLimits::default()).ok()?,
        };
        match (request.get("jwt"), request.get("n")) {
            (Some(RawValue::String(token)), _) => Some(TokenMessage::Token(token)),
            (None, Some(RawValue::String(name))) => Some(TokenMessage::ProviderRequest(Some(name))),
            (None, None) => Some(TokenMessage::ProviderRequest(None)),
            _ => None,
        }
    }
}

/// If the token in `payload` is signed with an unknown key, waits until the provider's key set
/// (JWKS) has been refreshed.
pub async fn await_keys(security: &SecurityState, mechanism: &str, payload: &[u8]) {
    if mechanism != OIDC || !security.parameters.offers_mechanism(OIDC) {
        return;
    }
    let Some(TokenMessage::Token(token)) = TokenMessage::read(payload) else { return };
    let Some(origin) = TokenOrigin::read(token) else { return };
    let Some(issuer) = security.provider_keys().issuer_of(&origin) else { return };

    // A forged token can list thousands of audiences, which take many times its size.
    drop(origin.audience);
    let cooldown = security.parameters.jwks_quiesce_period();
    issuer.await_key(&*security.host, cooldown, origin.key.as_deref()).await;
}

/// Starts one background task per issuer, which keeps its signing keys (JWKS) up to date.
pub fn start_key_refresh(security: &SecurityState, tasks: &TaskSupervisor) {
    for issuer in security.provider_keys().issuers() {
        let state = (issuer.clone(), security.host.clone());
        tasks.spawn(Task::new("oidc-keys"), state, |(issuer, host)| issuer.fetch(host));
    }
}

/// Handles `saslStart` for OIDC: authenticates a client that sends a token, or replies with the
/// identity provider's details.
pub(super) async fn begin(
    security: &SecurityState,
    client: &Client,
    message: &SaslMessage<'_>,
) -> Result<SaslReply> {
    let reject = |why| reject_login(security, client, UserName::new("", EXTERNAL), OIDC, why);
    if message.database != EXTERNAL {
        return reject("OIDC users must authenticate against the $external database").await;
    }
    let name = match TokenMessage::read(message.payload) {
        Some(TokenMessage::ProviderRequest(name)) => name,
        Some(TokenMessage::Token(token)) => {
            return log_in_with_token(security, client, token, message.is_speculative).await;
        }
        None => return reject("malformed OIDC payload").await,
    };
    let providers = &security.provider_keys().providers;
    let Some(provider) = providers.for_principal(name) else {
        return reject("no identity provider matches the principal name").await;
    };
    let mut info = DocBuilder::new();
    provider.append_idp_info(&mut info);
    *client.login.conversation.lock() = Some(Box::new(SaslConversation {
        // The token names the user. The principal name is unverified, and can be very long.
        user: UserName::new("", EXTERNAL),
        mechanism: OIDC,
        step: SaslStep::Token,
        skips_last: true,
        is_speculative: message.is_speculative,
    }));
    let payload = info.finish().as_bytes().to_vec();
    Ok(SaslReply { conversation: CONVERSATION_ID, done: false, payload })
}

/// Handles `saslContinue` for OIDC, which must carry the token.
pub(super) async fn finish(
    security: &SecurityState,
    client: &Client,
    payload: &[u8],
    is_speculative: bool,
) -> Result<SaslReply> {
    match TokenMessage::read(payload) {
        Some(TokenMessage::Token(token)) => {
            log_in_with_token(security, client, token, is_speculative).await
        }
        _ => {
            let user = UserName::new("", EXTERNAL);
            let reason = "saslContinue payload contains no JWT";
            reject_login(security, client, user, OIDC, reason).await
        }
    }
}

async fn log_in_with_token(
    security: &SecurityState,
    client: &Client,
    token: &str,
    is_speculative: bool,
) -> Result<SaslReply> {
    let attempt = LoginAttempt::begin(security, client, UserName::new("", EXTERNAL), OIDC).await?;
    let reject = |reason: &str| attempt.reject(reason);

    let known = security.provider_keys();
    let provider = TokenOrigin::read(token).and_then(|origin| known.providers.of(&origin));
    let provider =
        provider.ok_or_else(|| reject("JWT does not match any configured identity provider"))?;
    let rules = provider.rules(security.host.now_millis().div_euclid(1000));
    let claims = TokenClaims::read(token, &known.of(provider), &rules)
        .map_err(|fault| reject(&fault.to_string()))?;
    let (name, roles) = provider
        .user_of(&claims)
        .ok_or_else(|| reject("JWT lacks the principal name claim or the authorization claim"))?;
    let rights = attempt.accept(&name, roles.as_deref()).await?;
    let user =
        LoggedIn::new(name, OIDC, roles, rights).with_expiry(claims.expires.saturating_mul(1000));
    let info = claims_to_log(provider, &claims);
    log_in_with_info((security, client), Arc::new(user), is_speculative, info)?;
    Ok(SaslReply { conversation: CONVERSATION_ID, done: true, payload: Vec::new() })
}

/// Returns the token claims that the provider's `logClaims` selects for logging.
fn claims_to_log(provider: &IdentityProvider, claims: &TokenClaims) -> Document {
    let wanted = provider.logged_claims.iter();
    let info =
        wanted.filter_map(|name| Some((name.clone(), json::value(claims.get(name)?.clone()))));
    doc! { "claims": info.collect::<Document>() }
}
