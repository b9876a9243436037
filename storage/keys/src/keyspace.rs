//! The on-disk key layout of the data store.
//!
//! All keys are built and parsed here. Ids are big-endian, so each collection and index occupies
//! one contiguous range.
//!
//! | space | key | value |
//! |---|---|---|
//! | 0 meta | `00` | format version of the store |
//! | 0 meta | `01` | position of the last applied log entry |
//! | 0 meta | `02` | counters that allocate collection and index ids |
//! | 0 meta | `03` | payload of the last applied configuration entry |
//! | 0 meta | `04` | progress of a snapshot install; present only while the snapshot is not yet in use |
//! | 0 meta | `05` | empty; present only if log entries were skipped, so that data is missing |
//! | 0 meta | `06` entry u64 | payload of a log entry staged until its transaction ends |
//! | 0 meta | `07` name | a named snapshot and its collections |
//! | 0 meta | `08` | the replicated format version; present once an upgrade is finalised |
//! | 0 meta | `09` space u8, key | a time series change that is not yet merged into its column block |
//! | 0 meta | `0a` | empty; present once all later log entries must be self-contained |
//! | 0 meta | `10` collection u32 | catalog record of the collection |
//! | 0 meta | `11` collection u32 | document and byte counts of the collection |
//! | 1 rows | collection u32, row key | row |
//! | 2 index | index u32, encoded fields, row key | type tags of the values and of `_id`, or empty |
//! | 2 index | `_id` index u32, encoded `_id` | type tags, record id |
//! | 3 sessions | session, 48 bytes | header of the session record |
//! | 3 sessions | session, 48 bytes, number u32 | continuation of the session record |
//!
//! In time series collections, adjacent rows or index entries may be combined into one column
//! block, stored under the last key with a value that starts with 0x40.
//!
//! Among rows, index entries and time series changes, a key that ends with the id is a sentinel. The
//! storage engine writes it after a dropped range, and hides it from scans.
//!
//! A row key is a record id (the insertion timestamp, a big-endian u64) or, in a clustered
//! collection, the `_id` encoded by [`crate::encode_value`]. It is always the last component, so it
//! needs no terminator.

use crate::Range;

/// The key spaces (storage engine column families), in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySpace {
    Meta,
    Rows,
    Index,
    Sessions,
}

impl KeySpace {
    pub const ALL: [KeySpace; 4] =
        [KeySpace::Meta, KeySpace::Rows, KeySpace::Index, KeySpace::Sessions];

    /// Returns the column family number.
    pub const fn number(self) -> u8 {
        match self {
            KeySpace::Meta => 0,
            KeySpace::Rows => 1,
            KeySpace::Index => 2,
            KeySpace::Sessions => 3,
        }
    }

    /// Returns the bytes that precede a key of this space in a [`Key::DeferredChange`].
    pub const fn deferred_change_prefix(self) -> [u8; 2] {
        [DEFERRED_CHANGE, self.number()]
    }

    pub const fn name(self) -> &'static str {
        match self {
            KeySpace::Meta => "meta",
            KeySpace::Rows => "rows",
            KeySpace::Index => "index",
            KeySpace::Sessions => "sessions",
        }
    }
}

const FORMAT_VERSION: u8 = 0x00;
const APPLIED: u8 = 0x01;
const COUNTERS: u8 = 0x02;
const CONFIGURATION: u8 = 0x03;
const INSTALL_PROGRESS: u8 = 0x04;
const NO_DATA: u8 = 0x05;
const STAGED_ENTRY: u8 = 0x06;
const NAMED_SNAPSHOT: u8 = 0x07;
const FINALISED_FORMAT: u8 = 0x08;
const DEFERRED_CHANGE: u8 = 0x09;
const SELF_CONTAINED_ENTRIES: u8 = 0x0a;
const COLLECTION: u8 = 0x10;
const COUNTS: u8 = 0x11;

/// Length of a session key: a 16-byte UUID and a 32-byte user digest.
pub const SESSION_BYTES: usize = 48;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key<'a> {
    FormatVersion,
    Applied,
    Counters,
    Configuration,
    InstallProgress,
    /// Marks the store as incomplete: the data changes of some log entries were skipped.
    NoData,
    /// The replicated format version. Absent until the first upgrade is finalised.
    FinalisedFormat,
    /// Marks that no later log entry needs stored rows, which may therefore be evicted to object storage.
    SelfContainedEntries,
    /// A log entry of a large transaction, stored unapplied until the transaction ends.
    StagedEntry {
        index: u64,
    },
    /// A named snapshot. `name` is not empty.
    NamedSnapshot {
        name: &'a [u8],
    },
    /// A change to `key` in the key space with the number `space`, which overrides a column block.
    DeferredChange {
        space: u8,
        key: &'a [u8],
    },
    Collection {
        collection: u32,
    },
    Counts {
        collection: u32,
    },
    Row {
        collection: u32,
        row_key: &'a [u8],
    },
    /// An index entry. `entry` is the encoded field values, followed by a pointer to the row.
    Index {
        index: u32,
        entry: &'a [u8],
    },
    Session {
        session: &'a [u8; SESSION_BYTES],
    },
    SessionPart {
        session: &'a [u8; SESSION_BYTES],
        part: u32,
    },
}

