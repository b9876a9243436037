//! Converts key spaces and key ranges to the storage engine's types.

use quire_engine::{KeyRange, Space};
use quire_keys::{KeySpace, Range};

pub(crate) const fn space(key_space: KeySpace) -> Space {
    Space(key_space.number())
}

pub(crate) fn key_range(range: &Range) -> KeyRange<'_> {
    let (lower, upper) = range.bounds();
    KeyRange { lower, upper }
}
