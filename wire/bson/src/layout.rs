//! Byte layout of BSON elements: finds the end of each key and value.
//!
//! Malformed input gives `None`, never a panic. Per-element helpers are inlined, since a call would
//! cost as much as the work.
//!
//! | type | value bytes after `tag key\0` |
//! |---|---|
//! | 0x01 double, 0x09 date, 0x11 timestamp, 0x12 int64 | 8 |
//! | 0x02 string, 0x0D code, 0x0E symbol | int32 length with NUL, bytes, NUL |
//! | 0x03 document, 0x04 array, 0x0F code with scope | int32 total length, ... |
//! | 0x05 binary | int32 length, subtype, bytes |
//! | 0x06 undefined, 0x0A null, 0x7F max key, 0xFF min key | none |
//! | 0x07 object id | 12 |
//! | 0x08 boolean | 1 |
//! | 0x0B regex | two NUL-terminated strings |
//! | 0x0C db pointer | string, 12 |
//! | 0x10 int32 | 4 |
//! | 0x13 decimal128 | 16 |

/// Returns whether the length prefix matches the slice and the last byte is NUL.
#[inline]
pub(crate) fn is_framed(bytes: &[u8]) -> bool {
    bytes.len() >= 5
        && i32_at(bytes, 0).is_some_and(|n| usize::try_from(n) == Ok(bytes.len()))
        && bytes.last() == Some(&0)
}

/// Returns the first eight bytes of a key as a zero-padded `u64`. One integer comparison then
/// distinguishes most keys of a document.
#[inline]
pub(crate) fn key_word(key: &[u8]) -> u64 {
    match key.first_chunk::<8>() {
        Some(first) => u64::from_le_bytes(*first),
        None => key.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    }
}

/// Given a field name's zero-padded first eight bytes, returns whether they hold the whole name.
#[inline]
pub(crate) fn is_whole_key(word: u64) -> bool {
    word < 1 << 56
}

/// Returns the length and the 8-byte prefix of the NUL-terminated key at the start of `bytes`.
#[inline(always)]
pub(crate) fn key_at(bytes: &[u8]) -> Option<(usize, u64)> {
    let word = key_word(bytes);
    match first_nul(word) {
        Some(at) if at < bytes.len() => Some((at, word & !(u64::MAX << (8 * at)))),
        Some(_) => None,
        None => Some((8 + memchr_nul(bytes.get(8..)?)?, word)),
    }
}

/// Returns the index of the least significant zero byte of `word`.
#[inline(always)]
fn first_nul(word: u64) -> Option<usize> {
    const ONES: u64 = u64::MAX / 0xFF;
    // Sets the top bit of each zero byte, testing all eight bytes at once. The subtraction's borrow
    // can also mark non-zero bytes, but only above the first zero byte.
    let marks = word.wrapping_sub(ONES) & !word & (ONES << 7);
    (marks != 0).then(|| (marks.trailing_zeros() / 8) as usize)
}

#[inline]
pub(crate) fn memchr_nul(bytes: &[u8]) -> Option<usize> {
    let (words, rest) = bytes.as_chunks::<8>();
    for (n, word) in words.iter().enumerate() {
        if let Some(at) = first_nul(u64::from_le_bytes(*word)) {
            return Some(8 * n + at);
        }
    }
    rest.iter().position(|&b| b == 0).map(|at| 8 * words.len() + at)
}

#[inline]
pub(crate) fn i32_at(bytes: &[u8], at: usize) -> Option<i32> {
    let four = bytes.get(at..at.checked_add(4)?)?;
    Some(i32::from_le_bytes(four.try_into().ok()?))
}

