//! The start key of a scan cache page, in a form optimised for comparison.

/// Number of 64-bit words of the key that are stored inline.
const WORDS: usize = 3;
const WORD_BYTES: usize = size_of::<u64>();

/// A key that sorts like its bytes. The prefix is stored inline, so that comparisons rarely
/// dereference a pointer.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FirstKey {
    words: [u64; WORDS],
    rest: Box<[u8]>,
    length: usize,
}

impl FirstKey {
    pub(super) fn of(key: &[u8]) -> FirstKey {
        let (first, rest) = key.split_at(key.len().min(WORDS * WORD_BYTES));
        let mut filled = [[0; WORD_BYTES]; WORDS];
        filled.as_flattened_mut()[..first.len()].copy_from_slice(first);
        FirstKey { words: filled.map(u64::from_be_bytes), rest: rest.into(), length: key.len() }
    }
}

#[cfg(test)]
mod tests {
    use super::FirstKey;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn order_matches_byte_order(
            common in vec(0..2_u8, 0..28), one in vec(0..2_u8, 0..4), other in vec(0..2_u8, 0..4),
        ) {
            let (one, other) = ([common.clone(), one].concat(), [common, other].concat());
            prop_assert_eq!(FirstKey::of(&one).cmp(&FirstKey::of(&other)), one.cmp(&other));
        }
    }
}
