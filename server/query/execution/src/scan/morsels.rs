//! Splits a key range into morsels that each take about a millisecond to scan.
//!
//! The distribution of the keys is unknown, so it is learnt during the scan. Keys are treated as
//! binary fractions, and a morsel spans 2^-`bits` from its first key. `bits` grows after a slow
//! morsel and shrinks after a fast one. A morsel that takes far too long is cut short, and its
//! remainder is split again.

use quire_documents::Range;
use quire_errors::Result;
use std::collections::BTreeMap;
use std::time::Duration;

/// Morsels should take between this long and `SLOW`.
const FAST: Duration = Duration::from_micros(600);
const SLOW: Duration = Duration::from_millis(2);

/// A morsel is cut short after this time.
pub(super) const MORSEL_TIME_MAX: Duration = Duration::from_millis(5);

/// The keys of a morsel: those after `after`, up to and including `through`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Morsel {
    pub(super) after: Vec<u8>,
    /// `None` if the morsel extends to the end of the scanned range.
    pub(super) through: Option<Vec<u8>>,
    bits: usize,
}

enum State<T> {
    Waiting,
    Running,
    Done(Result<T>),
}

/// The morsels that have not been merged yet. They cover the rest of the range without gaps.
pub(super) struct MorselQueue<T> {
    range: Range,
    /// Maps the start of each morsel to its state. It ends where the next one starts.
    morsels: BTreeMap<Vec<u8>, State<T>>,
    pub(super) bits: usize,
}

impl<T> MorselQueue<T> {
    pub(super) fn new(range: Range, after: Vec<u8>, bits: usize) -> MorselQueue<T> {
        MorselQueue { range, morsels: BTreeMap::from([(after, State::Waiting)]), bits }
    }

    /// Starts the earliest waiting morsel, unless `ahead` others precede it. `first_key` finds the
    /// first key after a position.
    pub(super) fn claim(
        &mut self,
        ahead: usize,
        first_key: impl FnOnce(&[u8]) -> Result<Option<Vec<u8>>>,
    ) -> Option<Morsel> {
        let mut morsels = self.morsels.iter_mut().enumerate();
        let (at, (after, state)) = morsels.find(|(_, (_, it))| matches!(it, State::Waiting))?;
        if at >= ahead {
            return None;
        }
        let end = match first_key(after) {
            Ok(first) => first.and_then(|first| advanced(first, self.bits)),
            Err(error) => {
                *state = State::Done(Err(error));
                return None;
            }
        };
        *state = State::Running;
        let through = morsels.next().map(|(_, (next, _))| next.clone());
        let mut morsel = Morsel { after: after.clone(), through, bits: self.bits };
        if let Some(end) = end {
            self.split(&mut morsel, end);
        }
        Some(morsel)
    }

    /// Ends `morsel` at `end`, if that is within it, and queues the remainder.
    fn split(&mut self, morsel: &mut Morsel, end: Vec<u8>) {
        let is_before_next = morsel.through.as_ref().is_none_or(|through| end < *through);
        if morsel.after < end && is_before_next && self.range.contains(&end) {
            self.morsels.insert(end.clone(), State::Waiting);
            morsel.through = Some(end);
        }
    }

    /// Records the result of a morsel. If it was cut short, `stopped_at` is its last key.
    pub(super) fn finish(
        &mut self,
        mut morsel: Morsel,
        stopped_at: Option<Vec<u8>>,
        took: Duration,
        result: Result<T>,
    ) {
        let mut state = State::Done(result);
        match stopped_at {
            Some(last) if last == morsel.after => state = State::Waiting,
            Some(last) => {
                self.bits = scale_of(&morsel.after, &last).max(morsel.bits).saturating_add(1);
                self.split(&mut morsel, last);
            }
            None if took < FAST => self.bits = self.bits.min(morsel.bits.saturating_sub(1)),
            None if took > SLOW => self.bits = self.bits.max(morsel.bits.saturating_add(1)),
            None => {}
        }
        self.morsels.insert(morsel.after, state);
    }

    /// Removes the first morsel if it is done. Returns its result and the key at which it ends.
    pub(super) fn pop(&mut self) -> Option<(Result<T>, Option<Vec<u8>>)> {
        let first = self.morsels.first_entry().filter(|it| matches!(it.get(), State::Done(_)))?;
        let State::Done(result) = first.remove() else { return None };
        Some((result, self.morsels.keys().next().cloned()))
    }

