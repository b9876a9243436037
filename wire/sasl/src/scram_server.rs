//! The server side of SCRAM.
//!
//! ```text
//! client-first message -> parse the user name
//! user's credentials   -> reply with nonce, salt and iteration count
//! client-final message -> verify the proof, reply with the server signature
//! ```

use crate::attributes::{Attributes, decode, encode, text, unescape};
use crate::{ScramCredentials, ScramError};

/// Server state after parsing the client-first message.
#[derive(Debug)]
pub struct ScramServerStart {
    user: String,
    nonce: String,
    /// The GS2 header, which the client must repeat in its final message.
    header: String,
    /// The client-first message without the GS2 header.
    bare: String,
}

impl ScramServerStart {
    pub fn read(message: &[u8]) -> Result<ScramServerStart, ScramError> {
        let whole = text(message)?;
        let mut parts = whole.splitn(3, ',');
        let (Some(binding), Some(acts_as), Some(bare)) = (parts.next(), parts.next(), parts.next())
        else {
            return Err(ScramError::Malformed("message too short"));
        };
        match binding {
            // Accept the channel binding flags "n" (the client does not support it) and "y" (the
            // client supports it, but assumes that the server does not).
            "n" | "y" => {}
            _ if binding.starts_with("p=") => return Err(ScramError::ChannelBinding),
            _ => return Err(ScramError::Malformed("invalid channel binding flag")),
        }
        let mut attributes = Attributes::new(bare);
        let user = unescape(attributes.take('n')?)?;
        let nonce = attributes.take('r')?;
        if user.is_empty() || nonce.is_empty() {
            return Err(ScramError::Malformed("empty user name or nonce"));
        }
        let acts_as_itself = match acts_as.strip_prefix("a=") {
            Some(other) => unescape(other)? == user,
            None => acts_as.is_empty(),
        };
        if !acts_as_itself {
            return Err(ScramError::Malformed("authorisation identity differs from the user name"));
        }
        Ok(ScramServerStart {
            nonce: nonce.to_owned(),
            header: format!("{binding},{acts_as},"),
            bare: bare.to_owned(),
            user,
        })
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    /// Returns the server-first message. `nonce` must be fresh and contain no commas. During
    /// password rotation there can be several `credentials`, all with the same salt.
    pub fn answer(
        self,
        credentials: Vec<ScramCredentials>,
        nonce: &str,
    ) -> Result<(ScramServerChallenge, Vec<u8>), ScramError> {
        let first = credentials.first().ok_or(ScramError::WrongProof)?;
        let nonce = format!("{}{nonce}", self.nonce);
        let (salt, iterations) = (encode(first.salt()), first.iterations());
        let answer = format!("r={nonce},s={salt},i={iterations}");
        let conversation = format!("{},{answer}", self.bare);
        let answered =
            ScramServerChallenge { credentials, nonce, header: self.header, conversation };
        Ok((answered, answer.into_bytes()))
    }
}

/// Server state after sending the server-first message, while it awaits the client proof.
pub struct ScramServerChallenge {
    credentials: Vec<ScramCredentials>,
    nonce: String,
    header: String,
    /// The messages exchanged so far, without the GS2 header.
    conversation: String,
}

impl ScramServerChallenge {
    /// Verifies the client proof and returns the server-final message, which carries the server
    /// signature.
    pub fn verify(self, message: &[u8]) -> Result<Vec<u8>, ScramError> {
        let whole = text(message)?;
        let (unproven, proof) =
            whole.rsplit_once(",p=").ok_or(ScramError::Malformed("missing client proof"))?;
        let mut attributes = Attributes::new(unproven);
        if decode(attributes.take('c')?)? != self.header.as_bytes() {
            return Err(ScramError::ChannelBinding);
        }
        if attributes.take('r')? != self.nonce {
            return Err(ScramError::WrongNonce);
        }
        let (proof, conversation) = (decode(proof)?, format!("{},{unproven}", self.conversation));
        for candidate in &self.credentials {
            if candidate.verify_proof(&proof, conversation.as_bytes())? {
                let signature = candidate.signature(conversation.as_bytes())?;
                return Ok(format!("v={}", encode(&signature)).into_bytes());
            }
        }
        Err(ScramError::WrongProof)
    }
}
