//! On-disk encoding of a log entry.
//!
//! Integers are big-endian. The checksum is verified before any field is used. It is the CRC-32C of
//! the entry's index and all its other bytes, so it also detects an entry stored at the wrong
//! position.
//!
//! | offset | bytes | field |
//! | --- | --- | --- |
//! | 0 | 1 | format version, currently 1 |
//! | 1 | 1 | kind: 1 term start, 2 effects, 3 configuration |
//! | 2 | 8 | term |
//! | 10 | 8 | timestamp |
//! | 18 | 4 | checksum |
//! | 22 | | payload |
//!
//! Newer format versions are rejected. Older versions must stay readable as long as logs in them
//! may exist.

use crate::{Bytes, Entry, EntryKind, LogIndex, Term, Timestamp};

/// The format version that is written, and the newest that can be read.
const FORMAT: u8 = 1;

const CHECKSUM_BYTES: usize = 4;
const CHECKSUM_OFFSET: usize = 18;

/// Size of the header that precedes an entry's payload.
pub(crate) const ENTRY_HEADER_BYTES: usize = CHECKSUM_OFFSET + CHECKSUM_BYTES;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogDecodeError {
    Corrupt(&'static str),
    NewerFormat(u8),
}

pub(crate) fn write_entry(entry: &Entry, out: &mut Vec<u8>) {
    let start = out.len();
    out.push(FORMAT);
    out.push(match entry.kind {
        EntryKind::TermStart => 1,
        EntryKind::Effects => 2,
        EntryKind::Configuration => 3,
    });
    out.extend_from_slice(&entry.term.0.to_be_bytes());
    out.extend_from_slice(&entry.timestamp.0.to_be_bytes());
    let checksum = checksum(&[&entry.index.0.to_be_bytes(), &out[start..], &entry.payload]);
    out.extend_from_slice(&checksum.to_be_bytes());
    out.extend_from_slice(&entry.payload);
}

pub(crate) fn read_entry(index: LogIndex, value: &[u8]) -> Result<Entry, LogDecodeError> {
    let (kind, term, timestamp, payload) = open_entry(index, value)?;
    Ok(Entry { index, term, timestamp, kind, payload: payload.to_vec().into() })
}

/// Encodes consecutive entries for the backup archive. Each is preceded by its length (u32).
pub fn encode_entries(entries: &[Entry]) -> Vec<u8> {
    let length = |entry: &Entry| ENTRY_HEADER_BYTES + entry.payload.len();
    let mut out = Vec::with_capacity(entries.iter().map(|it| size_of::<u32>() + length(it)).sum());
    for entry in entries {
        out.extend_from_slice(&(length(entry) as u32).to_be_bytes());
        write_entry(entry, &mut out);
    }
    out
}

/// Reverses [`encode_entries`], given the first entry's index. Returns `None` for corrupt input.
pub fn decode_entries(mut index: LogIndex, encoded: &Bytes) -> Option<Vec<Entry>> {
    let (mut entries, mut rest) = (Vec::new(), &encoded[..]);
    while !rest.is_empty() {
        let length = u32::from_be_bytes(take(&mut rest).ok()?) as usize;
        let (kind, term, timestamp, payload) = open_entry(index, rest.split_off(..length)?).ok()?;
        entries.push(Entry { index, term, timestamp, kind, payload: encoded.slice_ref(payload) });
        index = index.next();
    }
    Some(entries)
}

/// Verifies an entry's checksum and returns its term and timestamp.
pub(crate) fn check_entry(
    index: LogIndex,
    value: &[u8],
) -> Result<(Term, Timestamp), LogDecodeError> {
    open_entry(index, value).map(|(_, term, timestamp, _)| (term, timestamp))
}

fn open_entry(
    index: LogIndex,
    value: &[u8],
) -> Result<(EntryKind, Term, Timestamp, &[u8]), LogDecodeError> {
    match value.split_first() {
        Some((&FORMAT, _)) => open_current_entry(index, value),
        None | Some((0, _)) => Err(LogDecodeError::Corrupt("missing format version")),
        // A newer format may store the checksum elsewhere. If the entry is valid in the current
        // format, only its version byte is damaged.
        Some((&newer, rest)) => match open_current_entry(index, &[&[FORMAT], rest].concat()) {
            Ok(_) => Err(LogDecodeError::Corrupt("checksum mismatch")),
            Err(_) => Err(LogDecodeError::NewerFormat(newer)),
        },
    }
}

fn open_current_entry(
    index: LogIndex,
    value: &[u8],
) -> Result<(EntryKind, Term, Timestamp, &[u8]), LogDecodeError> {
    let too_short = LogDecodeError::Corrupt("record is truncated");
    let (mut header, rest) = value.split_at_checked(CHECKSUM_OFFSET).ok_or(too_short)?;
    let (stored, payload) = rest.split_first_chunk::<CHECKSUM_BYTES>().ok_or(too_short)?;
    if u32::from_be_bytes(*stored) != checksum(&[&index.0.to_be_bytes(), header, payload]) {
        return Err(LogDecodeError::Corrupt("checksum mismatch"));
    }
    let kind = match take::<2>(&mut header)?[1] {
        1 => EntryKind::TermStart,
        2 => EntryKind::Effects,
        3 => EntryKind::Configuration,
        _ => return Err(LogDecodeError::Corrupt("unknown entry kind")),
    };
    let term = Term(u64::from_be_bytes(take(&mut header)?));
    let timestamp = Timestamp(u64::from_be_bytes(take(&mut header)?));
    Ok((kind, term, timestamp, payload))
}

fn take<const BYTES: usize>(rest: &mut &[u8]) -> Result<[u8; BYTES], LogDecodeError> {
    let (bytes, tail) =
        rest.split_first_chunk().ok_or(LogDecodeError::Corrupt("record is truncated"))?;
    *rest = tail;
    Ok(*bytes)
}

fn checksum(parts: &[&[u8]]) -> u32 {
    parts.iter().fold(0, |so_far, part| crc32c::crc32c_append(so_far, part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn entry() -> Entry {
        Entry {
            index: LogIndex(7),
            term: Term(3),
            timestamp: Timestamp::new(9, 1),
            kind: EntryKind::Effects,
            payload: b"effects".to_vec().into(),
        }
    }

    fn written(entry: &Entry) -> Vec<u8> {
        let mut out = Vec::new();
        write_entry(entry, &mut out);
        out
    }

    #[test]
    fn entry_encoding_is_stable() {
        let mut expected = vec![1, 2];
        expected.extend([0, 0, 0, 0, 0, 0, 0, 3]);
        expected.extend([0, 0, 0, 9, 0, 0, 0, 1]);
        // The expected checksum of the log index, header and payload, computed without the code
        // under test.
        expected.extend(0xb06f_9517_u32.to_be_bytes());
        expected.extend(b"effects");
        assert_eq!(written(&entry()), expected);
    }

    #[test]
    fn any_bit_flip_is_detected() {
        let good = written(&entry());
        assert_eq!(read_entry(LogIndex(7), &good), Ok(entry()));
        for offset in 0..good.len() {
            for bit in 0..8 {
                let mut bad = good.clone();
                bad[offset] ^= 1 << bit;
                assert!(read_entry(LogIndex(7), &bad).is_err(), "byte {offset} bit {bit}");
            }
        }
        for length in 0..good.len() {
            assert!(
                read_entry(LogIndex(7), &good[..length]).is_err(),
                "truncated to {length} bytes"
            );
        }
        assert!(
            read_entry(LogIndex(8), &good).is_err(),
            "an entry read at the wrong index must be rejected"
        );
    }

    #[test]
    fn newer_format_is_distinguished_from_corruption() {
        let mut newer = written(&entry());
        newer[0] = FORMAT + 1;
        assert!(matches!(read_entry(LogIndex(7), &newer), Err(LogDecodeError::Corrupt(_))));

        newer[CHECKSUM_OFFSET] ^= 0x55;
        assert_eq!(read_entry(LogIndex(7), &newer), Err(LogDecodeError::NewerFormat(FORMAT + 1)));
        let read = |bytes: &[u8]| read_entry(LogIndex(7), bytes);
        assert_eq!(read(&[9, 1, 2, 3]), Err(LogDecodeError::NewerFormat(9)));
        assert!(matches!(read(&[]), Err(LogDecodeError::Corrupt(_))));
        assert!(matches!(read(&[0; 5]), Err(LogDecodeError::Corrupt(_))));
    }

    proptest! {
        #[test]
        fn entries_round_trip(
            index: u64,
            term: u64,
            timestamp: u64,
            kind in 0..3_usize,
            payload: Vec<u8>,
        ) {
            let kinds = [EntryKind::TermStart, EntryKind::Effects, EntryKind::Configuration];
            let entry = Entry {
                index: LogIndex(index),
                term: Term(term),
                timestamp: Timestamp(timestamp),
                kind: kinds[kind],
                payload: payload.into(),
            };
            let value = written(&entry);
            prop_assert_eq!(value.len(), CHECKSUM_OFFSET + CHECKSUM_BYTES + entry.payload.len());
            prop_assert_eq!(read_entry(entry.index, &value), Ok(entry));
        }

        #[test]
        fn arbitrary_bytes_are_rejected(index: u64, bytes: Vec<u8>) {
            prop_assert!(read_entry(LogIndex(index), &bytes).is_err());
        }
    }
}
