//! On-disk format of log segment files.
//!
//! A segment header records the log's state when the segment was started. A frame header precedes
//! the data of each append. Integers are big-endian, and each header ends with a CRC-32C of its
//! preceding bytes. Entries are encoded by `encoding`.
//!
//! A segment consists of a [`SECTOR`]-byte header, frames aligned to [`ALIGN`], and then zeros. A
//! header never crosses a sector boundary, and sector writes are atomic, so a frame position holds
//! either a valid header or zeros; anything else is corruption.
//!
//! Frame bodies are masked ([`mask`]), so that no written sector is all zeros or one bit flip away
//! from it. An all-zero sector therefore means that it was never written. Masking also prevents a
//! payload from imitating a frame header.

use crate::encoding::LogDecodeError;
use crate::{HardState, IdentityOrigin, LogIndex, Term, Timestamp};

/// The unit that a disk writes atomically.
pub(super) const SECTOR: usize = 512;

/// Frame alignment, which keeps each frame header within one sector.
pub(super) const ALIGN: usize = 128;

pub(super) const FRAME_HEADER_BYTES: usize = ALIGN;

/// Size of the length prefix before each entry.
pub(super) const LENGTH: usize = 4;

const FORMAT: u8 = 1;
const SEGMENT_MAGIC: &[u8; 7] = b"QRSEGM\n";
const FRAME_MAGIC: &[u8; 7] = b"QRFRAM\n";
const ACK_RECORD_MAGIC: &[u8; 7] = b"QRNOTE\n";

/// A Raft log position: an index and the term of its entry.
pub(super) type FramePosition = (LogIndex, Term);

/// Log metadata repeated in the header of every append, so that recovery needs only the last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LogMetadata {
    pub(super) hard_state: HardState,
    pub(super) compacted: FramePosition,
    /// The node id, or zero if not yet assigned.
    pub(super) identity: u64,
}

/// The record in the acknowledgement file: node id, term, vote and last acknowledged position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct AckRecord {
    pub(super) identity: u64,
    pub(super) term: Term,
    pub(super) vote: u64,
    pub(super) last: FramePosition,
    pub(super) identity_origin: IdentityOrigin,
}

/// The header of a segment file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) number: u64,
    /// Number of the previous segment, or zero if earlier segments are obsolete.
    pub(super) previous: u64,
    /// The log index of the first entry in the previous segment, or a sentinel value if that
    /// segment has no entries.
    pub(super) previous_first: u64,
    /// Sequence number of the segment's first frame (the data of one append).
    pub(super) frame: u64,
    pub(super) bytes: u64,
    /// Salt from which the XOR mask for the segment's data is derived.
    pub(super) salt: u64,
    /// The last log position before this segment.
    pub(super) last: FramePosition,
    pub(super) metadata: LogMetadata,
    /// Upper bound on the timestamps of all entries before this segment, or zero if unknown.
    pub(super) time: Timestamp,
}

/// The header of a frame, which holds the entries of one append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FrameHeader {
    /// Frame sequence number, continuous across segments.
    pub(super) number: u64,
    pub(super) body_bytes: u32,
    pub(super) entries: u32,
    pub(super) first: u64,
    pub(super) metadata: LogMetadata,
}

impl SegmentHeader {
    pub(super) fn write(&self) -> [u8; SECTOR] {
        let mut out = HeaderWriter::begin(SEGMENT_MAGIC);
        for number in [self.number, self.previous, self.previous_first, self.frame] {
            out.push(number);
        }
        out.push(self.bytes);
        out.push(self.salt);
        out.push_position(self.last);
        out.push_metadata(&self.metadata);
        out.push(self.time.0);
        out.end()
    }

    /// Decodes a segment header. Returns `None` for a preallocated, unused segment.
    pub(super) fn read(bytes: &[u8]) -> Result<Option<SegmentHeader>, LogDecodeError> {
        let Some(mut numbers) = HeaderReader::begin(SEGMENT_MAGIC, bytes, SECTOR)? else {
            return Ok(None);
        };
        Ok(Some(SegmentHeader {
            number: numbers.take()?,
            previous: numbers.take()?,
            previous_first: numbers.take()?,
            frame: numbers.take()?,
            bytes: numbers.take()?,
            salt: numbers.take()?,
            last: numbers.take_position()?,
            metadata: numbers.take_metadata()?,
            time: Timestamp(numbers.take()?),
        }))
    }
}

