//! Identifier anonymisation for `$queryStats` (`transformIdentifiers`), using HMAC-SHA-256.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use sha2::Sha256;

const ALGORITHM: &str = "hmac-sha-256";

/// The BSON binary subtype for sensitive data.
const SENSITIVE: u8 = 8;

/// Replaces identifiers with their keyed hashes.
pub struct IdentifierHasher {
    key: Vec<u8>,
}

impl IdentifierHasher {
    /// Parses the `transformIdentifiers` option.
    pub fn parse(options: RawDoc<'_>) -> Result<IdentifierHasher> {
        let mut arguments = FieldReader::arguments("$queryStats.transformIdentifiers", options)?;
        let algorithm = arguments.str("algorithm")?;
        if algorithm != ALGORITHM {
            return Err(CommandError::bad_value(format!(
                "Enumeration value '{algorithm}' for field '$queryStats.transformIdentifiers.algorithm' is \
                 not a valid value."
            )));
        }
        let key = match arguments.take("hmacKey") {
            Some(RawValue::Binary { subtype: SENSITIVE, bytes }) => bytes.to_vec(),
            Some(wrong) => return Err(arguments.wrong_type("hmacKey", wrong, "binData")),
            None => return Err(arguments.missing("hmacKey")),
        };
        arguments.finish()?;
        Ok(IdentifierHasher { key })
    }

    /// Returns the Base64-encoded HMAC of an identifier.
    pub(super) fn hash_name(&self, name: &str) -> String {
        let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(&self.key) else { return String::new() };
        mac.update(name.as_bytes());
        STANDARD.encode(mac.finalize().into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::IdentifierHasher;

    #[test]
    fn hashes_match_mongodb() {
        let hasher = IdentifierHasher { key: b"23456789101112131415161718192021".to_vec() };
        assert_eq!(hasher.hash_name("foo"), "fNWkKfogMv6MJ77LpBcuPrO7Nq+R+7TqtD+Lgu3Umc4=");
        assert_eq!(hasher.hash_name("bar"), "CDDQIXZmDehLKmQcRxtdOQjMqoNqfI2nGt2r4CgJ52o=");
    }
}
