//! Binary encoding primitives for log entries, catalog records and log positions.
//!
//! Log entries may come from a peer, so the reader checks every length against the remaining input
//! before allocating.
//!
//! | type | bytes |
//! |---|---|
//! | `u8` | 1 |
//! | `u32`, `u64`, `i64` | 4 or 8, little-endian |
//! | `len` | LEB128 varint, 1 to 5 |
//! | `bytes`, `text` | `len`, then the content |
//! | `doc` | a BSON document, which starts with its own length |

use crate::{CollectionId, IndexId, Namespace};
use quire_bson::validate::DEPTH_MAX;
use quire_bson::{DocBuf, DocumentLimits, RawDoc};
use quire_log::Timestamp;

/// Why a stored record or log entry could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedRecord {
    #[error("unexpected end of data in a stored record")]
    Truncated,
    #[error("unexpected trailing bytes after a stored record")]
    TrailingData,
    #[error("unsupported format version {0}")]
    Format(u8),
    #[error("checksum mismatch")]
    Checksum,
    #[error("unknown type tag {0} in a stored record")]
    Tag(u8),
    #[error("a number in a stored record is out of range")]
    Number,
    #[error("invalid UTF-8")]
    Text,
    #[error("invalid BSON document")]
    Document,
    #[error("invalid namespace")]
    Namespace,
    #[error("index specification has no valid name or key pattern")]
    IndexSpec,
}

#[derive(Default)]
pub struct BinaryWriter {
    bytes: Vec<u8>,
}

impl BinaryWriter {
    pub fn with_capacity(capacity: usize) -> BinaryWriter {
        BinaryWriter { bytes: Vec::with_capacity(capacity) }
    }

    /// Runs `write` with a writer that appends to `buffer`.
    pub fn append(buffer: &mut Vec<u8>, write: impl FnOnce(&mut BinaryWriter)) {
        let mut out = BinaryWriter { bytes: std::mem::take(buffer) };
        write(&mut out);
        *buffer = out.bytes;
    }

    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }

    /// Appends the CRC-32C of the contents and returns the buffer.
    pub fn finish_with_checksum(mut self) -> Vec<u8> {
        self.u32(crc32c::crc32c(&self.bytes));
        self.bytes
    }

    #[inline]
    pub fn u8(&mut self, n: u8) {
        self.bytes.push(n);
    }

    #[inline]
    pub fn flag(&mut self, flag: bool) {
        self.u8(u8::from(flag));
    }

    #[inline]
    pub fn u32(&mut self, n: u32) {
        self.bytes.extend_from_slice(&n.to_le_bytes());
    }

    #[inline]
    pub fn u64(&mut self, n: u64) {
        self.bytes.extend_from_slice(&n.to_le_bytes());
    }

    #[inline]
    pub fn i64(&mut self, n: i64) {
        self.bytes.extend_from_slice(&n.to_le_bytes());
    }

    /// Writes a length as a varint. Lengths are bounded by the size of a log entry, far below 4
    /// GiB.
    #[inline]
    pub fn len(&mut self, n: usize) {
        let mut rest = u32::try_from(n).unwrap_or(u32::MAX);
        while rest >= 0x80 {
            self.bytes.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.bytes.push(rest as u8);
    }

    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    #[inline]
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.len(bytes.len());
        self.raw(bytes);
    }

    pub fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub fn doc(&mut self, doc: &DocBuf) {
        self.raw(doc.as_bytes());
    }

    #[inline]
    pub fn collection(&mut self, id: CollectionId) {
        self.u32(id.0);
    }

    #[inline]
    pub fn index(&mut self, id: IndexId) {
        self.u32(id.0);
    }

    #[inline]
    pub fn revision(&mut self, revision: Timestamp) {
        self.u64(revision.0);
    }

    pub fn namespace(&mut self, namespace: &Namespace) {
        self.text(namespace.database());
        self.text(namespace.collection());
    }
}

#[derive(Clone)]
pub struct BinaryReader<'a> {
    rest: &'a [u8],
    /// The checksum was verified, so documents need no validation.
    is_checksummed: bool,
}

