//! Ranges of geospatial index cell ids.

/// An inclusive range of cell ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellRange {
    pub first: i64,
    pub last: i64,
}

impl CellRange {
    pub(crate) fn of_one(cell: i64) -> CellRange {
        CellRange { first: cell, last: cell }
    }

    pub fn has(self, cell: i64) -> bool {
        self.first <= cell && cell <= self.last
    }
}

/// Merges sorted ranges that overlap or are adjacent, to save index seeks. `step` is the difference
/// between consecutive leaf cell ids.
pub(crate) fn joined(ranges: impl IntoIterator<Item = CellRange>, apart: i64) -> Vec<CellRange> {
    let mut joined: Vec<CellRange> = Vec::new();
    for range in ranges {
        match joined.last_mut() {
            Some(before) if range.first <= before.last.saturating_add(apart) => {
                before.last = before.last.max(range.last);
            }
            _ => joined.push(range),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::{CellRange, joined};

    #[test]
    fn adjacent_ranges_are_merged() {
        let range = |(first, last)| CellRange { first, last };
        let given = [(-9, -5), (-4, 3), (3, 3), (5, 7), (6, 6), (8, i64::MAX)].map(range);
        assert_eq!(joined(given, 1), [(-9, 3), (5, i64::MAX)].map(range));
        assert_eq!(joined(given, 2), [(-9, i64::MAX)].map(range));
    }
}
