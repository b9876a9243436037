//! The wire format of a Raft snapshot chunk, using the primitives of [`quire_records::codec`].
//!
//! | field | encoding |
//! |---|---|
//! | format | u8, currently 1 |
//! | format version of the source store | u32 |
//! | snapshot position: index, term, timestamp | u64 each |
//! | chunk number, from 0 | u64 |
//! | kind | u8: 1 data, 2 end |
//! | data: repeated key space, key, value | u8, `bytes`, `bytes` |
//! | end: total pairs, total bytes, CRC-32C of all data | u64, u64, u32 |
//! | CRC-32C of all preceding bytes | u32 |
//!
//! Every chunk carries the position, so chunks of different snapshots cannot be mixed.

use crate::open::FORMAT_VERSION;
use quire_keys::KeySpace;
use quire_log::{AppliedPosition, LogIndex, Term, Timestamp};
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};

const FORMAT: u8 = 1;
const PAIRS: u8 = 1;
const END: u8 = 2;
const CHECKSUM_BYTES: usize = 4;

/// Maximum encoding overhead of a key-value pair.
pub(super) const PAIR_OVERHEAD_BYTES: usize = 11;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ChunkDecodeError {
    #[error("checksum mismatch")]
    Checksum,
    #[error(
        "the member sending the snapshot uses data format version {0}, but this server supports \
         up to {FORMAT_VERSION}"
    )]
    StoreFormat(u32),
    #[error(transparent)]
    Malformed(#[from] MalformedRecord),
}

/// Running totals of the snapshot data sent or received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) pairs: u64,
    pub(super) bytes: u64,
    pub(super) digest: u32,
}

impl Totals {
    /// Returns the totals after adding a chunk of encoded key-value pairs.
    pub(super) fn with(self, pairs: u64, body: &[u8]) -> Totals {
        Totals {
            pairs: self.pairs.saturating_add(pairs),
            bytes: self.bytes.saturating_add(body.len() as u64),
            digest: crc32c::crc32c_append(self.digest, body),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content<'a> {
    Pairs(&'a [u8]),
    End(Totals),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SnapshotChunk<'a> {
    pub(super) applied: AppliedPosition,
    pub(super) number: u64,
    pub(super) content: Content<'a>,
}

pub(super) type Pair<'a> = (KeySpace, &'a [u8], &'a [u8]);

pub(super) fn put_pair((space, key, value): Pair<'_>, body: &mut BinaryWriter) {
    body.u8(space.number());
    body.bytes(key);
    body.bytes(value);
}

pub(super) fn pairs(body: &[u8]) -> impl Iterator<Item = Result<Pair<'_>, MalformedRecord>> {
    let mut input = BinaryReader::new(body);
    let mut failed = false;
    std::iter::from_fn(move || {
        if failed || input.end().is_ok() {
            return None;
        }
        let pair = read_pair(&mut input);
        failed = pair.is_err();
        Some(pair)
    })
}

fn read_pair<'a>(input: &mut BinaryReader<'a>) -> Result<Pair<'a>, MalformedRecord> {
    let number = input.u8()?;
    let space = KeySpace::ALL.into_iter().find(|space| space.number() == number);
    Ok((space.ok_or(MalformedRecord::Tag(number))?, input.bytes()?, input.bytes()?))
}

impl<'a> SnapshotChunk<'a> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let body_bytes = match self.content {
            Content::Pairs(body) => body.len(),
            Content::End(_) => 0,
        };
        let mut out = BinaryWriter::with_capacity(body_bytes.saturating_add(64));
        out.u8(FORMAT);
        out.u32(FORMAT_VERSION);
        out.u64(self.applied.index.0);
        out.u64(self.applied.term.0);
        out.u64(self.applied.timestamp.0);
        out.u64(self.number);
        match self.content {
            Content::Pairs(body) => {
                out.u8(PAIRS);
                out.raw(body);
            }
            Content::End(totals) => {
                out.u8(END);
                out.u64(totals.pairs);
                out.u64(totals.bytes);
                out.u32(totals.digest);
            }
        }
        let mut bytes = out.finish();
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Decodes a chunk. The format byte is checked before the checksum, because a newer format may
    /// store the checksum elsewhere.
    pub(super) fn decode(bytes: &'a [u8]) -> Result<SnapshotChunk<'a>, ChunkDecodeError> {
        match bytes.first() {
            Some(&FORMAT) => {}
            Some(&other) => return Err(MalformedRecord::Format(other).into()),
            None => return Err(MalformedRecord::Truncated.into()),
        }
        let (body, checksum) =
            bytes.split_last_chunk::<CHECKSUM_BYTES>().ok_or(MalformedRecord::Truncated)?;
        if u32::from_le_bytes(*checksum) != crc32c::crc32c(body) {
            return Err(ChunkDecodeError::Checksum);
        }
        let mut input = BinaryReader::new(body);
        input.u8()?;
        let store_format = input.u32()?;
        if store_format != FORMAT_VERSION {
            return Err(ChunkDecodeError::StoreFormat(store_format));
        }
        let applied = AppliedPosition {
            index: LogIndex(input.u64()?),
            term: Term(input.u64()?),
            timestamp: Timestamp(input.u64()?),
        };
        let number = input.u64()?;
        let content = match input.u8()? {
            PAIRS => Content::Pairs(input.rest()),
            END => {
                let totals =
                    Totals { pairs: input.u64()?, bytes: input.u64()?, digest: input.u32()? };
                input.end()?;
                Content::End(totals)
            }
            other => return Err(MalformedRecord::Tag(other).into()),
        };
        Ok(SnapshotChunk { applied, number, content })
    }
}
