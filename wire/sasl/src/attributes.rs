//! Parsing and encoding of SCRAM messages, such as `n=user,r=nonce`.

use crate::ScramError;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::str::Split;

/// Maximum size of a SCRAM message, checked before parsing. The user name is the longest part, and
/// escaping can triple its length.
const MESSAGE_BYTES_MAX: usize = 4096;

pub(crate) struct Attributes<'a> {
    rest: Split<'a, char>,
}

impl<'a> Attributes<'a> {
    pub(crate) fn new(text: &'a str) -> Attributes<'a> {
        Attributes { rest: text.split(',') }
    }

    /// Returns the value of the next attribute, which must be called `name`.
    pub(crate) fn take(&mut self, name: char) -> Result<&'a str, ScramError> {
        let next = self.rest.next().and_then(|next| next.strip_prefix(name)?.strip_prefix('='));
        next.ok_or(ScramError::Malformed("missing attribute"))
    }
}

pub(crate) fn text(message: &[u8]) -> Result<&str, ScramError> {
    if message.len() > MESSAGE_BYTES_MAX {
        return Err(ScramError::Malformed("message too long"));
    }
    std::str::from_utf8(message).map_err(|_| ScramError::Malformed("invalid UTF-8"))
}

pub(crate) fn decode(text: &str) -> Result<Vec<u8>, ScramError> {
    STANDARD.decode(text).map_err(|_| ScramError::Malformed("invalid base64"))
}

pub(crate) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Escapes the commas and equals signs of a user name.
pub(crate) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

pub(crate) fn unescape(written: &str) -> Result<String, ScramError> {
    let mut parts = written.split('=');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (sign, rest) = match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            _ => return Err(ScramError::Malformed("unescaped '=' in user name")),
        };
        name.push(sign);
        name.push_str(rest);
    }
    Ok(name)
}
