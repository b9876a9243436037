//! Identifier anonymisation for `$queryStats` (`transformIdentifiers`), using HMAC-SHA-256.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_query::interruption::yield_point;
use sha2::Sha256;

const ALGORITHM: &str = "hmac-sha-256";

/// The BSON binary subtype for sensitive data.
const SENSITIVE: u8 = 8;

/// Replaces identifiers with their keyed hashes.
pub struct IdentifierHasher {
    /// The state after absorbing the key, which may be long.
    keyed: Hmac<Sha256>,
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
            Some(RawValue::Binary { subtype: SENSITIVE, bytes }) => bytes,
            Some(wrong) => return Err(arguments.wrong_type("hmacKey", wrong, "binData")),
            None => return Err(arguments.missing("hmacKey")),
        };
        arguments.finish()?;
        IdentifierHasher::new(key)
    }

    fn new(key: &[u8]) -> Result<IdentifierHasher> {
        let keyed = Hmac::new_from_slice(key)
            .map_err(|error| CommandError::bad_value(format!("hmacKey is not valid: {error}")))?;
        Ok(IdentifierHasher { keyed })
    }

    /// Returns the Base64-encoded HMAC of an identifier.
    pub(super) fn hash_name(&self, name: &str) -> String {
        yield_point();
        let mut mac = self.keyed.clone();
        mac.update(name.as_bytes());
        STANDARD.encode(mac.finalize().into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::IdentifierHasher;

    #[test]
    fn hashes_match_mongodb() {
        let hasher = IdentifierHasher::new(b"23456789101112131415161718192021").unwrap();
        assert_eq!(hasher.hash_name("foo"), "fNWkKfogMv6MJ77LpBcuPrO7Nq+R+7TqtD+Lgu3Umc4=");
        assert_eq!(hasher.hash_name("bar"), "CDDQIXZmDehLKmQcRxtdOQjMqoNqfI2nGt2r4CgJ52o=");
    }
}
