//! Stored SCRAM credentials.

use crate::{ScramError, ScramMechanism, SecretBytes};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// Allowed PBKDF2 iteration counts: the RFC's minimum, and a maximum that bounds CPU time.
const ITERATIONS_MIN: u32 = 4096;
const ITERATIONS_MAX: u32 = 10_000_000;

/// One user's credentials for one mechanism. They can verify a client proof but cannot produce one.
#[derive(Clone)]
pub struct ScramCredentials {
    mechanism: ScramMechanism,
    iterations: u32,
    salt: Vec<u8>,
    stored_key: SecretBytes,
    server_key: SecretBytes,
}

impl ScramCredentials {
    /// Derives credentials from a plaintext password.
    pub fn from_password(
        mechanism: ScramMechanism,
        (user, password): (&str, &str),
        salt: &[u8],
        iterations: u32,
    ) -> Result<ScramCredentials, ScramError> {
        let prepared = mechanism.prepare(user, password)?;
        ScramCredentials::from_prepared(mechanism, &prepared, salt, iterations)
    }

    /// Derives credentials from a password that [`ScramMechanism::prepare`] has normalised.
    pub fn from_prepared(
        mechanism: ScramMechanism,
        prepared: &str,
        salt: &[u8],
        iterations: u32,
    ) -> Result<ScramCredentials, ScramError> {
        check_iterations(iterations)?;
        let salted = mechanism.salted_password(prepared, salt, iterations);
        ScramCredentials::from_salted(mechanism, &salted, salt, iterations)
    }

    fn from_salted(
        mechanism: ScramMechanism,
        salted: &[u8],
        salt: &[u8],
        iterations: u32,
    ) -> Result<ScramCredentials, ScramError> {
        let client_key = mechanism.hmac(salted, b"Client Key")?;
        Ok(ScramCredentials {
            mechanism,
            iterations,
            salt: salt.to_vec(),
            stored_key: mechanism.hash(&client_key),
            server_key: mechanism.hmac(salted, b"Server Key")?,
        })
    }

    /// Rebuilds credentials from their stored fields. Returns `None` if the fields are invalid for
    /// the mechanism.
    pub fn from_stored(
        mechanism: ScramMechanism,
        iterations: u32,
        salt: Vec<u8>,
        (stored_key, server_key): (Vec<u8>, Vec<u8>),
    ) -> Option<ScramCredentials> {
        let (stored_key, server_key) = (Zeroizing::new(stored_key), Zeroizing::new(server_key));
        let has_length = |key: &SecretBytes| key.len() == mechanism.digest_bytes();
        let fits = check_iterations(iterations).is_ok()
            && !salt.is_empty()
            && has_length(&stored_key)
            && has_length(&server_key);
        fits.then_some(ScramCredentials { mechanism, iterations, salt, stored_key, server_key })
    }

    /// Returns deterministic mock credentials that match no password. They stand in for an unknown
    /// user, which prevents user enumeration.
    pub fn for_unknown_user(
        mechanism: ScramMechanism,
        name: &str,
        secret: &[u8],
        iterations: u32,
    ) -> Result<ScramCredentials, ScramError> {
        let derived = |purpose: &str| {
            mechanism.hmac(secret, format!("{purpose} {} {name}", mechanism.name()).as_bytes())
        };
        let mut salt = derived("salt")?.to_vec();
        salt.truncate(mechanism.salt_bytes());
        let (stored_key, server_key) = (derived("stored")?, derived("server")?);
        Ok(ScramCredentials { mechanism, iterations, salt, stored_key, server_key })
    }

    pub fn mechanism(&self) -> ScramMechanism {
        self.mechanism
    }

    pub fn iterations(&self) -> u32 {
        self.iterations
    }

    pub fn salt(&self) -> &[u8] {
        &self.salt
    }

    pub fn stored_key(&self) -> &[u8] {
        &self.stored_key
    }

    pub fn server_key(&self) -> &[u8] {
        &self.server_key
    }

    /// Returns whether the credentials were derived from this plaintext password.
    pub fn matches_password(&self, user: &str, password: &str) -> bool {
        let (salt, iterations) = (&self.salt, self.iterations);
        let candidate =
            ScramCredentials::from_password(self.mechanism, (user, password), salt, iterations);
        candidate.is_ok_and(|candidate| bool::from(candidate.stored_key.ct_eq(&self.stored_key)))
    }

    /// Verifies a client proof for this conversation, using a constant-time comparison.
    pub(crate) fn verify_proof(
        &self,
        proof: &[u8],
        conversation: &[u8],
    ) -> Result<bool, ScramError> {
        let signature = self.mechanism.hmac(&self.stored_key, conversation)?;
        if proof.len() != signature.len() {
            return Ok(false);
        }
        let client_key = xor(proof, &signature);
        let found = self.mechanism.hash(&client_key);
        Ok(bool::from(found.ct_eq(&self.stored_key)))
    }

    /// Returns the server signature, which authenticates the server to the client.
    pub(crate) fn signature(&self, conversation: &[u8]) -> Result<SecretBytes, ScramError> {
        self.mechanism.hmac(&self.server_key, conversation)
    }
}

pub(crate) fn check_iterations(iterations: u32) -> Result<(), ScramError> {
    match (ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
        true => Ok(()),
        false => Err(ScramError::Iterations(iterations)),
    }
}

pub(crate) fn xor(one: &[u8], other: &[u8]) -> SecretBytes {
    Zeroizing::new(one.iter().zip(other).map(|(a, b)| a ^ b).collect())
}