impl FrameHeader {
    pub(super) fn write(&self) -> [u8; FRAME_HEADER_BYTES] {
        let mut out = HeaderWriter::begin(FRAME_MAGIC);
        out.push(self.number);
        out.push(u64::from(self.body_bytes) << 32 | u64::from(self.entries));
        out.push(self.first);
        out.push_metadata(&self.metadata);
        out.end()
    }

    /// Decodes a frame header. Returns `None` if the bytes are all zeros.
    pub(super) fn read(bytes: &[u8]) -> Result<Option<FrameHeader>, LogDecodeError> {
        let Some(mut numbers) = HeaderReader::begin(FRAME_MAGIC, bytes, FRAME_HEADER_BYTES)? else {
            return Ok(None);
        };
        let number = numbers.take()?;
        let lengths = numbers.take()?;
        Ok(Some(FrameHeader {
            number,
            body_bytes: (lengths >> 32) as u32,
            entries: lengths as u32,
            first: numbers.take()?,
            metadata: numbers.take_metadata()?,
        }))
    }

    pub(super) fn stride(&self) -> usize {
        (FRAME_HEADER_BYTES + self.body_bytes as usize).next_multiple_of(ALIGN)
    }
}

impl AckRecord {
    pub(super) fn write(&self) -> [u8; ALIGN] {
        let mut out = HeaderWriter::begin(ACK_RECORD_MAGIC);
        out.push(self.identity);
        out.push(self.term.0);
        out.push(self.vote);
        out.push_position(self.last);
        out.push(self.identity_origin as u64);
        out.end()
    }

    /// Decodes an acknowledgement record. Returns `None` if the bytes are all zeros.
    pub(super) fn read(bytes: &[u8]) -> Result<Option<AckRecord>, LogDecodeError> {
        let Some(mut numbers) = HeaderReader::begin(ACK_RECORD_MAGIC, bytes, ALIGN)? else {
            return Ok(None);
        };
        Ok(Some(AckRecord {
            identity: numbers.take()?,
            term: Term(numbers.take()?),
            vote: numbers.take()?,
            last: numbers.take_position()?,
            identity_origin: match numbers.take()? {
                1 => IdentityOrigin::Copy,
                2 => IdentityOrigin::LostEntries,
                _ => IdentityOrigin::Other,
            },
        }))
    }
}

/// Masks or unmasks the bytes at `offset` by XOR with a per-sector value derived from `salt`. This
/// is not encryption; it ensures that written sectors differ from unwritten ones, whatever the
/// payload.
pub(super) fn mask(salt: u64, offset: usize, bytes: &mut [u8]) {
    let mut offset = offset;
    let mut rest = bytes;
    while !rest.is_empty() {
        let sector_end = (offset / SECTOR + 1) * SECTOR;
        let (part, tail) = rest.split_at_mut(rest.len().min(sector_end - offset));
        let mut word = sector_mask(salt, offset / SECTOR).to_le_bytes();
        word.rotate_left(offset % 8);
        let (words, remainder) = part.as_chunks_mut::<8>();
        let mask = u64::from_ne_bytes(word);
        for eight in words {
            *eight = (u64::from_ne_bytes(*eight) ^ mask).to_ne_bytes();
        }
        remainder.iter_mut().zip(word).for_each(|(byte, mask)| *byte ^= mask);
        offset = sector_end;
        rest = tail;
    }
}

