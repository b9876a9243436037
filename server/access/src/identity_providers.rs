//! Identity providers, as the parameter `oidcIdentityProviders` names them (`MONGODB-OIDC`).
//!
//! Owns who of them vouches for whom, and under which name and roles that somebody is known here. Believing their
//! tokens is the affair of `quire-auth`; who gets their keys decides when one is to be believed at all.

use crate::EXTERNAL;
use crate::names::{RoleName, UserName};
use quire_auth::{TokenClaims, TokenOrigin, TokenRules};
use quire_bson::{DocBuilder, FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use regex_automata::meta::Regex;

/// Seconds for which keys are kept, where nothing else is said.
const KEYS_KEPT: i64 = 300;

const KNOWN: &[&str] = &[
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

/// What the logs are told of a token, where nothing else is said: who has made it, and about whom.
const LOGGED_CLAIMS: [&str; 2] = ["iss", "sub"];

/// One of them.
#[derive(Clone, Debug)]
pub struct IdentityProvider {
    pub issuer: String,
    audience: String,
    /// Stands before every name and role that it gives, and a slash behind it, so that no other can give the same.
    prefix: String,
    /// Whom it is asked about, where several could be.
    pattern: Option<Regex>,
    /// By which applications ask it for somebody who sits before them; `None` where nobody does.
    client: Option<String>,
    scopes: Vec<String>,
    /// The claim that names somebody.
    principal: String,
    /// The claim that names his roles; `None` where his document here does.
    roles: Option<String>,
    /// The claims of which the log and the audit log are told when somebody gets in.
    pub logged_claims: Vec<String>,
    pub keys_kept_seconds: i64,
}

/// All of them, in the order in which they are asked.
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
                CommandError::type_mismatch("an identity provider is a document")
            })?)?);
        }
        let interactive = || providers.iter().filter(|provider| provider.client.is_some());
        if interactive().count() > 1 && interactive().any(|provider| provider.pattern.is_none()) {
            return Err(CommandError::bad_value(
                "Required matchPattern for identity providers, as there are several for people",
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

    /// Who may have made a token.
    pub fn of(&self, origin: &TokenOrigin) -> Option<&IdentityProvider> {
        self.providers.iter().find(|provider| {
            provider.issuer == origin.issuer && origin.audience.contains(&provider.audience)
        })
    }

    /// Whom an application asks for somebody who says to have this name, or no name.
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
        fields.only(KNOWN)?;
        let is_on = |name: &str| doc.get(name).and_then(RawValue::as_bool).unwrap_or(true);
        let pattern = fields.optional_str("matchPattern")?.map(|pattern| {
            Regex::new(pattern).map_err(|error| {
                CommandError::bad_value(format!("matchPattern '{pattern}' is no pattern: {error}"))
            })
        });
        let kept = doc.get("JWKSPollSecs").and_then(quire_bson::as_exact_i64);
        let issuer = fields.str("issuer")?.to_owned();
        if !issuer.starts_with("https://") && !is_here(&issuer) {
            return Err(CommandError::bad_value(format!(
                "the issuer '{issuer}' is no https:// URL"
            )));
        }
        let prefix = fields.str("authNamePrefix")?.to_owned();
        // With a slash in it, what one calls `a/b` could be what the other one calls `b`.
        if !prefix.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter)) {
            return Err(CommandError::bad_value(format!(
                "authNamePrefix '{prefix}' has other letters than a to z, 0 to 9, - and _"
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
            keys_kept_seconds: kept.filter(|seconds| *seconds > 0).unwrap_or(KEYS_KEPT),
        })
    }

    /// Whether nobody on the way can give other keys for its own. If not, it is one for tests.
    pub fn is_encrypted(&self) -> bool {
        !is_here(&self.issuer)
    }

    /// What its tokens have to say.
    pub fn rules(&self, now_seconds: i64) -> TokenRules<'_> {
        TokenRules { issuer: &self.issuer, audience: &self.audience, now: now_seconds }
    }

    /// Whom a token of it names, and his roles if it is the one to give them. `None` when it names nobody.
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

    /// Appends what an application has to know to ask it.
    pub fn append_how_to_ask(&self, b: &mut DocBuilder) {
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

/// A list that has nothing but texts, if there is one.
fn texts(fields: &mut FieldReader<'_>, name: &str) -> Result<Option<Vec<String>>> {
    let Some(list) = fields.optional_array(name)? else { return Ok(None) };
    let texts = list.iter().map(|element| match element.value() {
        RawValue::String(text) => Ok(text.to_owned()),
        other => {
            let place = format!("{name}.{}", element.key());
            Err(fields.wrong_type(&place, other, "string"))
        }
    });
    texts.collect::<Result<Vec<String>>>().map(Some)
}

/// Whether an address is one of this machine that is not encrypted.
fn is_here(address: &str) -> bool {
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
    fn the_first_whose_pattern_fits_is_asked_about_somebody() {
        let one = with(provider("one"), doc! { "matchPattern": "@one[.]example$" });
        let two = with(provider("two"), doc! { "matchPattern": "@" });
        let machines = with(provider("three"), doc! { "supportsHumanFlows": false });
        let all = read(&[machines, one, two]).unwrap();
        let asked = |name| all.for_principal(name).map(|provider| &*provider.issuer);
        assert_eq!(asked(Some("ada@one.example")), Some("https://one.example"));
        assert_eq!(asked(Some("ada@elsewhere")), Some("https://two.example"));
        assert_eq!((asked(Some("ada")), asked(None)), (None, None));
        let only = read(&[provider("one")]).unwrap();
        assert!(only.for_principal(None).is_some());
    }

    #[test]
    fn what_could_mix_people_up_is_refused() {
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