impl<'a> Key<'a> {
    pub const fn space(&self) -> KeySpace {
        match self {
            Key::FormatVersion
            | Key::Applied
            | Key::Counters
            | Key::Configuration
            | Key::InstallProgress
            | Key::NoData
            | Key::FinalisedFormat
            | Key::SelfContainedEntries
            | Key::StagedEntry { .. }
            | Key::NamedSnapshot { .. }
            | Key::DeferredChange { .. }
            | Key::Collection { .. }
            | Key::Counts { .. } => KeySpace::Meta,
            Key::Row { .. } => KeySpace::Rows,
            Key::Index { .. } => KeySpace::Index,
            Key::Session { .. } | Key::SessionPart { .. } => KeySpace::Sessions,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode_into(&mut out);
        out
    }

    pub fn encode_into(&self, out: &mut Vec<u8>) {
        match *self {
            Key::FormatVersion => out.push(FORMAT_VERSION),
            Key::Applied => out.push(APPLIED),
            Key::Counters => out.push(COUNTERS),
            Key::Configuration => out.push(CONFIGURATION),
            Key::InstallProgress => out.push(INSTALL_PROGRESS),
            Key::NoData => out.push(NO_DATA),
            Key::FinalisedFormat => out.push(FINALISED_FORMAT),
            Key::SelfContainedEntries => out.push(SELF_CONTAINED_ENTRIES),
            Key::StagedEntry { index } => {
                out.push(STAGED_ENTRY);
                out.extend_from_slice(&index.to_be_bytes());
            }
            Key::NamedSnapshot { name } => {
                out.push(NAMED_SNAPSHOT);
                out.extend_from_slice(name);
            }
            Key::DeferredChange { space, key } => {
                out.extend_from_slice(&[DEFERRED_CHANGE, space]);
                out.extend_from_slice(key);
            }
            Key::Collection { collection } => tagged(out, COLLECTION, collection),
            Key::Counts { collection } => tagged(out, COUNTS, collection),
            Key::Row { collection: id, row_key: rest } | Key::Index { index: id, entry: rest } => {
                out.reserve(4 + rest.len());
                out.extend_from_slice(&id.to_be_bytes());
                out.extend_from_slice(rest);
            }
            Key::Session { session } => out.extend_from_slice(session),
            Key::SessionPart { session, part } => {
                out.extend_from_slice(session);
                out.extend_from_slice(&part.to_be_bytes());
            }
        }
    }

    /// Parses a key read from `space`. Returns `None` if it is malformed.
    pub fn decode(space: KeySpace, bytes: &'a [u8]) -> Option<Key<'a>> {
        match space {
            KeySpace::Meta => decode_meta(bytes),
            KeySpace::Rows => {
                let (collection, row_key) = split_id(bytes)?;
                Some(Key::Row { collection, row_key })
            }
            KeySpace::Index => {
                let (index, entry) = split_id(bytes)?;
                Some(Key::Index { index, entry })
            }
            KeySpace::Sessions => decode_session(bytes),
        }
    }

    pub fn all_staged() -> Range {
        Range::of_prefix(&[STAGED_ENTRY])
    }

    pub fn all_named_snapshots() -> Range {
        Range::of_prefix(&[NAMED_SNAPSHOT])
    }

    pub fn all_collections() -> Range {
        Range::of_prefix(&[COLLECTION])
    }

    pub fn all_counts() -> Range {
        Range::of_prefix(&[COUNTS])
    }

    pub fn rows_of(collection: u32) -> Range {
        Range::of_prefix(&collection.to_be_bytes())
    }

    pub fn entries_of(index: u32) -> Range {
        Range::of_prefix(&index.to_be_bytes())
    }
}

fn tagged(out: &mut Vec<u8>, tag: u8, id: u32) {
    out.push(tag);
    out.extend_from_slice(&id.to_be_bytes());
}

fn split_id(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (id, rest) = bytes.split_first_chunk::<4>()?;
    Some((u32::from_be_bytes(*id), rest))
}

fn decode_session(bytes: &[u8]) -> Option<Key<'_>> {
    let (session, rest) = bytes.split_first_chunk::<SESSION_BYTES>()?;
    match rest {
        [] => Some(Key::Session { session }),
        _ => {
            let part = rest.try_into().ok().map(u32::from_be_bytes)?;
            Some(Key::SessionPart { session, part })
        }
    }
}

fn decode_meta(bytes: &[u8]) -> Option<Key<'_>> {
    let (&tag, rest) = bytes.split_first()?;
    let id = || rest.try_into().ok().map(u32::from_be_bytes);
    match tag {
        FORMAT_VERSION if rest.is_empty() => Some(Key::FormatVersion),
        APPLIED if rest.is_empty() => Some(Key::Applied),
        COUNTERS if rest.is_empty() => Some(Key::Counters),
        CONFIGURATION if rest.is_empty() => Some(Key::Configuration),
        INSTALL_PROGRESS if rest.is_empty() => Some(Key::InstallProgress),
        NO_DATA if rest.is_empty() => Some(Key::NoData),
        FINALISED_FORMAT if rest.is_empty() => Some(Key::FinalisedFormat),
        SELF_CONTAINED_ENTRIES if rest.is_empty() => Some(Key::SelfContainedEntries),
        STAGED_ENTRY => {
            let index = rest.try_into().ok().map(u64::from_be_bytes)?;
            Some(Key::StagedEntry { index })
        }
        NAMED_SNAPSHOT if !rest.is_empty() => Some(Key::NamedSnapshot { name: rest }),
        DEFERRED_CHANGE => {
            let (&space, key) = rest.split_first()?;
            Some(Key::DeferredChange { space, key })
        }
        COLLECTION => Some(Key::Collection { collection: id()? }),
        COUNTS => Some(Key::Counts { collection: id()? }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{Key, KeySpace, SESSION_BYTES};

    #[test]
    fn encoding_matches_documented_layout() {
        let part = [&[7; SESSION_BYTES][..], &[0, 0, 1, 2]].concat();
        let cases: [(Key<'_>, u8, &[u8]); 17] = [
            (Key::FormatVersion, 0, &[0x00]),
            (Key::Applied, 0, &[0x01]),
            (Key::Counters, 0, &[0x02]),
            (Key::Configuration, 0, &[0x03]),
            (Key::InstallProgress, 0, &[0x04]),
            (Key::NoData, 0, &[0x05]),
            (Key::FinalisedFormat, 0, &[0x08]),
            (Key::SelfContainedEntries, 0, &[0x0a]),
            (Key::DeferredChange { space: 1, key: &[7, 8] }, 0, &[0x09, 1, 7, 8]),
            (Key::StagedEntry { index: 0x0102 }, 0, &[0x06, 0, 0, 0, 0, 0, 0, 1, 2]),
            (Key::NamedSnapshot { name: b"new" }, 0, b"\x07new"),
            (Key::Collection { collection: 0x0102 }, 0, &[0x10, 0, 0, 1, 2]),
            (Key::Counts { collection: 7 }, 0, &[0x11, 0, 0, 0, 7]),
            (Key::Row { collection: 7, row_key: b"id" }, 1, &[0, 0, 0, 7, b'i', b'd']),
            (Key::Index { index: 8, entry: b"ab" }, 2, &[0, 0, 0, 8, b'a', b'b']),
            (Key::Session { session: &[7; SESSION_BYTES] }, 3, &[7; SESSION_BYTES]),
            (Key::SessionPart { session: &[7; SESSION_BYTES], part: 0x0102 }, 3, &part),
        ];
        for (key, space, bytes) in cases {
            assert_eq!(key.space().number(), space, "{key:?}");
            assert_eq!(key.encode(), bytes, "{key:?}");
            assert_eq!(Key::decode(key.space(), bytes), Some(key));
        }
    }

    #[test]
    fn malformed_keys_are_rejected() {
        for (space, bytes) in [
            (KeySpace::Meta, &[][..]),
            (KeySpace::Meta, &[0x7F]),
            (KeySpace::Meta, &[0x00, 0x00]),
            (KeySpace::Meta, &[0x06, 0, 0, 0, 0]),
            (KeySpace::Meta, &[0x07]),
            (KeySpace::Meta, &[0x10, 0, 0, 0]),
            (KeySpace::Meta, &[0x10, 0, 0, 0, 0, 0]),
            (KeySpace::Rows, &[0, 0, 1]),
            (KeySpace::Index, &[]),
            (KeySpace::Sessions, &[0; SESSION_BYTES - 1]),
            (KeySpace::Sessions, &[0; SESSION_BYTES + 3]),
            (KeySpace::Sessions, &[0; SESSION_BYTES + 5]),
        ] {
            assert_eq!(Key::decode(space, bytes), None, "{space:?} {bytes:?}");
        }
    }

    #[test]
    fn collection_range_contains_only_its_rows() {
        let range = Key::rows_of(7);
        let row = |collection, row_key| Key::Row { collection, row_key }.encode();
        assert!(range.contains(&row(7, b"")));
        assert!(range.contains(&row(7, &[0xFF; 9])));
        assert!(!range.contains(&row(8, b"")));
        assert!(!range.contains(&row(6, &[0xFF; 9])));
        assert!(Key::entries_of(u32::MAX).contains(&[0xFF; 12]));
    }

    #[test]
    fn space_number_matches_list_position() {
        for (position, space) in KeySpace::ALL.iter().enumerate() {
            assert_eq!(usize::from(space.number()), position);
        }
    }
}
