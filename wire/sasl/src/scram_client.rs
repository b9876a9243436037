//! The client side of SCRAM, which replica set members use to authenticate to each other.

use crate::attributes::{Attributes, decode, encode, escape, text};
use crate::credentials::{check_iterations, xor};
use crate::{ScramError, ScramMechanism, SecretBytes};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

/// GS2 header of the client-first message: no channel binding and no authorisation identity.
const HEADER: &str = "n,,";

/// Client state after sending the client-first message.
pub struct ScramClientFirst {
    mechanism: ScramMechanism,
    prepared: Zeroizing<String>,
    nonce: String,
    bare: String,
}

impl ScramClientFirst {
    /// Starts a conversation and returns the client-first message. `nonce` must be fresh and
    /// contain no commas.
    pub fn start(
        mechanism: ScramMechanism,
        (user, password): (&str, &str),
        nonce: &str,
    ) -> Result<(ScramClientFirst, Vec<u8>), ScramError> {
        let prepared = mechanism.prepare(user, password)?;
        let bare = format!("n={},r={nonce}", escape(user));
        let message = format!("{HEADER}{bare}").into_bytes();
        Ok((ScramClientFirst { mechanism, prepared, nonce: nonce.to_owned(), bare }, message))
    }

    /// Processes the server-first message and returns the client-final message, which carries the
    /// proof.
    pub fn prove(self, answer: &[u8]) -> Result<(ScramClientFinal, Vec<u8>), ScramError> {
        let answer = text(answer)?;
        let mut attributes = Attributes::new(answer);
        let nonce = attributes.take('r')?;
        if nonce.len() <= self.nonce.len() || !nonce.starts_with(&self.nonce) {
            return Err(ScramError::WrongNonce);
        }
        let salt = decode(attributes.take('s')?)?;
        let iterations = attributes.take('i')?.parse();
        let iterations =
            iterations.map_err(|_| ScramError::Malformed("invalid iteration count"))?;
        check_iterations(iterations)?;
        let unproven = format!("c={},r={nonce}", encode(HEADER.as_bytes()));
        let conversation = format!("{},{answer},{unproven}", self.bare);
        let salted = self.mechanism.salted_password(&self.prepared, &salt, iterations);
        let client_key = self.mechanism.hmac(&salted, b"Client Key")?;
        let stored_key = self.mechanism.hash(&client_key);
        let signature = self.mechanism.hmac(&stored_key, conversation.as_bytes())?;
        let proof = encode(&xor(&client_key, &signature));
        let server_key = self.mechanism.hmac(&salted, b"Server Key")?;
        let expected = self.mechanism.hmac(&server_key, conversation.as_bytes())?;
        Ok((ScramClientFinal { expected }, format!("{unproven},p={proof}").into_bytes()))
    }
}

/// Client state after sending the proof, while it awaits the server signature.
pub struct ScramClientFinal {
    expected: SecretBytes,
}

impl ScramClientFinal {
    /// Verifies the signature in the server-final message.
    pub fn confirm(self, message: &[u8]) -> Result<(), ScramError> {
        let signature = decode(Attributes::new(text(message)?).take('v')?)?;
        match bool::from(signature.ct_eq(&self.expected)) {
            true => Ok(()),
            false => Err(ScramError::WrongServerSignature),
        }
    }
}