    pub(super) fn is_first_running(&self) -> bool {
        matches!(self.morsels.values().next(), Some(State::Running))
    }
}

/// Returns the `bits` of a morsel that is about as wide as the distance between two keys.
pub(super) fn scale_of(lower: &[u8], upper: &[u8]) -> usize {
    let common = lower.iter().zip(upper).take_while(|(a, b)| a == b).count();
    let fraction = |key: &[u8]| {
        let digits = key.iter().skip(common).chain(std::iter::repeat(&0)).take(16);
        digits.fold(0_u128, |number, digit| number << 8 | u128::from(*digit))
    };
    common * 8 + fraction(upper).abs_diff(fraction(lower)).leading_zeros() as usize + 1
}

/// Adds 2^-`bits` to a key. Returns `None` if the sum is beyond all keys.
fn advanced(mut key: Vec<u8>, bits: usize) -> Option<Vec<u8>> {
    let bit = bits.checked_sub(1)?;
    let length = bit / 8 + 1;
    key.resize(key.len().max(length), 0);
    let mut carry = 0x80_u8 >> (bit % 8);
    for digit in key.iter_mut().take(length).rev() {
        let (sum, overflows) = digit.overflowing_add(carry);
        (*digit, carry) = (sum, u8::from(overflows));
    }
    (carry == 0).then_some(key)
}

#[cfg(test)]
mod tests {
    use super::{MorselQueue, Range, advanced, scale_of};
    use std::collections::{BTreeSet, VecDeque};
    use std::ops::Bound::{Excluded, Included, Unbounded};
    use std::time::Duration;

    #[test]
    fn key_arithmetic_carries() {
        assert_eq!(advanced(vec![1, 0xFF, 7], 16), Some(vec![2, 0, 7]));
        assert_eq!(advanced(vec![1], 17), Some(vec![1, 0, 0x80]));
        assert_eq!(advanced(vec![0xFF], 8), None);
        assert_eq!(advanced(vec![0], 0), None);
        assert_eq!(scale_of(&[1, 0xFF, 7], &[2, 0, 7]), 16);
    }

    /// Scans timestamps with three threads, at one microsecond per key. Returns the morsel sizes.
    fn morsel_sizes(per_second: impl Iterator<Item = u64>) -> Vec<usize> {
        let second =
            |(at, count): (u64, u64)| (1..=count).map(move |n: u64| (at << 32 | n).to_be_bytes());
        let keys: BTreeSet<Vec<u8>> =
            (1..).zip(per_second).flat_map(second).map(Vec::from).collect();
        let mut queue = MorselQueue::<Vec<Vec<u8>>>::new(Range::ALL, vec![0], 55);
        let (mut running, mut sizes, mut merged) = (VecDeque::new(), Vec::new(), Vec::new());
        let first_key =
            |after: &[u8]| Ok(keys.range::<[u8], _>((Excluded(after), Unbounded)).next().cloned());
        loop {
            while running.len() < 3
                && let Some(morsel) = queue.claim(8, first_key)
            {
                running.push_back(morsel);
            }
            let morsel = running.pop_front().unwrap();
            let through = morsel.through.clone().map_or(Unbounded, Included);
            let range = keys.range((Excluded(morsel.after.clone()), through));
            let read: Vec<_> = range.take(5000).cloned().collect();
            let stopped_at = read.last().filter(|_| read.len() == 5000).cloned();
            queue.finish(morsel, stopped_at, Duration::from_micros(read.len() as u64), Ok(read));
            while let Some((read, through)) = queue.pop() {
                sizes.push(read.as_ref().unwrap().len());
                merged.extend(read.unwrap());
                if through.is_none() {
                    assert!(merged.iter().eq(&keys), "each key once, in order");
                    return sizes;
                }
            }
        }
    }

    #[test]
    fn morsels_adapt_to_key_density() {
        let steady = || std::iter::repeat_n(2, 25_000);
        let bursts = || std::iter::repeat_n(25_000, 2);
        for sizes in
            [morsel_sizes(steady().chain(bursts())), morsel_sizes(bursts().chain(steady()))]
        {
            assert!((40..300).contains(&sizes.len()), "{sizes:?}");
            assert!(sizes.iter().filter(|size| **size == 5000).count() < 6, "{sizes:?}");
        }
    }
}
