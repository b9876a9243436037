//! The key file (`--keyFile`): the shared secret for internal authentication between replica set
//! members.
//!
//! Validates the file's format and permissions. Its content is never logged or included in errors.

use quire_config::exit::FAILURE;
use quire_process::exit::FatalError;
use quire_sasl::Zeroizing;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Bounds on the length of a key, excluding whitespace.
const KEY_MIN: usize = 6;
const KEY_MAX: usize = 1024;
/// Two keys are allowed for key rotation: the old and the new.
const KEYS_MAX: usize = 2;
/// Maximum bytes to read; far more than two keys with whitespace.
const FILE_BYTES_MAX: u64 = 1 << 16;
const SHARED_BITS: u32 = 0o077;

/// The keys of a key file. Deliberately not `Debug`, so that they cannot be logged.
pub struct KeyFile {
    keys: Vec<SecretKey>,
}

/// A key that is zeroed when dropped.
pub(crate) type SecretKey = Zeroizing<String>;

impl KeyFile {
    /// Reads a key file, which must be accessible only to its owner.
    pub fn read(path: &Path) -> Result<KeyFile, FatalError> {
        read_text(path).and_then(|text| KeyFile::parse(&text, path)).map_err(fatal_error)
    }

    pub fn of_text(text: &str) -> Result<KeyFile, FatalError> {
        KeyFile::parse(text, Path::new("security.key")).map_err(fatal_error)
    }

    /// Parses a single key, or a YAML-style list of keys.
    fn parse(text: &str, path: &Path) -> Result<KeyFile, String> {
        let shown = path.display();
        let mut keys: Vec<SecretKey> = Vec::new();
        for line in text.lines().map(str::trim) {
            let (begins, characters) = match line.strip_prefix('-') {
                Some(rest) => (true, rest),
                None => (false, line),
            };
            if begins || keys.is_empty() && !characters.is_empty() {
                keys.push(SecretKey::default());
            }
            if let Some(key) = keys.last_mut() {
                key.extend(characters.chars().filter(|letter| !letter.is_whitespace()));
            }
        }
        if keys.is_empty() || keys.len() > KEYS_MAX {
            return Err(format!(
                "the key file {shown} has {} keys, must have 1 or {KEYS_MAX}",
                keys.len()
            ));
        }
        for key in &keys {
            if !key.chars().all(is_base64) {
                return Err(format!("invalid char in key file {shown}: expected only base64"));
            }
            if !(KEY_MIN..=KEY_MAX).contains(&key.len()) {
                return Err(format!(
                    "security key in {shown} has length {}, must be between {KEY_MIN} and \
                     {KEY_MAX} chars",
                    key.len()
                ));
            }
        }
        Ok(KeyFile { keys })
    }

    /// Returns the keys. The first is used to authenticate; all are accepted from other members.
    pub fn keys(&self) -> &[SecretKey] {
        &self.keys
    }
}

fn fatal_error(message: String) -> FatalError {
    tracing::error!(
        target: "ACCESS",
        id = 20254,
        ctx = "initandlisten",
        error = message,
        "Read security file failed"
    );
    FatalError::new(FAILURE, message)
}

fn read_text(path: &Path) -> Result<SecretKey, String> {
    let shown = path.display();
    let failed = |error: std::io::Error| format!("Error reading file {shown}: {error}");
    let file = File::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.permissions().mode();
    if mode & SHARED_BITS != 0 {
        return Err(format!("permissions on {shown} are too open"));
    }
    let mut text = SecretKey::default();
    file.take(FILE_BYTES_MAX).read_to_string(&mut text).map_err(failed)?;
    Ok(text)
}

fn is_base64(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '+' | '/' | '=')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Vec<String>, String> {
        let file = KeyFile::parse(text, Path::new("/k"))?;
        Ok(file.keys().iter().map(|key| key.to_string()).collect())
    }

    #[test]
    fn whitespace_in_keys_is_ignored() {
        let longest = "k".repeat(KEY_MAX);
        let cases: [(&str, &[&str]); 6] = [
            ("secret", &["secret"]),
            ("\n  sec ret\n+/=\n\n", &["secret+/="]),
            ("s\te\rc\nr\ne\nt", &["secret"]),
            (&longest, &[&longest]),
            ("- firstkey\n- second\n  key\n", &["firstkey", "secondkey"]),
            ("-firstkey", &["firstkey"]),
        ];
        for (text, keys) in cases {
            assert_eq!(parse(text).expect(text), keys, "{text:?}");
        }
    }

    #[test]
    fn invalid_key_is_rejected_without_leaking() {
        let long = "k".repeat(KEY_MAX + 1);
        let cases = [
            ("", "has 0 keys"),
            (" \n", "has 0 keys"),
            ("short", "has length 5, must be between 6 and 1024"),
            (&long, "has length 1025"),
            ("- \n", "has length 0"),
            ("- secretone\n- two\n", "has length 3"),
            ("- secretone\n- secrettwo\n- secretthree", "has 3 keys"),
            ("secret!", "invalid char"),
            ("sécret", "invalid char"),
        ];
        for (text, expected) in cases {
            let message = parse(text).expect_err(text);
            assert!(message.contains(expected), "{text:?}: {message}");
            assert!(!message.contains("secret"), "{message}");
        }
    }
}
