//! Field predicates and their array semantics.
//!
//! Most predicates match an array if they match the whole array or any element. `$size` and
//! `$elemMatch` examine only whole arrays. A negation matches if no value on the path matches.

use super::array::ElemMatch;
use super::bits::BitTest;
use super::comparison::{Compare, In};
use super::element::TypeSet;
use super::geo::GeoCondition;
use super::modulo::Modulo;
use crate::document::path::{FieldPath, LeafArrays, any_of_value};
use crate::limits::interruption::checkpoint;
use crate::regex_pattern::RegexPattern;
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_errors::Result;

#[derive(Clone, Debug)]
pub(crate) enum Predicate {
    Compare(Compare),
    In(In),
    Exists,
    Type(TypeSet),
    Modulo(Modulo),
    Regex(RegexPattern),
    Bits(BitTest),
    Geo(GeoCondition),
    Size(usize),
    ElemMatch(ElemMatch),
    Not(Box<Predicate>),
    All(Vec<Predicate>),
    /// Matches if the inner predicate does, or if the path yields no values.
    OrNoValues(Box<Predicate>),
    Never,
}

#[derive(Clone, Copy)]
pub(crate) enum PredicateTarget<'a, 'p> {
    Document(RawDoc<'a>, &'p FieldPath),
    /// An already located top-level field, and the full path to test.
    Field(RawElement<'a>, &'p FieldPath),
    /// A value to test directly, without a path lookup.
    Value(RawValue<'a>),
}

impl<'a> PredicateTarget<'a, '_> {
    pub(super) fn any(
        self,
        leaf: LeafArrays,
        visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool>,
    ) -> Result<bool> {
        match self {
            PredicateTarget::Document(doc, path) => path.any(doc, leaf, visit),
            PredicateTarget::Field(field, path) => path.any_from(field, leaf, visit),
            PredicateTarget::Value(value) => any_of_value(value, leaf, visit),
        }
    }
}

const ARRAY: u8 = 0x04;

impl Predicate {
    pub(crate) fn negated(self) -> Predicate {
        Predicate::Not(Box::new(self))
    }

    /// Makes null comparisons also match a path that yields no values, such as one through an empty
    /// array or an array of scalars.
    pub(super) fn with_no_values_as_null(self) -> Predicate {
        match self {
            Predicate::Not(inner) => inner.with_no_values_as_null().negated(),
            Predicate::All(all) => {
                Predicate::All(all.into_iter().map(Predicate::with_no_values_as_null).collect())
            }
            Predicate::Compare(_) | Predicate::In(_) if self.matches_missing() => {
                Predicate::OrNoValues(Box::new(self))
            }
            _ => self,
        }
    }

    pub(super) fn unwrapped(&self) -> &Predicate {
        if let Predicate::OrNoValues(inner) = self { inner } else { self }
    }

    pub(crate) fn matches(&self, target: PredicateTarget<'_, '_>) -> Result<bool> {
        match self {
            Predicate::Not(inner) => Ok(!inner.matches(target)?),
            Predicate::All(all) => {
                for predicate in all {
                    if !predicate.matches(target)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Predicate::OrNoValues(inner) => {
                let mut has_no_values = true;
                let matches = target.any(inner.leaf_arrays(), &mut |value, _| {
                    checkpoint()?;
                    has_no_values = false;
                    inner.matches_single(value)
                })?;
                Ok(matches || has_no_values)
            }
            _ => target.any(self.leaf_arrays(), &mut |value, _| {
                checkpoint()?;
                self.matches_single(value)
            }),
        }
    }

    #[inline]
    pub(crate) fn matches_field(&self, field: RawElement<'_>, path: &FieldPath) -> Result<bool> {
        if field.tag() == ARRAY || path.is_dotted() {
            return self.matches(PredicateTarget::Field(field, path));
        }
        match self {
            Predicate::Compare(compare) => Ok(compare.matches_element(field)),
            Predicate::In(list) => list.matches_element(field),
            Predicate::Exists => Ok(true),
            Predicate::Type(types) => Ok(types.has_tag(field.tag())),
            _ => self.matches_single(Some(field.value())),
        }
    }

    /// Returns true if the predicate matches this exact value, without traversing arrays.
    pub(crate) fn matches_single(&self, value: Option<RawValue<'_>>) -> Result<bool> {
        Ok(match self {
            Predicate::Compare(compare) => compare.matches(value),
            Predicate::In(list) => list.matches(value)?,
            Predicate::Exists => value.is_some(),
            Predicate::Type(types) => value.is_some_and(|v| types.has_tag(v.tag())),
            Predicate::Modulo(modulo) => modulo.matches(value),
            Predicate::Regex(pattern) => pattern.matches(value)?,
            Predicate::Bits(bits) => bits.matches(value),
            Predicate::Geo(geo) => geo.matches(value)?,
            Predicate::Size(size) => {
                value.and_then(RawValue::as_array).is_some_and(|items| has_count(items, *size))
            }
            Predicate::ElemMatch(test) => test.position(value)?.is_some(),
            Predicate::Not(inner) => !inner.matches_single(value)?,
            Predicate::OrNoValues(inner) => inner.matches_single(value)?,
            Predicate::All(all) => {
                for predicate in all {
                    checkpoint()?;
                    if !predicate.matches_single(value)? {
                        return Ok(false);
                    }
                }
                true
            }
            Predicate::Never => false,
        })
    }

    /// Returns true if the predicate matches a missing value.
    pub(crate) fn matches_missing(&self) -> bool {
        // `matches_single` never returns an error for a missing value.
        self.matches_single(None).unwrap_or(false)
    }

    pub(crate) fn leaf_arrays(&self) -> LeafArrays {
        match self {
            Predicate::Size(_) | Predicate::ElemMatch(_) => LeafArrays::Whole,
            _ => LeafArrays::Items,
        }
    }
}

/// Returns true if the array has exactly `wanted` elements. Reads at most `wanted + 1` of them.
fn has_count(items: RawDoc<'_>, wanted: usize) -> bool {
    items.iter().take(wanted.saturating_add(1)).count() == wanted
}
