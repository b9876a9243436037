//! The suffix of an index entry, which identifies the entry's document (row) and orders entries
//! with equal keys.
//!
//!
//! | bytes | used for |
//! |---|---|
//! | row key | a row inserted before the collection began to track insertion order, or in a collection that does not track it |
//! | FF, insertion timestamp (big-endian u64), row key | any other row |
//!
//! No `_id` key starts with FF, so among equal index keys the rows of the first form sort first, by
//! row key, and the rest follow in insertion order. In a collection whose row keys are eight-byte
//! timestamps, the first form is always used.

use quire_engine::Direction;
use quire_log::Timestamp;

const TIMESTAMP_MARKER: u8 = 0xFF;
const HEAD_BYTES: usize = 9;

/// The reference from an index entry to its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RowReference<'k> {
    pub(crate) inserted_at: Option<Timestamp>,
    pub(crate) row_key: &'k [u8],
}

impl<'k> RowReference<'k> {
    pub(crate) fn encode_into(self, out: &mut Vec<u8>) {
        if let Some(inserted_at) = self.inserted_at {
            out.push(TIMESTAMP_MARKER);
            out.extend_from_slice(&inserted_at.0.to_be_bytes());
        }
        out.extend_from_slice(self.row_key);
    }

    pub(crate) fn decode(bytes: &'k [u8]) -> RowReference<'k> {
        if bytes.first() == Some(&TIMESTAMP_MARKER)
            && let Some((head, row_key)) = bytes.split_first_chunk::<HEAD_BYTES>()
            && !row_key.is_empty()
        {
            let [_, inserted_at @ ..] = *head;
            return RowReference {
                inserted_at: Some(Timestamp(u64::from_be_bytes(inserted_at))),
                row_key,
            };
        }
        RowReference { inserted_at: None, row_key: bytes }
    }
}

/// Returns the key at which a natural-order scan in `direction` resumes after the document inserted
/// at the given timestamp.
pub fn resume_position_after(inserted_at: Timestamp, direction: Direction) -> Vec<u8> {
    let mut position = vec![TIMESTAMP_MARKER];
    position.extend_from_slice(&inserted_at.0.to_be_bytes());
    if direction == Direction::Forward {
        position.push(TIMESTAMP_MARKER);
    }
    position
}

/// Returns the insertion timestamp encoded in the resume position of a natural-order scan.
pub fn insertion_timestamp_at(position: &[u8]) -> Option<Timestamp> {
    let ([TIMESTAMP_MARKER, inserted_at @ ..], _) = position.split_first_chunk::<HEAD_BYTES>()?
    else {
        return None;
    };
    Some(Timestamp(u64::from_be_bytes(*inserted_at)))
}

#[cfg(test)]
mod tests {
    use super::{RowReference, insertion_timestamp_at, resume_position_after};
    use quire_engine::Direction;
    use quire_log::Timestamp;

    #[test]
    fn reference_round_trips() {
        let late = u64::MAX.to_be_bytes();
        for (inserted_at, row_key) in
            [(None, &b"\x13key"[..]), (None, &late), (Some(Timestamp(7)), b"\x13"), (None, b"")]
        {
            let reference = RowReference { inserted_at, row_key };
            let mut bytes = Vec::new();
            reference.encode_into(&mut bytes);
            assert_eq!(RowReference::decode(&bytes), reference);
        }
    }

    #[test]
    fn older_rows_sort_before_insertion_order() {
        let timestamped = |inserted_at, row_key| RowReference {
            inserted_at: Some(Timestamp(inserted_at)),
            row_key,
        };
        let before = |row_key| RowReference { inserted_at: None, row_key };
        let order = [
            before(b"\x13a"),
            before(b"\x7F"),
            timestamped(1, b"\x18z"),
            timestamped(2, b"\x04"),
            timestamped(256, b"\x18a"),
        ];
        let mut bytes: Vec<Vec<u8>> = Vec::new();
        for reference in order {
            bytes.push(Vec::new());
            reference.encode_into(bytes.last_mut().unwrap());
        }
        assert!(bytes.is_sorted());
        let (forward, backward) = (Direction::Forward, Direction::Backward);
        let resume = |direction| resume_position_after(Timestamp(2), direction);
        assert!(bytes[3] < resume(forward) && resume(forward) < bytes[4]);
        assert!(bytes[2] < resume(backward) && resume(backward) < bytes[3]);
        let at = [&bytes[3], &resume(forward), &resume(backward)]
            .map(|position| insertion_timestamp_at(position));
        assert_eq!(at, [Some(Timestamp(2)); 3]);
    }
}
