//! Validation of JSON Web Tokens (RFC 7519) for OpenID Connect.
//!
//! Checks the signature, issuer, audience and validity period. The caller fetches the provider's
//! keys and maps claims to users.

mod keys;
#[cfg(test)]
mod tests;

pub use keys::TokenKeys;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keys::TokenAlgorithm;
use serde_json::{Map, Value};

/// Maximum size of a JWT. Longer tokens are rejected before parsing.
const TOKEN_BYTES_MAX: usize = 64 << 10;

/// Why a JWT was rejected. For the log only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("malformed JWT")]
    Malformed,
    #[error("unsupported JWT algorithm or critical header")]
    Algorithm,
    #[error("unknown JWT signing key")]
    UnknownKey,
    #[error("invalid JWT signature")]
    Signature,
    #[error("JWT issuer mismatch")]
    Issuer,
    #[error("JWT audience mismatch")]
    Audience,
    #[error("JWT is expired, not yet valid or has no expiry time")]
    Time,
}

/// The requirements that a JWT's claims must meet.
#[derive(Clone, Copy, Debug)]
pub struct TokenRules<'a> {
    pub issuer: &'a str,
    pub audience: &'a str,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
}

/// The claims of a validated JWT.
#[derive(Clone, Debug, PartialEq)]
pub struct TokenClaims {
    claims: Map<String, Value>,
    pub expires: i64,
}

/// The unverified issuer, audience and key id of a JWT. Use them only to select the identity
/// provider.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenOrigin {
    pub issuer: String,
    pub audience: Vec<String>,
    pub key: Option<String>,
}

impl TokenOrigin {
    /// Parses a token without verifying it. Returns `None` if it is malformed.
    pub fn read(token: &str) -> Option<TokenOrigin> {
        let TokenParts { header, claims, .. } = TokenParts::split(token).ok()?;
        let (header, claims) = (object(header).ok()?, object(claims).ok()?);
        let key = header.get("kid").and_then(Value::as_str);
        let audience = claims.get("aud").and_then(texts)?;
        Some(TokenOrigin {
            issuer: claims.get("iss")?.as_str()?.to_owned(),
            audience: audience.into_iter().map(str::to_owned).collect(),
            key: key.map(str::to_owned),
        })
    }
}

struct TokenParts<'a> {
    signed: &'a str,
    header: &'a str,
    claims: &'a str,
    signature: &'a str,
}

impl TokenParts<'_> {
    fn split(token: &str) -> Result<TokenParts<'_>, TokenError> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(TokenError::Malformed);
        }
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
        Ok(TokenParts { signed, header, claims, signature })
    }
}

impl TokenClaims {
    /// Verifies the token's signature and validates its claims against `rules`.
    pub fn read(
        token: &str,
        keys: &TokenKeys,
        rules: &TokenRules<'_>,
    ) -> Result<TokenClaims, TokenError> {
        let TokenParts { signed, header, claims, signature } = TokenParts::split(token)?;
        let header = object(header)?;
        // Reject a JWT with a `crit` header, because no critical header extension is supported.
        if header.contains_key("crit") {
            return Err(TokenError::Algorithm);
        }
        let text = |name: &str| header.get(name).and_then(Value::as_str);
        let algorithm = text("alg").and_then(TokenAlgorithm::named);
        let algorithm = algorithm.ok_or(TokenError::Algorithm)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| TokenError::Malformed)?;
        keys.check(text("kid"), algorithm, signed.as_bytes(), &signature)?;
        validate_claims(object(claims)?, rules)
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        self.claims.get(name)
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.claims.get(name)?.as_str()
    }

    /// Returns a claim that is a string or an array of strings.
    pub fn texts(&self, name: &str) -> Option<Vec<&str>> {
        texts(self.claims.get(name)?)
    }
}

/// Decodes one JWT segment into a JSON object.
fn object(part: &str) -> Result<Map<String, Value>, TokenError> {
    let bytes = URL_SAFE_NO_PAD.decode(part).map_err(|_| TokenError::Malformed)?;
    serde_json::from_slice(&bytes).map_err(|_| TokenError::Malformed)
}

fn texts(value: &Value) -> Option<Vec<&str>> {
    match value {
        Value::String(one) => Some(vec![one]),
        Value::Array(several) => several.iter().map(Value::as_str).collect(),
        _ => None,
    }
}

/// Checks the issuer, the audience and the validity period.
fn validate_claims(
    claims: Map<String, Value>,
    rules: &TokenRules<'_>,
) -> Result<TokenClaims, TokenError> {
    let seconds = |name: &str| {
        let value = claims.get(name)?;
        // Some identity providers send JWT timestamps with fractional seconds.
        value.as_i64().or_else(|| value.as_f64().map(|seconds| seconds as i64))
    };
    if claims.get("iss").and_then(Value::as_str) != Some(rules.issuer) {
        return Err(TokenError::Issuer);
    }
    let audience = claims.get("aud").and_then(texts);
    if !audience.is_some_and(|audience| audience.contains(&rules.audience)) {
        return Err(TokenError::Audience);
    }
    let expires = seconds("exp").ok_or(TokenError::Time)?;
    let not_before = if claims.contains_key("nbf") { seconds("nbf") } else { Some(i64::MIN) };
    if rules.now >= expires || not_before.is_none_or(|not_before| rules.now < not_before) {
        return Err(TokenError::Time);
    }
    Ok(TokenClaims { claims, expires })
}
