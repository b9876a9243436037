//! Simple-8b decoder: small integers packed into 64-bit words.
//!
//! The low four bits of a word are a selector that determines the bit width of its values. Selector
//! 15 is run-length encoding: the last value repeats 120 × (next four bits + 1) times. Selectors 7
//! and 8 have a second selector for values stored with a trailing-zero count. A value of all one
//! bits means missing.

use super::invalid_column;
use quire_errors::Result;

const REPEATED: u64 = 15;
const REPEATED_TIMES: u32 = 120;

/// Bits per packed value, by Simple-8b selector. Selectors 7 and 8 use the `EXTENDED_*` tables.
const PLAIN: [u32; 15] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 12, 15, 20, 30, 60];
const EXTENDED_SEVEN: [u32; 10] = [0, 2, 3, 4, 5, 7, 10, 14, 24, 52];
const EXTENDED_EIGHT: [u32; 14] = [0, 4, 5, 7, 10, 14, 24, 52, 4, 6, 9, 13, 23, 51];

pub(super) struct Simple8bDecoder<'a> {
    words: &'a [u8],
    /// The packed values of the current Simple-8b word that have not been read yet, lowest bits
    /// first.
    word: u64,
    left: u32,
    bits: u32,
    /// Width of each packed value's trailing-zero count, which is in units of `zeros_at_once`.
    zero_bits: u32,
    zeros_at_once: u64,
    repeats: u32,
    last: Option<u128>,
}

impl Default for Simple8bDecoder<'_> {
    fn default() -> Self {
        Simple8bDecoder {
            words: &[],
            word: 0,
            left: 0,
            bits: 1,
            zero_bits: 0,
            zeros_at_once: 0,
            repeats: 0,
            last: Some(0),
        }
    }
}

impl<'a> Simple8bDecoder<'a> {
    pub(super) fn set_words(&mut self, words: &'a [u8]) {
        self.words = words;
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.repeats == 0 && self.left == 0 && self.words.is_empty()
    }

    /// Decodes the next value and stores it in `last`. Returns false at the end of the input.
    pub(super) fn advance(&mut self) -> Result<bool> {
        while self.repeats == 0 && self.left == 0 {
            let Some((word, rest)) = self.words.split_first_chunk::<8>() else { return Ok(false) };
            self.words = rest;
            self.begin(u64::from_le_bytes(*word))?;
        }
        if self.repeats > 0 {
            self.repeats -= 1;
            return Ok(true);
        }
        self.left -= 1;
        let number = self.word & ((1 << self.bits) - 1);
        self.last = (number != (1 << self.bits) - 1).then(|| {
            let zeros = (number & ((1 << self.zero_bits) - 1)) * self.zeros_at_once;
            u128::from(number >> self.zero_bits) << zeros
        });
        self.word >>= self.bits;
        Ok(true)
    }

    pub(super) fn last(&self) -> Option<u128> {
        self.last
    }

    fn begin(&mut self, word: u64) -> Result<()> {
        let (selector, second) = (word & 15, word >> 4 & 15);
        if selector == REPEATED {
            self.repeats = (second as u32 + 1) * REPEATED_TIMES;
            return Ok(());
        }
        let bits = |sizes: &[u32], at: u64| sizes.get(at as usize).copied().unwrap_or(0);
        let (bits, zero_bits, zeros_at_once, begin) = match (selector, second) {
            (7, 1..) => (bits(&EXTENDED_SEVEN, second), 4, 1, 8),
            (8, 1..=7) => (bits(&EXTENDED_EIGHT, second), 4, 4, 8),
            (8, 8..) => (bits(&EXTENDED_EIGHT, second), 5, 4, 8),
            (7 | 8, 0) => (bits(&PLAIN, selector), 0, 0, 8),
            _ => (bits(&PLAIN, selector), 0, 0, 4),
        };
        if bits == 0 {
            return Err(invalid_column());
        }
        self.bits = bits + zero_bits;
        (self.zero_bits, self.zeros_at_once) = (zero_bits, zeros_at_once);
        self.left = (u64::BITS - begin) / self.bits;
        self.word = word >> begin;
        Ok(())
    }
}
