//! The format of metadata records in the bucket and on disk, and helpers for durable file updates.
//!
//! A record is `<checksum> <JSON value>\n<binary payload>`. The checksum is the CRC-32C of
//! everything after the space, as eight hexadecimal digits.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// The length of a record's checksum prefix: eight hexadecimal digits and a space.
const PREFIX_BYTES: usize = 9;

/// The extension of temporary files, which may be deleted after a restart.
pub(crate) const TEMPORARY_EXTENSION: &str = "new";

/// A decoded record: its JSON value, and the binary payload that follows the value.
pub(crate) struct MetadataRecord<'a, T> {
    pub value: T,
    pub payload: &'a [u8],
}

/// Encodes a value and a binary payload as a checksummed record.
pub(crate) fn encode(value: &impl Serialize, payload: &[u8]) -> io::Result<Vec<u8>> {
    let mut content = serde_json::to_vec(value)?;
    debug_assert!(!content.contains(&b'\n'), "the JSON value must be a single line");
    content.push(b'\n');
    content.extend_from_slice(payload);

    Ok([checksum_prefix(&content).as_bytes(), &content].concat())
}

/// Verifies and decodes a record. `name` identifies its file or object in the error message.
pub(crate) fn decode<'a, T: DeserializeOwned>(
    name: &str,
    bytes: &'a [u8],
) -> io::Result<MetadataRecord<'a, T>> {
    let invalid = || corrupt(format!("{name} is corrupt"));

    let (prefix, content) = bytes.split_at_checked(PREFIX_BYTES).ok_or_else(invalid)?;
    if prefix != checksum_prefix(content).as_bytes() {
        return Err(invalid());
    }

    let newline = content.iter().position(|byte| *byte == b'\n').ok_or_else(invalid)?;
    let value = serde_json::from_slice(&content[..newline]).map_err(|_| invalid())?;
    Ok(MetadataRecord { value, payload: &content[newline + 1..] })
}

fn checksum_prefix(content: &[u8]) -> String {
    format!("{:08x} ", crc32c::crc32c(content))
}

/// Creates an error that reports missing or corrupt data.
pub(crate) fn corrupt(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Returns whether an error reports missing or corrupt data.
pub(crate) fn is_corruption(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}

/// Replaces a file atomically and durably.
pub(crate) fn write_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension(TEMPORARY_EXTENSION);
    let mut file = File::create(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;

    fs::rename(temporary, path)?;
    sync_parent(path)
}

/// Syncs the directory that contains `path`, to make a creation, rename or deletion durable.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}

/// Converts a `NotFound` error into `Ok(None)`.
pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

pub(crate) fn random_id() -> io::Result<u64> {
    getrandom::u64().map_err(|error| io::Error::other(error.to_string()))
}
