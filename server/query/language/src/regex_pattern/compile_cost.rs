//! Estimates how long a pattern takes to compile, which cannot be interrupted.
//!
//! The unit is the time to case-fold one code point, about 13 ns. The engine folds a range one code point at a
//! time, so a few bytes of a case-insensitive pattern can cost a million units.

/// About a third of a second.
const COST_MAX: usize = 25_000_000;

/// About three milliseconds.
const LONG_COST: usize = 250_000;

const BYTE_COST: usize = 64;

/// The cost of copying a Unicode property's table, and that of folding a general category such as `L` or `Lu`.
const PROPERTY_COST: usize = 8_000;
const FOLDED_CATEGORY_COST: usize = 50_000;

#[derive(Clone, Copy)]
pub(super) struct CompileCost(usize);

impl CompileCost {
    pub(super) fn of_length(pattern_bytes: usize) -> CompileCost {
        CompileCost(pattern_bytes.saturating_mul(BYTE_COST))
    }

    pub(super) fn add_property(&mut self, name: &str, ignore_case: bool) {
        let is_category = name.len() <= 2;
        match (ignore_case, is_category) {
            (false, _) => self.add(PROPERTY_COST),
            (true, true) => self.add(FOLDED_CATEGORY_COST),
            (true, false) => self.add_folded_range('\0', char::MAX),
        }
    }

    pub(super) fn add_folded_range(&mut self, low: char, high: char) {
        self.add((high as usize).abs_diff(low as usize));
    }

    pub(super) fn is_long(self) -> bool {
        self.0 > LONG_COST
    }

    pub(super) fn is_excessive(self) -> bool {
        self.0 > COST_MAX
    }

    fn add(&mut self, cost: usize) {
        self.0 = self.0.saturating_add(cost);
    }
}
