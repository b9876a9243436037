//! The row reference at the end of an index entry.
//!
//! | bytes | used for |
//! |---|---|
//! | row key | a row older than the insertion-order index, or a collection without one |
//! | FF, insertion timestamp (big-endian u64), row key | any other row |
//!
//! No `_id` key starts with FF, so among equal index keys the older rows sort first, by row key,
//! and the rest follow in insertion order. Rows keyed by revision have eight-byte keys and no
//! prefix.

use quire_engine::Direction;
use quire_log::Timestamp;

const NOTED: u8 = 0xFF;
const HEAD_BYTES: usize = 9;

/// The reference from an index entry to its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RowReference<'k> {
    pub(crate) arrival: Option<Timestamp>,
    pub(crate) row_key: &'k [u8],
}

impl<'k> RowReference<'k> {
    pub(crate) fn encode_into(self, out: &mut Vec<u8>) {
        if let Some(arrival) = self.arrival {
            out.push(NOTED);
            out.extend_from_slice(&arrival.0.to_be_bytes());
        }
        out.extend_from_slice(self.row_key);
    }

    pub(crate) fn decode(bytes: &'k [u8]) -> RowReference<'k> {
        if bytes.first() == Some(&NOTED)
            && let Some((head, row_key)) = bytes.split_first_chunk::<HEAD_BYTES>()
            && !row_key.is_empty()
        {
            let [_, arrival @ ..] = *head;
            return RowReference { arrival: Some(Timestamp(u64::from_be_bytes(arrival))), row_key };
        }
        RowReference { arrival: None, row_key: bytes }
    }
}

/// Returns the position in the insertion-order index at which a scan in `direction` resumes after
/// the row inserted at the given timestamp.
pub fn place_beside(arrival: Timestamp, direction: Direction) -> Vec<u8> {
    let mut place = vec![NOTED];
    place.extend_from_slice(&arrival.0.to_be_bytes());
    if direction == Direction::Forward {
        place.push(NOTED);
    }
    place
}

/// Returns the insertion timestamp at a position in the insertion-order index.
pub fn arrival_at(place: &[u8]) -> Option<Timestamp> {
    let ([NOTED, arrival @ ..], _) = place.split_first_chunk::<HEAD_BYTES>()? else { return None };
    Some(Timestamp(u64::from_be_bytes(*arrival)))
}

#[cfg(test)]
mod tests {
    use super::{RowReference, arrival_at, place_beside};
    use quire_engine::Direction;
    use quire_log::Timestamp;

    #[test]
    fn reference_round_trips() {
        let late = u64::MAX.to_be_bytes();
        for (arrival, row_key) in
            [(None, &b"\x13key"[..]), (None, &late), (Some(Timestamp(7)), b"\x13"), (None, b"")]
        {
            let reference = RowReference { arrival, row_key };
            let mut bytes = Vec::new();
            reference.encode_into(&mut bytes);
            assert_eq!(RowReference::decode(&bytes), reference);
        }
    }

    #[test]
    fn older_rows_sort_before_insertion_order() {
        let noted = |arrival, row_key| RowReference { arrival: Some(Timestamp(arrival)), row_key };
        let before = |row_key| RowReference { arrival: None, row_key };
        let order = [
            before(b"\x13a"),
            before(b"\x7F"),
            noted(1, b"\x18z"),
            noted(2, b"\x04"),
            noted(256, b"\x18a"),
        ];
        let mut bytes: Vec<Vec<u8>> = Vec::new();
        for reference in order {
            bytes.push(Vec::new());
            reference.encode_into(bytes.last_mut().unwrap());
        }
        assert!(bytes.is_sorted());
        let (forward, backward) = (Direction::Forward, Direction::Backward);
        let beside = |direction| place_beside(Timestamp(2), direction);
        assert!(bytes[3] < beside(forward) && beside(forward) < bytes[4]);
        assert!(bytes[2] < beside(backward) && beside(backward) < bytes[3]);
        let at = [&bytes[3], &beside(forward), &beside(backward)].map(|place| arrival_at(place));
        assert_eq!(at, [Some(Timestamp(2)); 3]);
    }
}
