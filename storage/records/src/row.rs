//! The stored encoding of a row: a document with its timestamps.
//!
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format: 1 if unchanged since insertion, 2 if updated |
//! | 8 | revision: the timestamp of the last write, little-endian |
//! | 8 | format 2 only: the insertion timestamp, little-endian |
//! | rest | the document |

use quire_bson::RawDoc;
use quire_log::Timestamp;

const AS_INSERTED: u8 = 1;
const UPDATED: u8 = 2;
const HEADER_BYTES_MAX: usize = 17;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row<'a> {
    /// The timestamp of the row's last write, identical on all members.
    pub revision: Timestamp,
    /// The timestamp of the write that inserted the document.
    pub inserted_at: Timestamp,
    pub doc: RawDoc<'a>,
}

impl<'a> Row<'a> {
    #[inline]
    pub fn encode_into(&self, out: &mut Vec<u8>) {
        let doc = self.doc.as_bytes();
        out.reserve(HEADER_BYTES_MAX + doc.len());
        let is_new = self.inserted_at == self.revision;
        out.push(if is_new { AS_INSERTED } else { UPDATED });
        out.extend_from_slice(&self.revision.0.to_le_bytes());
        if !is_new {
            out.extend_from_slice(&self.inserted_at.0.to_le_bytes());
        }
        out.extend_from_slice(doc);
    }

    #[inline]
    pub fn decode(bytes: &'a [u8]) -> Option<Row<'a>> {
        let (&format, rest) = bytes.split_first()?;
        let (revision, rest) = split_time(rest)?;
        let (inserted_at, doc) = match format {
            AS_INSERTED => (revision, rest),
            UPDATED => split_time(rest)?,
            _ => return None,
        };
        let parsed = RawDoc::from_validated(doc);
        // Detect malformed bytes by pointer comparison: `from_validated` replaces them with a
        // static empty document.
        let whole = std::ptr::eq(parsed.as_bytes(), doc);
        whole.then_some(Row { revision, inserted_at, doc: parsed })
    }
}

/// Formats a key for an error message, truncated because keys can be megabytes long.
pub fn abbreviated(key: &[u8]) -> String {
    match key.get(..64).filter(|start| start.len() < key.len()) {
        Some(start) => format!("{start:02x?}... ({} bytes)", key.len()),
        None => format!("{key:02x?}"),
    }
}

#[inline]
fn split_time(bytes: &[u8]) -> Option<(Timestamp, &[u8])> {
    let (time, rest) = bytes.split_first_chunk::<8>()?;
    Some((Timestamp(u64::from_le_bytes(*time)), rest))
}

#[cfg(test)]
mod tests {
    use super::Row;
    use quire_bson::{DocBuf, doc};
    use quire_log::Timestamp;

    #[test]
    fn row_round_trips() {
        let doc = DocBuf::from(&doc! { "_id": 1, "a": "b" });
        let revision = Timestamp::new(7, 3);
        for (inserted_at, header) in [(revision, 9), (Timestamp::new(6, 9), 17)] {
            let row = Row { revision, inserted_at, doc: doc.as_raw() };
            let mut bytes = Vec::new();
            row.encode_into(&mut bytes);
            assert_eq!(Row::decode(&bytes), Some(row));
            assert_eq!(bytes.len(), header + doc.as_bytes().len());
        }
    }

    #[test]
    fn truncated_or_unknown_format_is_rejected() {
        let doc = DocBuf::from(&doc! { "_id": 1 });
        for inserted_at in [Timestamp(2), Timestamp(1)] {
            let mut bytes = Vec::new();
            Row { revision: Timestamp(2), inserted_at, doc: doc.as_raw() }.encode_into(&mut bytes);
            for end in 0..bytes.len() {
                assert_eq!(Row::decode(&bytes[..end]), None, "cut at {end}");
            }
            bytes[0] = 3;
            assert_eq!(Row::decode(&bytes), None);
        }
    }
}
