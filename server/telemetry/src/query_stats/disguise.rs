//! Names told by words that say nothing to who has not the key, and are the same for the same name.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use sha2::Sha256;

/// The only algorithm there is.
const ALGORITHM: &str = "hmac-sha-256";

/// The subtype of binary data that must not be shown.
const SENSITIVE: u8 = 8;

/// Disguises names by a key.
pub struct Disguise {
    key: Vec<u8>,
}

impl Disguise {
    /// Reads the option `transformIdentifiers`.
    pub fn parse(given: RawDoc<'_>) -> Result<Disguise> {
        let mut arguments = FieldReader::arguments("$queryStats.transformIdentifiers", given)?;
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
        Ok(Disguise { key })
    }

    /// The word for a name.
    pub(super) fn word(&self, name: &str) -> String {
        // Keys of any length are taken.
        let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(&self.key) else { return String::new() };
        mac.update(name.as_bytes());
        STANDARD.encode(mac.finalize().into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::Disguise;

    #[test]
    fn a_name_has_the_word_that_mongodb_gives_it() {
        let disguise = Disguise { key: b"23456789101112131415161718192021".to_vec() };
        assert_eq!(disguise.word("foo"), "fNWkKfogMv6MJ77LpBcuPrO7Nq+R+7TqtD+Lgu3Umc4=");
        assert_eq!(disguise.word("bar"), "CDDQIXZmDehLKmQcRxtdOQjMqoNqfI2nGt2r4CgJ52o=");
    }
}
