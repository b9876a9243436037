//! The encoding of metadata, in the bucket and on disk: a checksum, a line of JSON, and a payload.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

pub(crate) fn encode(value: &impl Serialize, payload: &[u8]) -> io::Result<Vec<u8>> {
    let content = [&serde_json::to_vec(value)?[..], b"\n", payload].concat();
    Ok([checksum(&content).as_bytes(), &content].concat())
}

pub(crate) fn decode<'a, T: DeserializeOwned>(
    name: &str,
    bytes: &'a [u8],
) -> io::Result<(T, &'a [u8])> {
    let parse = || {
        let (stored, content) = bytes.split_at_checked(9)?;
        let end = content
            .iter()
            .position(|it| *it == b'\n')
            .filter(|_| stored == checksum(content).as_bytes())?;
        Some((serde_json::from_slice(&content[..end]).ok()?, &content[end + 1..]))
    };
    parse().ok_or_else(|| corrupt(format!("{name} is corrupt")))
}

fn checksum(content: &[u8]) -> String {
    format!("{:08x} ", crc32c::crc32c(content))
}

pub(crate) fn corrupt(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Replaces a file atomically and durably.
pub(crate) fn write_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(temporary, path)?;
    sync_parent(path)
}

pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}

pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

pub(crate) fn random() -> io::Result<u64> {
    getrandom::u64().map_err(|error| io::Error::other(error.to_string()))
}
