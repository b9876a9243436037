//! OpenID Connect identity providers for `MONGODB-OIDC`, configured by the `oidcIdentityProviders`
//! parameter.
//!
//! Selects the provider for a token or principal, and maps token claims to a user name and roles.
//! Token verification is in `quire-sasl`, and the caller fetches the signing keys.

use crate::EXTERNAL;
use crate::names::{RoleName, UserName};
use quire_bson::{DocBuilder, FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_sasl::{TokenClaims, TokenOrigin, TokenRules};
use regex_automata::meta::Regex;

/// Default lifetime of cached signing keys, in seconds (`JWKSPollSecs`).
const KEY_CACHE_SECONDS_DEFAULT: i64 = 300;

const KNOWN_FIELDS: &[&str] = &[
    "JWKSPollSecs",
    "audience",
    "authNamePrefix",
    "authorizationClaim",
    "clientId",
    "issuer",
    "logClaims",
    "matchPattern",
    "principalName",
    "requestScopes",
    "supportsHumanFlows",
    "useAuthorizationClaim",
];

const LOGGED_CLAIMS: [&str; 2] = ["iss", "sub"];

#[derive(Clone, Debug)]
pub struct IdentityProvider {
    pub issuer: String,
    audience: String,
    /// `authNamePrefix`: prepended with a slash to user and role names, so that names from
    /// different identity providers cannot collide.
    prefix: String,
    /// `matchPattern`: a regular expression on the principal name, which selects this identity
    /// provider when several are configured.
    pattern: Option<Regex>,
    /// The `clientId` for interactive (human) OIDC logins; `None` if the identity provider does not
    /// support them.
    client: Option<String>,
    scopes: Vec<String>,
    /// The claim that holds the principal name.
    principal: String,
    /// The claim that lists the user's roles; `None` if roles come from the stored user document.
    roles: Option<String>,
    /// The claims written to the log and the audit log on login.
    pub logged_claims: Vec<String>,
    pub key_cache_seconds: i64,
}

/// All identity providers, in matching order.
#[derive(Clone, Debug, Default)]
pub struct IdentityProviders {
    pub providers: Vec<IdentityProvider>,
}

impl IdentityProviders {
    pub fn read(list: RawDoc<'_>) -> Result<IdentityProviders> {
        let mut providers = Vec::new();
        for element in list {
            let provider = element.value().as_document();
            providers.push(IdentityProvider::read(provider.ok_or_else(|| {
                CommandError::type_mismatch(
                    "each entry of oidcIdentityProviders must be a document",
                )
            })?)?);
        }
        let interactive = || providers.iter().filter(|provider| provider.client.is_some());
        if interactive().count() > 1 && interactive().any(|provider| provider.pattern.is_none()) {
            return Err(CommandError::bad_value(
                "matchPattern is required when more than one OIDC identity provider supports \
                 human flows (interactive login)",
            ));
        }
        let is_repeated = |n: usize, one: &IdentityProvider| {
            providers.iter().take(n).any(|other| {
                other.prefix == one.prefix
                    || (&other.issuer, &other.audience) == (&one.issuer, &one.audience)
            })
        };
        if providers.iter().enumerate().any(|(n, one)| is_repeated(n, one)) {
            return Err(CommandError::bad_value(
                "Two identity providers have the same authNamePrefix, or the same issuer and \
                 audience",
            ));
        }
        Ok(IdentityProviders { providers })
    }

    /// Returns the provider that matches a token's issuer and audience.
    pub fn of(&self, origin: &TokenOrigin) -> Option<&IdentityProvider> {
        self.providers.iter().find(|provider| {
            provider.issuer == origin.issuer && origin.audience.contains(&provider.audience)
        })
    }

    /// Returns the first identity provider that supports interactive logins and whose
    /// `matchPattern`, if any, matches the principal name.
    pub fn for_principal(&self, name: Option<&str>) -> Option<&IdentityProvider> {
        let mut interactive = self.providers.iter().filter(|provider| provider.client.is_some());
        interactive.find(|provider| match (&provider.pattern, name) {
            (None, _) => true,
            (Some(pattern), Some(name)) => pattern.is_match(name),
            (Some(_), None) => false,
        })
    }
}

impl IdentityProvider {
    fn read(doc: RawDoc<'_>) -> Result<IdentityProvider> {
        let mut fields = FieldReader::new("oidcIdentityProviders", doc)?;
        fields.only(KNOWN_FIELDS)?;
        let is_on = |name: &str| doc.get(name).and_then(RawValue::as_bool).unwrap_or(true);
        let pattern = fields.optional_str("matchPattern")?.map(|pattern| {
            Regex::new(pattern).map_err(|error| {
                CommandError::bad_value(format!(
                    "matchPattern '{pattern}' is not a valid regular expression: {error}"
                ))
            })
        });
        let poll_seconds = doc.get("JWKSPollSecs").and_then(quire_bson::as_exact_i64);
        let issuer = fields.str("issuer")?.to_owned();
        if !issuer.starts_with("https://") && !is_local_http(&issuer) {
            return Err(CommandError::bad_value(format!(
                "issuer '{issuer}' must be an https:// URL"
            )));
        }
        let prefix = fields.str("authNamePrefix")?.to_owned();
        // A slash in the prefix would let names from different providers collide.
        if !prefix.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter)) {
            return Err(CommandError::bad_value(format!(
                "authNamePrefix '{prefix}' may contain only ASCII letters, digits, '-' and '_'"
            )));
        }
        Ok(IdentityProvider {
            issuer,
            audience: fields.str("audience")?.to_owned(),
            prefix,
            pattern: pattern.transpose()?,
            client: if is_on("supportsHumanFlows") {
                Some(fields.str("clientId")?.to_owned())
            } else {
                None
            },
            scopes: texts(&mut fields, "requestScopes")?.unwrap_or_default(),
            principal: fields.optional_str("principalName")?.unwrap_or("sub").to_owned(),
            roles: match is_on("useAuthorizationClaim") {
                true => Some(fields.str("authorizationClaim")?.to_owned()),
                false => None,
            },
            logged_claims: texts(&mut fields, "logClaims")?
                .unwrap_or_else(|| LOGGED_CLAIMS.map(str::to_owned).to_vec()),
            key_cache_seconds: poll_seconds
                .filter(|seconds| *seconds > 0)
                .unwrap_or(KEY_CACHE_SECONDS_DEFAULT),
        })
    }

    /// Returns whether signing keys are fetched over TLS. Plain HTTP is allowed only on localhost,
    /// for tests.
    pub fn is_encrypted(&self) -> bool {
        !is_local_http(&self.issuer)
    }

    pub fn rules(&self, now_seconds: i64) -> TokenRules<'_> {
        TokenRules { issuer: &self.issuer, audience: &self.audience, now: now_seconds }
    }

    /// Maps token claims to a user name, plus roles if this provider supplies them. Returns `None`
    /// if a required claim is missing.
    pub fn user_of(&self, claims: &TokenClaims) -> Option<(UserName, Option<Vec<RoleName>>)> {
        let own = |name: &str| format!("{}/{name}", self.prefix);
        let principal = claims.text(&self.principal).filter(|name| !name.is_empty())?;
        let user = UserName::new(own(principal), EXTERNAL);
        let Some(claim) = &self.roles else { return Some((user, None)) };
        let roles = claims.texts(claim)?;
        Some((
            user,
            Some(roles.into_iter().map(|role| RoleName::new(own(role), "admin")).collect()),
        ))
    }

    /// Appends the `issuer`, `clientId` and `requestScopes` that a driver needs to request a token.
    pub fn append_idp_info(&self, b: &mut DocBuilder) {
        b.append_str("issuer", &self.issuer);
        if let Some(client) = &self.client {
            b.append_str("clientId", client);
        }
        if !self.scopes.is_empty() {
            b.append_array("requestScopes", |list| {
                for scope in &self.scopes {
                    list.push(RawValue::String(scope));
                }
            });
        }
    }
}

