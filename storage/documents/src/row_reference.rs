//! The end of an index entry: which row it is about.
//!
//! | bytes | of |
//! |---|---|
//! | row key | a row from before arrivals were noted, or of a collection where they never are |
//! | FF, arrival u64 big-endian, row key | any other |
//!
//! No key made of an `_id` begins with FF, so rows from before come first among equals, in the order of
//! their keys, and all others behind them as they arrived. Rows that are keyed by insertion have keys
//! of eight bytes, with nothing in front of them.

use quire_engine::Direction;
use quire_log::Timestamp;

const NOTED: u8 = 0xFF;
const HEAD_BYTES: usize = 9;

/// A row as index entries name it.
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

    /// Reads what [`RowReference::encode_into`] wrote.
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

/// A place in the order of arrival, from which a walk in this direction goes on with the row that comes
/// next to the one that arrived then.
pub fn place_beside(arrival: Timestamp, direction: Direction) -> Vec<u8> {
    let mut place = vec![NOTED];
    place.extend_from_slice(&arrival.0.to_be_bytes());
    if direction == Direction::Forward {
        place.push(NOTED);
    }
    place
}

/// When the row arrived that a walk in the order of arrival has come to.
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
    fn a_reference_comes_back_as_it_was_written() {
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
    fn rows_from_before_come_first_and_all_others_as_they_arrived() {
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
