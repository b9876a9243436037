//! An OpenID Connect identity provider for tests, which signs any claims. Panics on error.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;

/// A test identity provider with one ES256 signing key.
pub struct TestProvider {
    key: EcdsaKeyPair,
    key_name: &'static str,
}

impl TestProvider {
    pub fn new(key_name: &'static str) -> TestProvider {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let made = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("key generation failed");
        let key =
            EcdsaKeyPair::from_pkcs8(algorithm, made.as_ref()).expect("generated key is invalid");
        TestProvider { key, key_name }
    }

    pub fn keys(&self) -> String {
        // An uncompressed point is a format byte followed by the x and y coordinates.
        let point: &[u8] = self.key.public_key().as_ref();
        let (x, y) = point[1..].split_at(point.len() / 2);
        let (x, y) = (URL_SAFE_NO_PAD.encode(x), URL_SAFE_NO_PAD.encode(y));
        let key = json!({ "kty": "EC", "crv": "P-256", "kid": self.key_name, "x": x, "y": y });
        json!({ "keys": [key] }).to_string()
    }

    pub fn sign(&self, claims: &str) -> String {
        let header = json!({ "alg": "ES256", "kid": self.key_name }).to_string();
        let part = |text: &str| URL_SAFE_NO_PAD.encode(text);
        let signed = format!("{}.{}", part(&header), part(claims));
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.expect("signing failed")))
    }
}
