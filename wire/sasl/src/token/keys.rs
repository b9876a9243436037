//! JSON Web Keys (RFC 7517) and JWT signature verification.
//!
//! Only public-key algorithms with SHA-256 or stronger are accepted. A key is used only with the
//! algorithms of its own type, whatever the token's header says.

use super::TokenError;
use aws_lc_rs::signature::{
    self, EcdsaVerificationAlgorithm, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey,
};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

/// Maximum number of keys read from an identity provider's key set; further keys are ignored.
/// Providers usually publish two or three.
const KEYS_MAX: usize = 100;

/// The prefix byte of an uncompressed elliptic curve point.
const UNCOMPRESSED: u8 = 4;

#[derive(Clone, Copy)]
pub(super) enum TokenAlgorithm {
    Rsa(&'static RsaParameters),
    Curve(&'static str, &'static EcdsaVerificationAlgorithm),
}

impl TokenAlgorithm {
    pub(super) fn named(name: &str) -> Option<TokenAlgorithm> {
        use TokenAlgorithm::{Curve, Rsa};
        Some(match name {
            "RS256" => Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => Curve("P-256", &signature::ECDSA_P256_SHA256_FIXED),
            "ES384" => Curve("P-384", &signature::ECDSA_P384_SHA384_FIXED),
            _ => return None,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum PublicKey {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Curve { name: String, point: Vec<u8> },
}

/// An identity provider's JSON Web Key Set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenKeys {
    keys: Vec<(Option<String>, PublicKey)>,
}

impl TokenKeys {
    /// Parses a JSON Web Key Set, skipping unsupported key types and keys that are not for signing.
    pub fn read(text: &str) -> Option<TokenKeys> {
        let set: Value = serde_json::from_str(text).ok()?;
        let keys = set.get("keys")?.as_array()?.iter().filter_map(read_key);
        Some(TokenKeys { keys: keys.take(KEYS_MAX).collect() })
    }

    /// Returns the RFC 7517 parameters of each key.
    pub fn fields(&self) -> impl Iterator<Item = Vec<(&'static str, String)>> + '_ {
        self.keys.iter().map(|(id, key)| {
            let id = id.iter().map(|id| ("kid", id.clone()));
            id.chain(key.fields()).collect()
        })
    }

    /// Returns the keys with this id, or all keys if `id` is `None`.
    fn named(&self, id: Option<&str>) -> impl Iterator<Item = &PublicKey> {
        let keys = self.keys.iter();
        keys.filter(move |(own, _)| id.is_none() || own.as_deref() == id).map(|(_, key)| key)
    }

    pub fn has(&self, id: Option<&str>) -> bool {
        self.named(id).next().is_some()
    }

    /// Verifies the signature against the keys that match `id`.
    pub(super) fn check(
        &self,
        id: Option<&str>,
        algorithm: TokenAlgorithm,
        signed: &[u8],
        signature: &[u8],
    ) -> Result<(), TokenError> {
        match self.named(id).any(|key| key.verify_signature(algorithm, signed, signature)) {
            true => Ok(()),
            false if self.has(id) => Err(TokenError::Signature),
            false => Err(TokenError::UnknownKey),
        }
    }
}

impl PublicKey {
    fn fields(&self) -> Vec<(&'static str, String)> {
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        match self {
            PublicKey::Rsa { modulus, exponent } => {
                vec![("kty", "RSA".to_owned()), ("n", text(modulus)), ("e", text(exponent))]
            }
            PublicKey::Curve { name, point } => {
                let halves = point.get(1..).unwrap_or_default();
                let (x, y) = halves.split_at(halves.len() / 2);
                vec![
                    ("kty", "EC".to_owned()),
                    ("crv", name.clone()),
                    ("x", text(x)),
                    ("y", text(y)),
                ]
            }
        }
    }

    fn verify_signature(&self, algorithm: TokenAlgorithm, signed: &[u8], signature: &[u8]) -> bool {
        match (self, algorithm) {
            (PublicKey::Rsa { modulus, exponent }, TokenAlgorithm::Rsa(parameters)) => {
                let key = RsaPublicKeyComponents { n: modulus, e: exponent };
                key.verify(parameters, signed, signature).is_ok()
            }
            (PublicKey::Curve { name, point }, TokenAlgorithm::Curve(curve, algorithm)) => {
                name == curve
                    && UnparsedPublicKey::new(algorithm, point).verify(signed, signature).is_ok()
            }
            _ => false,
        }
    }
}

fn read_key(key: &Value) -> Option<(Option<String>, PublicKey)> {
    let text = |name: &str| key.get(name).and_then(Value::as_str);
    let bytes = |name: &str| URL_SAFE_NO_PAD.decode(text(name)?).ok();
    if text("use").is_some_and(|usage| usage != "sig") {
        return None;
    }
    let read = match text("kty")? {
        "RSA" => PublicKey::Rsa {
            modulus: without_leading_zeros(bytes("n")?),
            exponent: without_leading_zeros(bytes("e")?),
        },
        "EC" => PublicKey::Curve {
            name: text("crv")?.to_owned(),
            point: [vec![UNCOMPRESSED], bytes("x")?, bytes("y")?].concat(),
        },
        _ => return None,
    };
    Some((text("kid").map(str::to_owned), read))
}

fn without_leading_zeros(mut number: Vec<u8>) -> Vec<u8> {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    number.drain(..zeros);
    number
}
