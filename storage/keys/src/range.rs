//! Key ranges with owned bounds, and prefix arithmetic.
//!
//! Encoded values are prefix-free, so a prefix range contains exactly the entries with those
//! values.

use std::ops::Bound;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub lower: Bound<Vec<u8>>,
    pub upper: Bound<Vec<u8>>,
}

impl Range {
    pub const ALL: Range = Range { lower: Bound::Unbounded, upper: Bound::Unbounded };

    /// Returns the range of all keys that start with `prefix`.
    pub fn of_prefix(prefix: &[u8]) -> Range {
        Range { lower: Bound::Included(prefix.to_vec()), upper: before(successor(prefix)) }
    }

    /// Moves the lower bound past all keys that start with `prefix`.
    #[must_use]
    pub fn after_prefix(mut self, prefix: &[u8]) -> Range {
        self.lower = match successor(prefix) {
            Some(next) => Bound::Included(next),
            // The prefix is empty or all `FF`, so no key sorts after the keys that start with it.
            None => return Range::empty(),
        };
        self
    }

    /// Moves the upper bound before all keys that start with `prefix`.
    #[must_use]
    pub fn before_prefix(mut self, prefix: &[u8]) -> Range {
        self.upper = Bound::Excluded(prefix.to_vec());
        self
    }

    pub fn empty() -> Range {
        Range { lower: Bound::Included(Vec::new()), upper: Bound::Excluded(Vec::new()) }
    }

    pub fn is_empty(&self) -> bool {
        match (&self.lower, &self.upper) {
            (Bound::Included(lower), Bound::Included(upper)) => lower > upper,
            (Bound::Included(lower), Bound::Excluded(upper))
            | (Bound::Excluded(lower), Bound::Included(upper)) => lower >= upper,
            (Bound::Excluded(lower), Bound::Excluded(upper)) => {
                // The immediate successor of a key is that key followed by a zero byte.
                lower >= upper
                    || (upper.len() == lower.len() + 1
                        && upper.starts_with(lower)
                        && upper.last() == Some(&0))
            }
            (Bound::Unbounded, Bound::Excluded(upper)) => upper.is_empty(),
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        let above = match &self.lower {
            Bound::Included(lower) => key >= lower.as_slice(),
            Bound::Excluded(lower) => key > lower.as_slice(),
            Bound::Unbounded => true,
        };
        let below = match &self.upper {
            Bound::Included(upper) => key <= upper.as_slice(),
            Bound::Excluded(upper) => key < upper.as_slice(),
            Bound::Unbounded => true,
        };
        above && below
    }

    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let view = |bound| Bound::map(bound, Vec::as_slice);
        (view(self.lower.as_ref()), view(self.upper.as_ref()))
    }
}

/// Returns the smallest key greater than all keys that start with `prefix`, or `None` if the prefix
/// is empty or all `FF`.
pub fn successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|&byte| byte != 0xFF)?;
    let mut next = prefix.get(..=last)?.to_vec();
    if let Some(byte) = next.last_mut() {
        *byte = byte.wrapping_add(1);
    }
    Some(next)
}

fn before(end: Option<Vec<u8>>) -> Bound<Vec<u8>> {
    end.map_or(Bound::Unbounded, Bound::Excluded)
}

#[cfg(test)]
mod tests {
    use super::{Range, successor};
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::ops::Bound;

    #[test]
    fn successor_carries_over_ff_bytes() {
        assert_eq!(successor(b"ab"), Some(b"ac".to_vec()));
        assert_eq!(successor(&[1, 0xFF, 0xFF]), Some(vec![2]));
        assert_eq!(successor(&[0xFF, 0xFF]), None);
        assert_eq!(successor(&[]), None);
    }

    #[test]
    fn range_between_adjacent_keys_is_empty() {
        let range = Range {
            lower: Bound::Excluded(b"a".to_vec()),
            upper: Bound::Excluded(b"a\0".to_vec()),
        };
        assert!(range.is_empty());
        assert!(Range::empty().is_empty());
        assert!(!Range::ALL.is_empty());
        assert!(!Range::of_prefix(b"a").is_empty());
    }

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        vec(prop_oneof![Just(0u8), Just(0xFF), Just(0xFE), any::<u8>()], 0..5)
    }

    proptest! {
        #[test]
        fn prefix_range_matches_starts_with(prefix in bytes(), key in bytes()) {
            prop_assert_eq!(Range::of_prefix(&prefix).contains(&key), key.starts_with(&prefix));
        }

        #[test]
        fn prefix_cuts_exclude_prefixed_keys(
            prefix in bytes(), key in bytes(),
        ) {
            let with = key.starts_with(&prefix);
            let after = Range::ALL.after_prefix(&prefix).contains(&key);
            let before = Range::ALL.before_prefix(&prefix).contains(&key);
            prop_assert_eq!(after, !with && key > prefix);
            prop_assert_eq!(before, !with && key < prefix);
        }
    }
}
