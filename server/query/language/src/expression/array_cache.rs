//! Constant-time access to encoded arrays that a loop reads repeatedly.
//!
//! Finding an element or the length of a BSON array takes linear time, so `$arrayElemAt` or `$size`
//! inside a `$map` over the same array would take quadratic time.

use super::container::ComputedArray;
use super::datum::Datum;
use quire_bson::{RawDoc, RawValue};

/// Smaller arrays are scanned on each use.
const ARRAY_BYTES_MIN: usize = 512;

/// Listing an array's elements costs as much as a few scans.
const USES_BEFORE_LISTING: usize = 4;

const ARRAYS_MAX: usize = 8;

/// Limit on the listed elements of all arrays together.
const ELEMENTS_MAX: usize = 1 << 20;

/// An LRU cache of element lists, keyed by the address of the encoded array.
#[derive(Debug, Default)]
pub(super) struct ArrayCache<'a> {
    /// The most recently used array is last.
    arrays: Vec<CachedArray<'a>>,
}

#[derive(Debug)]
struct CachedArray<'a> {
    encoded: RawDoc<'a>,
    uses: usize,
    listed: Option<Datum<'a>>,
}

impl<'a> ArrayCache<'a> {
    /// Returns the list of elements, if `value` is a large encoded array that is used repeatedly.
    #[inline]
    pub(super) fn listed(&mut self, value: &Datum<'a>) -> Option<Datum<'a>> {
        let Datum::Raw(RawValue::Array(encoded)) = value else { return None };
        if encoded.as_bytes().len() < ARRAY_BYTES_MIN { None } else { self.record_use(*encoded) }
    }

    fn record_use(&mut self, encoded: RawDoc<'a>) -> Option<Datum<'a>> {
        let bytes = encoded.as_bytes();
        let found = self.arrays.iter().position(|it| std::ptr::eq(it.encoded.as_bytes(), bytes));
        let mut array = match found {
            Some(at) => self.arrays.remove(at),
            None => CachedArray { encoded, uses: 0, listed: None },
        };
        if self.arrays.len() >= ARRAYS_MAX {
            self.arrays.remove(0);
        }
        array.uses = array.uses.saturating_add(1);
        if array.uses == USES_BEFORE_LISTING
            && self.elements().saturating_add(encoded.count()) <= ELEMENTS_MAX
        {
            let items = encoded.iter().map(|item| Datum::Raw(item.value()));
            array.listed = ComputedArray::collect(items).ok();
        }
        let listed = array.listed.clone();
        self.arrays.push(array);
        listed
    }

    fn elements(&self) -> usize {
        self.arrays.iter().filter_map(|it| it.listed.as_ref()?.items()).map(Iterator::count).sum()
    }
}