/// Derives a non-zero mask for a sector using `SplitMix64`.
fn sector_mask(salt: u64, sector: usize) -> u64 {
    let mut mixed = salt.wrapping_add((sector as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (mixed ^ (mixed >> 31)) | 1
}

/// Detects a torn write: returns whether any sector of the frame at `offset` is all zeros. The
/// header's own sector is skipped, since it was written atomically with the header.
pub(super) fn has_unwritten_sector(offset: usize, frame: &[u8]) -> bool {
    let shared = (offset / SECTOR + 1) * SECTOR - offset;
    frame.get(shared..).unwrap_or_default().chunks(SECTOR).any(is_zero)
}

/// Returns whether all bytes are zero. Has no early exit, so that the loop is vectorised; recovery
/// scans megabytes of zeros.
pub(super) fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().fold(0, |all, byte| all | byte) == 0
}

struct HeaderWriter<const BYTES: usize> {
    bytes: [u8; BYTES],
    used: usize,
}

impl<const BYTES: usize> HeaderWriter<BYTES> {
    fn begin(magic: &[u8; 7]) -> HeaderWriter<BYTES> {
        let mut bytes = [0; BYTES];
        bytes[..7].copy_from_slice(magic);
        bytes[7] = FORMAT;
        HeaderWriter { bytes, used: 8 }
    }

    fn push(&mut self, number: u64) {
        self.bytes[self.used..self.used + 8].copy_from_slice(&number.to_be_bytes());
        self.used += 8;
    }

    fn push_position(&mut self, (index, term): FramePosition) {
        self.push(index.0);
        self.push(term.0);
    }

    fn push_metadata(&mut self, LogMetadata { hard_state, compacted, identity }: &LogMetadata) {
        self.push(hard_state.term.0);
        self.push(hard_state.vote);
        self.push(hard_state.commit.0);
        self.push_position(*compacted);
        self.push(*identity);
    }

    fn end(mut self) -> [u8; BYTES] {
        let checksum = crc32c::crc32c(&self.bytes[..BYTES - 4]);
        self.bytes[BYTES - 4..].copy_from_slice(&checksum.to_be_bytes());
        self.bytes
    }
}

struct HeaderReader<'a>(&'a [u8]);

impl<'a> HeaderReader<'a> {
    /// Validates a header's magic, format version and checksum. Returns `None` if it is all zeros.
    fn begin(
        magic: &[u8; 7],
        bytes: &'a [u8],
        length: usize,
    ) -> Result<Option<HeaderReader<'a>>, LogDecodeError> {
        let head = bytes.get(..length).ok_or(LogDecodeError::Corrupt("header is truncated"))?;
        if is_zero(head) {
            return Ok(None);
        }
        let Some((format, rest)) = head.strip_prefix(magic).and_then(<[u8]>::split_first) else {
            return Err(LogDecodeError::Corrupt("invalid magic number"));
        };
        let (covered, stored) = head.split_at(length - 4);

        // Check the version first, because a newer format may store the checksum elsewhere. If the
        // checksum is right for the current version, only the version byte is damaged.
        if *format > FORMAT {
            let mut repaired = covered.to_vec();
            repaired[magic.len()] = FORMAT;
            if crc32c::crc32c(&repaired).to_be_bytes() != stored {
                return Err(LogDecodeError::NewerFormat(*format));
            }
        }
        if crc32c::crc32c(covered).to_be_bytes() != stored {
            return Err(LogDecodeError::Corrupt("checksum mismatch"));
        }
        Ok(Some(HeaderReader(rest)))
    }

    fn take(&mut self) -> Result<u64, LogDecodeError> {
        let (number, rest) =
            self.0.split_first_chunk().ok_or(LogDecodeError::Corrupt("header is truncated"))?;
        self.0 = rest;
        Ok(u64::from_be_bytes(*number))
    }

    fn take_position(&mut self) -> Result<FramePosition, LogDecodeError> {
        Ok((LogIndex(self.take()?), Term(self.take()?)))
    }

    fn take_metadata(&mut self) -> Result<LogMetadata, LogDecodeError> {
        let hard_state = HardState {
            term: Term(self.take()?),
            vote: self.take()?,
            commit: LogIndex(self.take()?),
        };
        let (compacted, identity) = (self.take_position()?, self.take()?);
        Ok(LogMetadata { hard_state, compacted, identity })
    }
}
