//! Interruptible in-memory merge sort.
//!
//! Short runs are sorted by the standard library and then merged, with interruption checkpoints in
//! between.

use crate::limits::interruption::checkpoint;
use quire_errors::Result;
use std::cmp::Ordering;
use std::mem;

/// Number of elements sorted or merged between two checks for interruption.
const RUN: usize = 4096;

/// Sorts stably, like [`slice::sort_by`].
pub(crate) fn sorted<T>(mut items: Vec<T>, compare: impl Fn(&T, &T) -> Ordering) -> Result<Vec<T>> {
    if items.len() <= RUN {
        items.sort_by(compare);
        return Ok(items);
    }
    let mut runs = Vec::with_capacity(items.len() / RUN + 1);
    let mut rest = items.into_iter();
    loop {
        let mut run: Vec<T> = rest.by_ref().take(RUN).collect();
        if run.is_empty() {
            break;
        }
        checkpoint()?;
        run.sort_by(&compare);
        runs.push(run);
    }
    while runs.len() > 1 {
        let mut pairs = mem::take(&mut runs).into_iter();
        while let Some(left) = pairs.next() {
            runs.push(match pairs.next() {
                Some(right) => merged(left, right, &compare)?,
                None => left,
            });
        }
    }
    Ok(runs.pop().unwrap_or_default())
}

fn merged<T>(left: Vec<T>, right: Vec<T>, compare: &impl Fn(&T, &T) -> Ordering) -> Result<Vec<T>> {
    let mut all = Vec::with_capacity(left.len().saturating_add(right.len()));
    let (mut left, mut right) = (left.into_iter().peekable(), right.into_iter().peekable());
    while let (Some(a), Some(b)) = (left.peek(), right.peek()) {
        if all.len().is_multiple_of(RUN) {
            checkpoint()?;
        }
        let next = if compare(b, a).is_lt() { right.next() } else { left.next() };
        all.extend(next);
    }
    all.extend(left);
    all.extend(right);
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::{RUN, sorted};

    #[test]
    fn matches_standard_stable_sort() {
        for len in [0, 1, RUN, RUN + 1, 5 * RUN + 17] {
            let items: Vec<(usize, usize)> =
                (0..len).map(|n| (n.wrapping_mul(2_654_435_761) % 97, n)).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|(key, _)| *key);
            assert!(sorted(items, |(a, _), (b, _)| a.cmp(b)).unwrap() == expected, "{len}");
        }
    }
}
