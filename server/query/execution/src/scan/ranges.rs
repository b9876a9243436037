//! Trimming a list of scan ranges to a resume position.
//!
//! The ranges are sorted in scan direction, so the last key visited determines what remains.

use quire_documents::{Direction, Range};
use std::ops::Bound;

/// Returns the parts of `ranges` from `position` onwards.
pub(super) fn from_position(
    ranges: &[Range],
    position: &Bound<Vec<u8>>,
    direction: Direction,
) -> Vec<Range> {
    let cut = |range: &Range| match direction {
        Direction::Forward => Range { lower: position.clone(), upper: range.upper.clone() },
        Direction::Backward => Range { lower: range.lower.clone(), upper: position.clone() },
    };
    let passed = ranges.iter().take_while(|range| cut(range).is_empty()).count();
    let mut left = ranges.get(passed..).unwrap_or_default().to_vec();
    // The resume position may lie between two ranges.
    if let Some(first) = left.first_mut()
        && let Bound::Included(key) | Bound::Excluded(key) = position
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
        for position in 0..16 {
            for key in 0..16 {
                let is_included = has(&ranges, key);
                let after = from_position(&ranges, &excluded(position), Direction::Forward);
                assert_eq!(
                    has(&after, key),
                    is_included && key > position,
                    "{key} after {position}"
                );
                let from = from_position(&ranges, &included(position), Direction::Forward);
                assert_eq!(
                    has(&from, key),
                    is_included && key >= position,
                    "{key} from {position}"
                );
                let before = from_position(&backwards, &excluded(position), Direction::Backward);
                assert_eq!(
                    has(&before, key),
                    is_included && key < position,
                    "{key} before {position}"
                );
            }
        }
    }
}
