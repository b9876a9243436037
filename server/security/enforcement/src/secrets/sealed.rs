//! The encryption of secrets, with AES-256-GCM and a new key for each.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::rand::{SystemRandom, generate};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_sasl::Zeroizing;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub(super) type SealingKey = [u8; 32];

/// The SHA-256 digest of a key, so that a corrupt key never matches a secret.
pub(super) type SealingKeyId = [u8; 32];

pub(super) fn id_of(key: &SealingKey) -> SealingKeyId {
    Sha256::digest(key).into()
}

/// An encrypted secret, which is safe to store in a collection. Both fields are in Base64.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedSecret {
    key_id: String,
    ciphertext: String,
}

impl SealedSecret {
    /// Encrypts `plaintext` with a random key, and returns the result with that key.
    pub(super) fn new(plaintext: &str) -> Result<(SealedSecret, SealingKey), Unspecified> {
        let key: SealingKey = generate(&SystemRandom::new())?.expose();
        let mut bytes = plaintext.as_bytes().to_vec();
        cipher(&key)?.seal_in_place_append_tag(nonce(), Aad::empty(), &mut bytes)?;

        let key_id = STANDARD.encode(id_of(&key));
        Ok((SealedSecret { key_id, ciphertext: STANDARD.encode(bytes) }, key))
    }

    pub(super) fn key_id(&self) -> Option<SealingKeyId> {
        STANDARD.decode(&self.key_id).ok()?.try_into().ok()
    }

    pub(super) fn open(&self, key: &SealingKey) -> Option<Zeroizing<String>> {
        let mut bytes = Zeroizing::new(STANDARD.decode(&self.ciphertext).ok()?);
        let plaintext = cipher(key).ok()?.open_in_place(nonce(), Aad::empty(), &mut bytes).ok()?;
        Some(std::str::from_utf8(plaintext).ok()?.to_owned().into())
    }
}

fn cipher(key: &SealingKey) -> Result<LessSafeKey, Unspecified> {
    UnboundKey::new(&AES_256_GCM, key).map(LessSafeKey::new)
}

/// Returns a constant nonce, which is safe because each key encrypts only once.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_opens_only_with_its_own_key() {
        let (sealed, key) = SealedSecret::new("password").unwrap();
        let (other, other_key) = SealedSecret::new("password").unwrap();

        assert_ne!(sealed.ciphertext, other.ciphertext);
        assert_eq!(sealed.key_id(), Some(id_of(&key)));
        assert_eq!(*sealed.open(&key).unwrap(), "password");
        assert!(sealed.open(&other_key).is_none());
    }
}
