//! Interruptible in-memory sort.

use super::abort::{checkpoint_or_abort, interruptible};
use quire_errors::Result;
use std::cmp::Ordering;

/// Sorts stably, like [`slice::sort_by`]. Each comparison is a checkpoint, because one large value can take part
/// in most of them.
pub(crate) fn sorted<T>(mut items: Vec<T>, compare: impl Fn(&T, &T) -> Ordering) -> Result<Vec<T>> {
    interruptible(|| {
        items.sort_by(|a, b| {
            checkpoint_or_abort();
            compare(a, b)
        });
    })?;
    Ok(items)
}