fn texts(fields: &mut FieldReader<'_>, name: &str) -> Result<Option<Vec<String>>> {
    let Some(list) = fields.optional_array(name)? else { return Ok(None) };
    let texts = list.iter().map(|element| match element.value() {
        RawValue::String(text) => Ok(text.to_owned()),
        other => {
            let path = format!("{name}.{}", element.key());
            Err(fields.wrong_type(&path, other, "string"))
        }
    });
    texts.collect::<Result<Vec<String>>>().map(Some)
}

fn is_local_http(address: &str) -> bool {
    let rest = address.strip_prefix("http://").unwrap_or_default();
    let authority = rest.split('/').next().unwrap_or_default();
    let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
    ["localhost", "127.0.0.1"].contains(&host) && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::IdentityProviders;
    use quire_bson::{DocBuf, Document, doc};

    fn provider(prefix: &str) -> Document {
        doc! {
            "issuer": format!("https://{prefix}.example"), "audience": "db", "authNamePrefix": prefix,
            "clientId": "app", "authorizationClaim": "groups",
        }
    }

    fn read(providers: &[Document]) -> Result<IdentityProviders, i32> {
        let list = doc! { "p": providers.to_vec() };
        let list = DocBuf::from(&list);
        let list = list.as_raw().get("p").unwrap().as_array().unwrap();
        IdentityProviders::read(list).map_err(|error| error.code().number())
    }

    fn with(mut provider: Document, changes: Document) -> Document {
        provider.extend(changes);
        provider
    }

    #[test]
    fn first_matching_provider_is_selected() {
        let one = with(provider("one"), doc! { "matchPattern": "@one[.]example$" });
        let two = with(provider("two"), doc! { "matchPattern": "@" });
        let machines = with(provider("three"), doc! { "supportsHumanFlows": false });
        let all = read(&[machines, one, two]).unwrap();
        let issuer_for = |name| all.for_principal(name).map(|provider| &*provider.issuer);
        assert_eq!(issuer_for(Some("ada@one.example")), Some("https://one.example"));
        assert_eq!(issuer_for(Some("ada@elsewhere")), Some("https://two.example"));
        assert_eq!((issuer_for(Some("ada")), issuer_for(None)), (None, None));
        let only = read(&[provider("one")]).unwrap();
        assert!(only.for_principal(None).is_some());
    }

    #[test]
    fn invalid_or_ambiguous_providers_are_rejected() {
        for (providers, code) in [
            (vec![provider("one"), provider("two")], 2),
            (vec![with(provider("one"), doc! { "issuer": "http://one.example" })], 2),
            (vec![with(provider("one"), doc! { "issuer": "http://localhost.example" })], 2),
            (vec![with(provider("one"), doc! { "issuer": "http://localhost@one.example" })], 2),
            (vec![with(provider("one"), doc! { "issuer": "http://localhost:80@one.example" })], 2),
            (vec![with(provider("one"), doc! { "matchPattern": "(" })], 2),
            (vec![with(provider("one"), doc! { "authNamePrefix": "one/two" })], 2),
            (vec![with(provider("one"), doc! { "other": 1 })], 40415),
            (vec![with(provider("one"), doc! { "logClaims": ["sub", 1] })], 14),
            (vec![doc! { "issuer": "https://one.example" }], 40414),
            (
                vec![
                    with(provider("one"), doc! { "supportsHumanFlows": false }),
                    with(provider("one"), doc! { "audience": "other" }),
                ],
                2,
            ),
        ] {
            assert_eq!(read(&providers).err(), Some(code), "{providers:?}");
        }
    }
}
