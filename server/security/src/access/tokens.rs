//! Logging in by the token of an identity provider: `MONGODB-OIDC`.
//!
//! Owns what a client and the server say to each other for it, and whom a token lets in. An application that has
//! somebody before it asks first where he gets a token; a machine comes with its own.

use super::sasl::{CONVERSATION, SaslMessage, SaslReply, enter_telling, look_up, refuse};
use crate::SecurityState;
use quire_access::{EXTERNAL, IdentityProvider, LoggedIn, SaslConversation, SaslStep, UserName};
use quire_auth::{OIDC, TokenClaims, TokenOrigin};
use quire_bson::{DocBuilder, Document, DocumentLimits, RawDoc, RawValue, doc, validate};
use quire_compat::json;
use quire_errors::Result;
use quire_execution::wait::BoxedFuture;
use quire_request::client::Client;
use std::sync::Arc;

/// What a client says.
#[derive(Clone, Copy)]
enum TokenMessage<'a> {
    /// Here is a token.
    Shows(&'a str),
    /// Where does one get it, maybe under this name?
    Asks(Option<&'a str>),
}

impl TokenMessage<'_> {
    /// `None` when it is neither.
    fn read(payload: &[u8]) -> Option<TokenMessage<'_>> {
        let said = match payload.is_empty() {
            true => RawDoc::EMPTY,
            false => validate(payload, DocumentLimits::default()).ok()?,
        };
        match (said.get("jwt"), said.get("n")) {
            (Some(RawValue::String(token)), _) => Some(TokenMessage::Shows(token)),
            (None, Some(RawValue::String(name))) => Some(TokenMessage::Asks(Some(name))),
            (None, None) => Some(TokenMessage::Asks(None)),
            _ => None,
        }
    }
}

/// Waits until the provider of a client's token was asked for its keys, where the one that has signed it is not
/// known.
pub async fn await_keys(security: &SecurityState, mechanism: &str, payload: &[u8]) {
    if mechanism != OIDC || !security.parameters.offers_mechanism(OIDC) {
        return;
    }
    let Some(TokenMessage::Shows(token)) = TokenMessage::read(payload) else { return };
    let Some(origin) = TokenOrigin::read(token) else { return };
    let rest = security.parameters.provider_rest();
    let known = security.provider_keys();
    known.await_key(&*security.host, rest, &origin).await;
}

/// What keeps the keys of each identity provider at hand, for as long as it runs.
pub fn keep_provider_keys(security: &Arc<SecurityState>) -> Vec<BoxedFuture<'static, ()>> {
    let keep = |place| {
        let security = security.clone();
        let kept = async move {
            security.provider_keys().keep(place, &*security.host).await;
        };
        Box::pin(kept) as BoxedFuture<'static, ()>
    };
    (0..security.provider_keys().issuers_count()).map(keep).collect()
}

/// Lets in who comes with a token, and tells others where to get one.
pub(super) fn begin(
    security: &SecurityState,
    client: &Client,
    message: &SaslMessage<'_>,
) -> Result<SaslReply> {
    let nobody = |why| refuse((security, client), &UserName::new("", EXTERNAL), OIDC, why);
    if message.database != EXTERNAL {
        return Err(nobody("the users of identity providers are those of $external"));
    }
    let name = match TokenMessage::read(message.payload) {
        Some(TokenMessage::Asks(name)) => name,
        Some(TokenMessage::Shows(token)) => {
            return enter_by_token(security, client, token, message.is_speculative);
        }
        None => return Err(nobody("it says nothing that is understood")),
    };
    let providers = &security.provider_keys().providers;
    let Some(provider) = providers.for_principal(name) else {
        return Err(nobody("no identity provider is there for people of that name"));
    };
    let mut told = DocBuilder::new();
    provider.append_how_to_ask(&mut told);
    *client.login.conversation.lock() = Some(Box::new(SaslConversation {
        user: UserName::new(name.unwrap_or_default(), EXTERNAL),
        mechanism: OIDC,
        step: SaslStep::Token,
        skips_last: true,
        is_speculative: message.is_speculative,
    }));
    let payload = told.finish().as_bytes().to_vec();
    Ok(SaslReply { conversation: CONVERSATION, done: false, payload })
}

/// Lets in who has gone for a token and comes back with it.
pub(super) fn finish(
    security: &SecurityState,
    client: &Client,
    payload: &[u8],
    is_speculative: bool,
) -> Result<SaslReply> {
    match TokenMessage::read(payload) {
        Some(TokenMessage::Shows(token)) => enter_by_token(security, client, token, is_speculative),
        _ => {
            let user = UserName::new("", EXTERNAL);
            Err(refuse((security, client), &user, OIDC, "it comes back without a token"))
        }
    }
}

fn enter_by_token(
    security: &SecurityState,
    client: &Client,
    token: &str,
    is_speculative: bool,
) -> Result<SaslReply> {
    let nobody = |why: &str| refuse((security, client), &UserName::new("", EXTERNAL), OIDC, why);
    let known = security.provider_keys();
    let provider = TokenOrigin::read(token).and_then(|origin| known.providers.of(&origin));
    let provider = provider.ok_or_else(|| nobody("it is of no provider that is believed here"))?;
    let rules = provider.rules(security.host.now_millis().div_euclid(1000));
    let claims = TokenClaims::read(token, &known.of(provider), &rules)
        .map_err(|fault| nobody(&fault.to_string()))?;
    let (name, roles) =
        provider.user_of(&claims).ok_or_else(|| nobody("it lacks a name, or the roles"))?;
    let rights = look_up(security, client, (&name, roles.as_deref()), OIDC)?;
    let user = LoggedIn::new(name, OIDC, roles, rights).until(claims.expires.saturating_mul(1000));
    let told = told_of(provider, &claims);
    enter_telling((security, client), Arc::new(user), is_speculative, told)?;
    Ok(SaslReply { conversation: CONVERSATION, done: true, payload: Vec::new() })
}

/// What the logs are told of a token.
fn told_of(provider: &IdentityProvider, claims: &TokenClaims) -> Document {
    let wanted = provider.logged_claims.iter();
    let told =
        wanted.filter_map(|name| Some((name.clone(), json::value(claims.get(name)?.clone()))));
    doc! { "claims": told.collect::<Document>() }
}
