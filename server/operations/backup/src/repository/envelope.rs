//! The stored form of every object: compressed, optionally encrypted, and checksummed.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | `QBK`, and the format version |
//! | 1 | the length of the next field |
//! | | in an encrypted manifest: the data key, encrypted with the user's key |
//! | | a Zstandard frame; if encrypted, followed by its tag (16 bytes) and salt (32 bytes) |
//! | 4 | the CRC-32C of the object's name and of all preceding bytes, big-endian |
//!
//! Envelope encryption: objects are encrypted with a random data key, so changing the user's key
//! rewrites only the manifest. The checksum distinguishes corruption from a wrong key.

use crate::{BackupError, BackupResult};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::SystemRandom;

const MAGIC: &[u8] = b"QBK";
const FORMAT: u8 = 1;
const COMPRESSION_LEVEL: i32 = 1;
const CONTENT_BYTES_MAX: u64 = 1 << 30;
const KEY_BYTES: usize = 32;

/// The name under which the data key is encrypted.
const DATA_KEY: &str = "data key";

#[derive(Clone)]
pub struct BackupKey(Vec<u8>);

impl BackupKey {
    /// Uses the content of a key file, without surrounding whitespace.
    pub fn new(content: &[u8]) -> BackupResult<BackupKey> {
        // A binary key can start or end with a whitespace byte.
        let key = if content.is_ascii() { content.trim_ascii() } else { content };
        if key.len() < KEY_BYTES {
            return Err(BackupError::Key(
                "a backup key needs at least 32 random bytes; create one with: openssl rand \
                 -base64 32",
            ));
        }
        Ok(BackupKey(key.to_vec()))
    }

    pub(super) fn generate() -> BackupResult<BackupKey> {
        Ok(BackupKey(random()?.to_vec()))
    }

    pub(super) fn wrap_key(&self, data_key: &BackupKey) -> BackupResult<Vec<u8>> {
        self.encrypt(DATA_KEY, data_key.0.clone())
    }

    pub(super) fn unwrap_key(&self, wrapped: &[u8]) -> Option<BackupKey> {
        self.decrypt(DATA_KEY, wrapped).map(BackupKey)
    }

    /// Derives a key that is used once, so the nonce can be constant. Including the name prevents
    /// an attacker from exchanging objects.
    fn cipher(&self, name: &str, salt: &[u8]) -> Option<(LessSafeKey, Nonce)> {
        let (secret, info) = (Salt::new(HKDF_SHA256, salt).extract(&self.0), [name.as_bytes()]);
        let key = UnboundKey::from(secret.expand(&info, &AES_256_GCM).ok()?);
        Some((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12])))
    }

    fn encrypt(&self, name: &str, mut content: Vec<u8>) -> BackupResult<Vec<u8>> {
        let (salt, failed) = (random()?, || BackupError::local("encryption failed"));
        let (key, nonce) = self.cipher(name, &salt).ok_or_else(failed)?;
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut content).map_err(|_| failed())?;
        content.extend_from_slice(&salt);
        Ok(content)
    }

    fn decrypt(&self, name: &str, encrypted: &[u8]) -> Option<Vec<u8>> {
        let (content, salt) = encrypted.split_last_chunk::<KEY_BYTES>()?;
        let ((key, nonce), mut content) = (self.cipher(name, salt)?, content.to_vec());
        let length = key.open_in_place(nonce, Aad::empty(), &mut content).ok()?.len();
        content.truncate(length);
        Some(content)
    }
}

fn random() -> BackupResult<[u8; KEY_BYTES]> {
    let generated = ring::rand::generate(&SystemRandom::new());
    Ok(generated.map_err(|_| BackupError::local("the random number generator failed"))?.expose())
}

pub(super) fn seal(
    name: &str,
    content: &[u8],
    data_key: Option<&BackupKey>,
    wrapped_key: &[u8],
) -> BackupResult<Vec<u8>> {
    let mut body = zstd::bulk::compress(content, COMPRESSION_LEVEL).map_err(BackupError::local)?;
    if let Some(key) = data_key {
        body = key.encrypt(name, body)?;
    }
    let header = [MAGIC, &[FORMAT, wrapped_key.len() as u8], wrapped_key].concat();
    let checksum = checksum(&[name.as_bytes(), &header, &body]);
    Ok([&header, &body, &checksum[..]].concat())
}

fn checksum(parts: &[&[u8]]) -> [u8; 4] {
    parts.iter().fold(0, |crc, part| crc32c::crc32c_append(crc, part)).to_be_bytes()
}

/// A stored object whose checksum is correct.
pub(super) struct ObjectEnvelope<'a> {
    name: &'a str,
    pub(super) wrapped_key: &'a [u8],
    body: &'a [u8],
}

impl<'a> ObjectEnvelope<'a> {
    pub(super) fn parse(name: &'a str, stored: &'a [u8]) -> BackupResult<ObjectEnvelope<'a>> {
        let corrupt = |why| BackupError::corrupt(name, why);
        let (checked, _) = stored
            .split_last_chunk()
            .filter(|(checked, found)| **found == checksum(&[name.as_bytes(), checked]))
            .ok_or_else(|| corrupt("checksum mismatch"))?;
        let parts = match checked.strip_prefix(MAGIC) {
            Some([FORMAT, length, rest @ ..]) => rest.split_at_checked(usize::from(*length)),
            Some([other, _, ..]) => {
                return Err(BackupError::UnsupportedFormat("repository", u32::from(*other)));
            }
            _ => None,
        };
        let (wrapped_key, body) = parts.ok_or_else(|| corrupt("invalid header"))?;
        Ok(ObjectEnvelope { name, wrapped_key, body })
    }

    pub(super) fn open(&self, data_key: Option<&BackupKey>) -> BackupResult<Vec<u8>> {
        let corrupt = |why| BackupError::corrupt(self.name, why);
        let decrypted = data_key.map(|key| key.decrypt(self.name, self.body));
        let frame = match &decrypted {
            Some(decrypted) => {
                decrypted.as_ref().ok_or_else(|| corrupt("authentication failed"))?
            }
            None => self.body,
        };
        let size = zstd::zstd_safe::get_frame_content_size(frame).ok().flatten();
        size.filter(|size| *size <= CONTENT_BYTES_MAX)
            .and_then(|size| zstd::bulk::decompress(frame, size as usize).ok())
            .ok_or_else(|| corrupt("decompression failed"))
    }
}