/// Returns the length of the value of type `tag` at the start of `body`, or `None` if it is
/// malformed.
#[inline(always)]
pub(crate) fn value_length(tag: u8, body: &[u8]) -> Option<usize> {
    match LENGTHS[usize::from(tag)] {
        Length::Fixed(length) => Some(usize::from(length)),
        Length::Prefixed(extra) => {
            usize::try_from(i32_at(body, 0)?).ok()?.checked_add(usize::from(extra))
        }
        Length::TwoCStrings => {
            let pattern = memchr_nul(body)?;
            let options = memchr_nul(body.get(pattern + 1..)?)?;
            Some(pattern + options + 2)
        }
        Length::Unknown => None,
    }
}

/// How the encoded length of a BSON type is determined.
#[derive(Clone, Copy)]
enum Length {
    Fixed(u8),
    /// The length is the value's leading int32 plus this many bytes.
    Prefixed(u8),
    TwoCStrings,
    Unknown,
}

/// Length rules by type tag. A table lookup avoids the unpredictable branch of a `match`.
static LENGTHS: [Length; 256] = {
    let mut lengths = [Length::Unknown; 256];
    lengths[0x01] = Length::Fixed(8);
    lengths[0x02] = Length::Prefixed(4);
    lengths[0x03] = Length::Prefixed(0);
    lengths[0x04] = Length::Prefixed(0);
    lengths[0x05] = Length::Prefixed(5);
    lengths[0x06] = Length::Fixed(0);
    lengths[0x07] = Length::Fixed(12);
    lengths[0x08] = Length::Fixed(1);
    lengths[0x09] = Length::Fixed(8);
    lengths[0x0A] = Length::Fixed(0);
    lengths[0x0B] = Length::TwoCStrings;
    lengths[0x0C] = Length::Prefixed(16);
    lengths[0x0D] = Length::Prefixed(4);
    lengths[0x0E] = Length::Prefixed(4);
    lengths[0x0F] = Length::Prefixed(0);
    lengths[0x10] = Length::Fixed(4);
    lengths[0x11] = Length::Fixed(8);
    lengths[0x12] = Length::Fixed(8);
    lengths[0x13] = Length::Fixed(16);
    lengths[0x7F] = Length::Fixed(0);
    lengths[0xFF] = Length::Fixed(0);
    lengths
};

#[cfg(test)]
mod tests {
    use super::{first_nul, key_at, key_word, memchr_nul};
    use crate::{DocBuf, DocBuilder};
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        vec(prop_oneof![Just(0u8), Just(1), Just(0x80), Just(0xFF), any::<u8>()], 0..24)
    }

    proptest! {
        #[test]
        fn key_ends_at_first_nul(bytes in bytes()) {
            let end = bytes.iter().position(|byte| *byte == 0);
            prop_assert_eq!(memchr_nul(&bytes), end);
            let key = end.map(|end| (end, key_word(&bytes[..end])));
            prop_assert_eq!(key_at(&bytes), key);
        }

        #[test]
        fn first_nul_finds_lowest_zero_byte(word in any::<u64>(), mask in any::<u8>()) {
            let zeroed = (0..8).filter(|byte| mask >> byte & 1 == 1);
            let word = zeroed.fold(word, |word, byte| word & !(0xFF << (8 * byte)));
            let first = word.to_le_bytes().iter().position(|byte| *byte == 0);
            prop_assert_eq!(first_nul(word), first);
        }
    }

    #[test]
    fn keys_with_common_prefix_are_distinguished() {
        let keys = ["", "a", "price", "prices", "quantity", "quantity1", "quantity2", "quantity12"];
        let mut builder = DocBuilder::new();
        for (n, key) in (0..).zip(keys) {
            builder.append_i32(key, n);
        }
        let doc: DocBuf = builder.finish();
        for (n, key) in (0..).zip(keys) {
            let found = doc.as_raw().get(key).map(|value| value.to_bson());
            assert_eq!(found, Some(crate::Bson::Int32(n)), "{key}");
        }
        for missing in ["b", "pric", "quantit", "quantity3", "quantity123"] {
            assert!(doc.as_raw().get(missing).is_none(), "{missing}");
        }
    }
}
