//! Trimming a list of scan ranges to a resume position.
//!
//! The ranges are sorted in scan direction, so the last key visited determines what remains.

use quire_documents::{Direction, Range};
use std::ops::Bound;

/// Returns the parts of `ranges` from `position` onwards.
pub(super) fn from_place(
    ranges: &[Range],
    place: &Bound<Vec<u8>>,
    direction: Direction,
) -> Vec<Range> {
    let cut = |range: &Range| match direction {
        Direction::Forward => Range { lower: place.clone(), upper: range.upper.clone() },
        Direction::Backward => Range { lower: range.lower.clone(), upper: place.clone() },
    };
    let passed = ranges.iter().take_while(|range| cut(range).is_empty()).count();
    let mut left = ranges.get(passed..).unwrap_or_default().to_vec();
    // The position may lie in the gap before the next range.
    if let Some(first) = left.first_mut()
        && let Bound::Included(key) | Bound::Excluded(key) = place
        && first.contains(key)
    {
        *first = cut(first);
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remaining_ranges_start_at_position() {
        let included = |key: u8| Bound::Included(vec![key]);
        let excluded = |key: u8| Bound::Excluded(vec![key]);
        let ranges = [
            Range { lower: Bound::Unbounded, upper: excluded(3) },
            Range { lower: included(5), upper: included(5) },
            Range { lower: excluded(6), upper: included(9) },
            Range { lower: included(12), upper: Bound::Unbounded },
        ];
        let has = |ranges: &[Range], key: u8| ranges.iter().any(|range| range.contains(&[key]));
        let backwards: Vec<Range> = ranges.iter().rev().cloned().collect();
        for place in 0..16 {
            for key in 0..16 {
                let is_there = has(&ranges, key);
                let behind = from_place(&ranges, &excluded(place), Direction::Forward);
                assert_eq!(has(&behind, key), is_there && key > place, "{key} after {place}");
                let from = from_place(&ranges, &included(place), Direction::Forward);
                assert_eq!(has(&from, key), is_there && key >= place, "{key} from {place}");
                let before = from_place(&backwards, &excluded(place), Direction::Backward);
                assert_eq!(has(&before, key), is_there && key < place, "{key} before {place}");
            }
        }
    }
}
