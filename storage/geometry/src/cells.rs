//! Ranges of geospatial index cell ids.

/// An inclusive range of cell ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellRange {
    pub first: i64,
    pub last: i64,
}

impl CellRange {
    pub(crate) fn single(cell: i64) -> CellRange {
        CellRange { first: cell, last: cell }
    }

    pub fn contains(self, cell: i64) -> bool {
        self.first <= cell && cell <= self.last
    }
}

/// Merges sorted ranges that overlap or are adjacent, to save index seeks. `step` is the difference
/// between consecutive leaf cell ids.
pub(crate) fn merge_ranges(
    ranges: impl IntoIterator<Item = CellRange>,
    step: i64,
) -> Vec<CellRange> {
    let mut merge_ranges: Vec<CellRange> = Vec::new();
    for range in ranges {
        match merge_ranges.last_mut() {
            Some(before) if range.first <= before.last.saturating_add(step) => {
                before.last = before.last.max(range.last);
            }
            _ => merge_ranges.push(range),
        }
    }
    merge_ranges
}

#[cfg(test)]
mod tests {
    use super::{CellRange, merge_ranges};

    #[test]
    fn adjacent_ranges_are_merged() {
        let range = |(first, last)| CellRange { first, last };
        let input = [(-9, -5), (-4, 3), (3, 3), (5, 7), (6, 6), (8, i64::MAX)].map(range);
        assert_eq!(merge_ranges(input, 1), [(-9, 3), (5, i64::MAX)].map(range));
        assert_eq!(merge_ranges(input, 2), [(-9, i64::MAX)].map(range));
    }
}
