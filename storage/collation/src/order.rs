//! The comparison order of a query: binary, or by a collation.

use crate::{CollatedValue, Collation};
use quire_bson::{Bson, RawValue};
use std::cmp::Ordering;
use std::sync::Arc;

/// BSON comparison order, with an optional collation for strings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueOrder(Option<Arc<Collation>>);

impl ValueOrder {
    /// Binary string comparison (the `simple` collation).
    pub const BYTES: ValueOrder = ValueOrder(None);

    pub fn new(collation: Option<Arc<Collation>>) -> ValueOrder {
        ValueOrder(collation)
    }

    pub fn collation(&self) -> Option<&Arc<Collation>> {
        self.0.as_ref()
    }

    /// Returns this order, or the cheaper binary order if a collation cannot affect comparisons
    /// with `value`.
    #[must_use]
    pub fn for_operand(&self, value: RawValue<'_>) -> ValueOrder {
        if Collation::affects(value) { self.clone() } else { ValueOrder::BYTES }
    }

    #[inline]
    pub fn compare(&self, a: RawValue<'_>, b: RawValue<'_>) -> Ordering {
        match &self.0 {
            None => quire_bson::compare(a, b),
            Some(collation) => collation.compare(a, b),
        }
    }

    #[inline]
    pub fn compare_bson(&self, a: &Bson, b: &Bson) -> Ordering {
        match &self.0 {
            None => quire_bson::compare_bson(a, b),
            Some(collation) => collation.compare_bson(a, b),
        }
    }

    /// Returns the collation key of `value`, which can be compared without a collation.
    #[inline]
    pub fn key<'a>(&self, value: RawValue<'a>) -> CollatedValue<'a> {
        match &self.0 {
            None => CollatedValue::Same(value),
            Some(collation) => collation.key(value),
        }
    }
}