impl<'a> BinaryReader<'a> {
    pub fn new(bytes: &'a [u8]) -> BinaryReader<'a> {
        BinaryReader { rest: bytes, is_checksummed: false }
    }

    /// Verifies the trailing CRC-32C and returns a reader over the content.
    pub fn with_checksum(bytes: &'a [u8]) -> Result<BinaryReader<'a>, MalformedRecord> {
        let (content, checksum) =
            bytes.split_last_chunk::<4>().ok_or(MalformedRecord::Truncated)?;
        if u32::from_le_bytes(*checksum) != crc32c::crc32c(content) {
            return Err(MalformedRecord::Checksum);
        }
        Ok(BinaryReader { rest: content, is_checksummed: true })
    }

    pub fn end(&self) -> Result<(), MalformedRecord> {
        if self.rest.is_empty() { Ok(()) } else { Err(MalformedRecord::TrailingData) }
    }

    pub fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }

    #[inline]
    pub fn raw(&mut self, n: usize) -> Result<&'a [u8], MalformedRecord> {
        let (taken, rest) = self.rest.split_at_checked(n).ok_or(MalformedRecord::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], MalformedRecord> {
        let (taken, rest) = self.rest.split_first_chunk::<N>().ok_or(MalformedRecord::Truncated)?;
        self.rest = rest;
        Ok(*taken)
    }

    #[inline]
    pub fn u8(&mut self) -> Result<u8, MalformedRecord> {
        let [n] = self.array::<1>()?;
        Ok(n)
    }

    #[inline]
    pub fn flag(&mut self) -> Result<bool, MalformedRecord> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(MalformedRecord::Tag(other)),
        }
    }

    #[inline]
    pub fn u32(&mut self) -> Result<u32, MalformedRecord> {
        Ok(u32::from_le_bytes(self.array()?))
    }

    #[inline]
    pub fn u64(&mut self) -> Result<u64, MalformedRecord> {
        Ok(u64::from_le_bytes(self.array()?))
    }

    #[inline]
    pub fn i64(&mut self) -> Result<i64, MalformedRecord> {
        Ok(i64::from_le_bytes(self.array()?))
    }

    /// Reads a length that is encoded as a varint.
    #[allow(clippy::len_without_is_empty, reason = "named after the type that it reads")]
    #[inline]
    pub fn len(&mut self) -> Result<usize, MalformedRecord> {
        let mut n: u64 = 0;
        for shift in [0, 7, 14, 21, 28] {
            let byte = self.u8()?;
            n |= u64::from(byte & 0x7F) << shift;
            if byte & 0x80 == 0 {
                // Reject padded varints, so that every value has exactly one encoding.
                let padded = byte == 0 && shift > 0;
                let n = u32::try_from(n).map_err(|_| MalformedRecord::Number)?;
                return if padded { Err(MalformedRecord::Number) } else { Ok(n as usize) };
            }
        }
        Err(MalformedRecord::Number)
    }

    /// Reads an item count and checks that the remaining input is long enough, given the minimum
    /// item size.
    #[inline]
    pub fn count(&mut self, least: usize) -> Result<usize, MalformedRecord> {
        let n = self.len()?;
        let enough = n.checked_mul(least).is_some_and(|needed| needed <= self.rest.len());
        if enough { Ok(n) } else { Err(MalformedRecord::Truncated) }
    }

    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], MalformedRecord> {
        let n = self.len()?;
        self.raw(n)
    }

    pub fn text(&mut self) -> Result<&'a str, MalformedRecord> {
        std::str::from_utf8(self.bytes()?).map_err(|_| MalformedRecord::Text)
    }

    pub fn doc(&mut self) -> Result<DocBuf, MalformedRecord> {
        self.doc_bytes().map(|bytes| DocBuf::from_validated(bytes.to_vec()))
    }

    /// Reads a BSON document without copying it.
    pub fn doc_bytes(&mut self) -> Result<&'a [u8], MalformedRecord> {
        let prefix = self.rest.first_chunk::<4>().ok_or(MalformedRecord::Truncated)?;
        let len =
            usize::try_from(i32::from_le_bytes(*prefix)).map_err(|_| MalformedRecord::Document)?;
        let bytes = self.raw(len)?;
        let is_trusted =
            self.is_checksummed && RawDoc::from_validated(bytes).as_bytes().len() == len;
        if is_trusted || is_document(bytes) { Ok(bytes) } else { Err(MalformedRecord::Document) }
    }

    #[inline]
    pub fn collection(&mut self) -> Result<CollectionId, MalformedRecord> {
        self.u32().map(CollectionId)
    }

    #[inline]
    pub fn index(&mut self) -> Result<IndexId, MalformedRecord> {
        self.u32().map(IndexId)
    }

    #[inline]
    pub fn revision(&mut self) -> Result<Timestamp, MalformedRecord> {
        self.u64().map(Timestamp)
    }

    pub fn namespace(&mut self) -> Result<Namespace, MalformedRecord> {
        let database = self.text()?;
        let collection = self.text()?;
        Namespace::new(database, collection).map_err(|_| MalformedRecord::Namespace)
    }
}

/// Limits for documents in the log and the store. Larger than the client limit, so that raising
/// that limit later cannot make an entry unreadable.
const STORED: DocumentLimits = DocumentLimits { bytes_max: 64 << 20, depth_max: DEPTH_MAX };

/// Validates a document that may come from a peer or a corrupt disk.
pub fn is_document(bytes: &[u8]) -> bool {
    quire_bson::validate(bytes, STORED).is_ok()
}
