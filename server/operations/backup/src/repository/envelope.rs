//! The stored format of every backup object: compressed, optionally encrypted, and checksummed.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | `QBK`, and the format version |
//! | 1 | the length of the next field |
//! | variable | only in an encrypted manifest: the data key, encrypted with the user's key |
//! | variable | a Zstandard frame; if encrypted, then its tag (16 bytes) and salt (32 bytes) |
//! | 4 | the CRC-32C of the object's name and of all preceding bytes, big-endian |
//!
//! Envelope encryption: objects are encrypted with a random *data key*, so changing the user's key
//! rewrites only the manifest. The checksum needs no key, and so distinguishes corruption from a
//! wrong key.

use crate::{BackupError, BackupResult};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use aws_lc_rs::rand::SystemRandom;

const MAGIC: &[u8] = b"QBK";
const FORMAT: u8 = 1;
const COMPRESSION_LEVEL: i32 = 1;

/// The maximum decompressed size of an object, which keeps a forged header from exhausting memory.
const CONTENT_BYTES_MAX: u64 = 1 << 30;

/// The length of a generated key and of a salt, and the minimum length of a user's key.
const KEY_BYTES: usize = 32;

/// The HKDF context for encrypting the data key. For an object, the context is the object's name.
const DATA_KEY_CONTEXT: &str = "data key";

/// A secret for encrypting a backup: either the user's key, or the random data key that it
/// protects.
#[derive(Clone)]
pub struct BackupKey(Vec<u8>);

impl BackupKey {
    /// Creates a key from the content of a key file. Fails if the key is shorter than 32 bytes.
    pub fn new(content: &[u8]) -> BackupResult<BackupKey> {
        // Trim whitespace from a text file only. In a binary file, such bytes are part of the key.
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
        Ok(BackupKey(random_bytes()?.to_vec()))
    }

    /// Encrypts `data_key` with this key, for storing it in the manifest.
    pub(super) fn wrap_key(&self, data_key: &BackupKey) -> BackupResult<Vec<u8>> {
        self.encrypt(DATA_KEY_CONTEXT, data_key.0.clone())
    }

    /// Decrypts a data key. Returns `None` if it was encrypted with a different key.
    pub(super) fn unwrap_key(&self, wrapped: &[u8]) -> Option<BackupKey> {
        self.decrypt(DATA_KEY_CONTEXT, wrapped).map(BackupKey)
    }

    /// Derives a single-use AES-256-GCM key with HKDF. Passing the object's name as `context` keeps
    /// an attacker from substituting one encrypted object for another.
    fn derive_key(&self, context: &str, salt: &[u8]) -> Option<LessSafeKey> {
        let secret = Salt::new(HKDF_SHA256, salt).extract(&self.0);
        let info = [context.as_bytes()];
        let key = UnboundKey::from(secret.expand(&info, &AES_256_GCM).ok()?);
        Some(LessSafeKey::new(key))
    }

    /// Encrypts `content`, and appends the authentication tag and a random salt.
    fn encrypt(&self, context: &str, mut content: Vec<u8>) -> BackupResult<Vec<u8>> {
        let failed = || BackupError::local("encryption failed");
        let salt = random_bytes()?;
        let key = self.derive_key(context, &salt).ok_or_else(failed)?;

        key.seal_in_place_append_tag(nonce(), Aad::empty(), &mut content).map_err(|_| failed())?;
        content.extend_from_slice(&salt);
        Ok(content)
    }

    /// Authenticates and decrypts data. Returns `None` if the key is wrong or the data was
    /// modified.
    fn decrypt(&self, context: &str, encrypted: &[u8]) -> Option<Vec<u8>> {
        let (ciphertext, salt) = encrypted.split_last_chunk::<KEY_BYTES>()?;
        let key = self.derive_key(context, salt)?;

        let mut content = ciphertext.to_vec();
        let length = key.open_in_place(nonce(), Aad::empty(), &mut content).ok()?.len();
        content.truncate(length);
        Some(content)
    }
}

/// Returns the AES-GCM nonce. A constant is safe, because each derived key encrypts only one
/// message.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

fn random_bytes() -> BackupResult<[u8; KEY_BYTES]> {
    let random = aws_lc_rs::rand::generate(&SystemRandom::new())
        .map_err(|_| BackupError::local("the random number generator failed"))?;
    Ok(random.expose())
}

/// Encodes an object for storage: compresses it, encrypts it if there is a `data_key`, and adds the
/// header and the checksum. `wrapped_key` is empty for all objects except an encrypted manifest.
pub(super) fn seal(
    name: &str,
    content: &[u8],
    data_key: Option<&BackupKey>,
    wrapped_key: &[u8],
) -> BackupResult<Vec<u8>> {
    debug_assert!(wrapped_key.len() <= usize::from(u8::MAX));

    let frame = zstd::bulk::compress(content, COMPRESSION_LEVEL).map_err(BackupError::local)?;
    let body = match data_key {
        Some(key) => key.encrypt(name, frame)?,
        None => frame,
    };

    let header = [MAGIC, &[FORMAT, wrapped_key.len() as u8], wrapped_key].concat();
    let trailer = checksum(&[name.as_bytes(), &header, &body]);
    Ok([&header, &body, &trailer[..]].concat())
}

fn checksum(parts: &[&[u8]]) -> [u8; 4] {
    parts.iter().fold(0, |crc, part| crc32c::crc32c_append(crc, part)).to_be_bytes()
}

/// A downloaded object whose checksum has been verified, but which is not decrypted or
/// decompressed.
pub(super) struct ObjectEnvelope<'a> {
    name: &'a str,
    /// The encrypted data key if the object is an encrypted manifest, and otherwise empty.
    pub wrapped_key: &'a [u8],
    body: &'a [u8],
}

impl<'a> ObjectEnvelope<'a> {
    /// Verifies a stored object's checksum, and parses its header.
    pub fn parse(name: &'a str, stored: &'a [u8]) -> BackupResult<ObjectEnvelope<'a>> {
        let verified = match stored.split_last_chunk() {
            Some((bytes, trailer)) if *trailer == checksum(&[name.as_bytes(), bytes]) => bytes,
            _ => return Err(BackupError::corrupt(name, "checksum mismatch")),
        };

        let invalid_header = || BackupError::corrupt(name, "invalid header");
        let Some([format, key_length, rest @ ..]) = verified.strip_prefix(MAGIC) else {
            return Err(invalid_header());
        };
        if *format != FORMAT {
            let version = u32::from(*format);
            return Err(BackupError::UnsupportedFormat { kind: "repository", version });
        }

        let (wrapped_key, body) =
            rest.split_at_checked(usize::from(*key_length)).ok_or_else(invalid_header)?;
        Ok(ObjectEnvelope { name, wrapped_key, body })
    }

    /// Returns the object's decompressed content, decrypting it first if a key is given.
    pub fn open(&self, data_key: Option<&BackupKey>) -> BackupResult<Vec<u8>> {
        let Some(key) = data_key else { return self.decompress(self.body) };
        match key.decrypt(self.name, self.body) {
            Some(frame) => self.decompress(&frame),
            None => Err(BackupError::corrupt(self.name, "authentication failed")),
        }
    }

    fn decompress(&self, frame: &[u8]) -> BackupResult<Vec<u8>> {
        let failed = || BackupError::corrupt(self.name, "decompression failed");
        match zstd::zstd_safe::get_frame_content_size(frame) {
            Ok(Some(size)) if size <= CONTENT_BYTES_MAX => {
                zstd::bulk::decompress(frame, size as usize).map_err(|_| failed())
            }
            _ => Err(failed()),
        }
    }
}
