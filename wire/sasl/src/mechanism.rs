//! The SCRAM-SHA-1 and SCRAM-SHA-256 mechanisms and their cryptographic primitives.

use crate::{ScramError, SecretBytes};
use hmac::{EagerHash, Hmac, KeyInit, Mac};
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use zeroize::Zeroizing;

/// SASLprep cannot be interrupted, and can expand its input eleven times.
const PASSWORD_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScramMechanism {
    Sha1,
    Sha256,
}

impl ScramMechanism {
    /// All mechanisms, in the order in which MongoDB lists them.
    pub const ALL: [ScramMechanism; 2] = [ScramMechanism::Sha1, ScramMechanism::Sha256];

    pub fn name(self) -> &'static str {
        match self {
            ScramMechanism::Sha1 => "SCRAM-SHA-1",
            ScramMechanism::Sha256 => "SCRAM-SHA-256",
        }
    }

    pub fn named(name: &str) -> Option<ScramMechanism> {
        ScramMechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    pub fn digest_bytes(self) -> usize {
        match self {
            ScramMechanism::Sha1 => 20,
            ScramMechanism::Sha256 => 32,
        }
    }

    /// Returns the salt length that MongoDB uses.
    pub fn salt_bytes(self) -> usize {
        self.digest_bytes() - 4
    }

    pub(crate) fn hash(self, data: &[u8]) -> SecretBytes {
        Zeroizing::new(match self {
            ScramMechanism::Sha1 => Sha1::digest(data).to_vec(),
            ScramMechanism::Sha256 => Sha256::digest(data).to_vec(),
        })
    }

    pub(crate) fn hmac(self, key: &[u8], data: &[u8]) -> Result<SecretBytes, ScramError> {
        match self {
            ScramMechanism::Sha1 => hmac::<Sha1>(key, data),
            ScramMechanism::Sha256 => hmac::<Sha256>(key, data),
        }
    }

    /// Computes the salted password with PBKDF2, which is deliberately slow to hinder offline
    /// guessing.
    pub(crate) fn salted_password(
        self,
        password: &str,
        salt: &[u8],
        iterations: u32,
    ) -> SecretBytes {
        let mut salted_password = Zeroizing::new(vec![0; self.digest_bytes()]);
        let password = password.as_bytes();
        match self {
            ScramMechanism::Sha1 => {
                pbkdf2::pbkdf2_hmac::<Sha1>(password, salt, iterations, &mut salted_password);
            }
            ScramMechanism::Sha256 => {
                pbkdf2::pbkdf2_hmac::<Sha256>(password, salt, iterations, &mut salted_password);
            }
        }
        salted_password
    }

    /// Prepares a password for hashing: SASLprep for SCRAM-SHA-256, MongoDB's legacy MD5 digest for
    /// SCRAM-SHA-1.
    pub fn prepare(self, user: &str, password: &str) -> Result<Zeroizing<String>, ScramError> {
        match self {
            ScramMechanism::Sha1 => {
                let whole = Zeroizing::new(format!("{user}:mongo:{password}"));
                let digest = Md5::digest(whole.as_bytes());
                let mut text = Zeroizing::new(String::with_capacity(32));
                for byte in digest {
                    text.push(hex(byte >> 4));
                    text.push(hex(byte & 15));
                }
                Ok(text)
            }
            ScramMechanism::Sha256 if password.len() > PASSWORD_BYTES_MAX => {
                Err(ScramError::PasswordTooLong { bytes_max: PASSWORD_BYTES_MAX })
            }
            ScramMechanism::Sha256 => match stringprep::saslprep(password) {
                Ok(prepared) if prepared.is_empty() => Err(ScramError::InvalidPassword),
                Ok(Cow::Borrowed(same)) => Ok(Zeroizing::new(same.to_owned())),
                Ok(Cow::Owned(prepared)) => Ok(Zeroizing::new(prepared)),
                Err(_) => Err(ScramError::InvalidPassword),
            },
        }
    }
}

fn hex(digit: u8) -> char {
    char::from_digit(u32::from(digit), 16).unwrap_or('0')
}

fn hmac<D: EagerHash>(key: &[u8], data: &[u8]) -> Result<SecretBytes, ScramError> {
    // Unreachable: HMAC accepts keys of any length.
    let no_key = |_| ScramError::Malformed("invalid HMAC key");
    let mut mac = Hmac::<D>::new_from_slice(key).map_err(no_key)?;
    mac.update(data);
    Ok(Zeroizing::new(mac.finalize().into_bytes().to_vec()))
}
