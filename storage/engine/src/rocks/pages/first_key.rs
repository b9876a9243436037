//! The key by which a page is found among others.

/// So many words of a key are compared where they stand.
const WORDS: usize = 3;
const WORD_BYTES: usize = size_of::<u64>();

/// Sorts as the bytes of the key do. A search among many waits for no memory but their own, unless keys are long.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FirstKey {
    /// Filled up with zeros.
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
        fn they_sort_as_their_bytes(
            common in vec(0..2_u8, 0..28), one in vec(0..2_u8, 0..4), other in vec(0..2_u8, 0..4),
        ) {
            let (one, other) = ([common.clone(), one].concat(), [common, other].concat());
            prop_assert_eq!(FirstKey::of(&one).cmp(&FirstKey::of(&other)), one.cmp(&other));
        }
    }
}
