//! What is asked of one field.
//!
//! Owns the closed set of predicates and how each looks at arrays: most hold for an array when they
//! hold for one of its items or for the whole, `$size` and `$elemMatch` only look at whole arrays,
//! and a negation holds when nothing on the path matches. What the predicates test lives in their
//! families' files.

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
    /// What holds for null, and holds as well where a path leads to nothing, not even to a missing value.
    OrNothing(Box<Predicate>),
    Never,
}

/// Where a predicate looks.
#[derive(Clone, Copy)]
pub(crate) enum PredicatePlace<'a, 'p> {
    /// A path into a document.
    Document(RawDoc<'a>, &'p FieldPath),
    /// A path whose first field was found already.
    Field(RawElement<'a>, &'p FieldPath),
    /// A value as if it stood at the end of a path.
    Value(RawValue<'a>),
}

impl<'a> PredicatePlace<'a, '_> {
    pub(super) fn any(
        self,
        leaf: LeafArrays,
        visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool>,
    ) -> Result<bool> {
        match self {
            PredicatePlace::Document(doc, path) => path.any(doc, leaf, visit),
            PredicatePlace::Field(field, path) => path.any_from(field, leaf, visit),
            PredicatePlace::Value(value) => any_of_value(value, leaf, visit),
        }
    }
}

const ARRAY: u8 = 0x04;

impl Predicate {
    pub(crate) fn negated(self) -> Predicate {
        Predicate::Not(Box::new(self))
    }

    /// The same where a path that leads to nothing leads to null: with an array of scalars on it, or an empty one.
    pub(super) fn taking_nothing_for_null(self) -> Predicate {
        match self {
            Predicate::Not(inner) => inner.taking_nothing_for_null().negated(),
            Predicate::All(all) => {
                Predicate::All(all.into_iter().map(Predicate::taking_nothing_for_null).collect())
            }
            Predicate::Compare(_) | Predicate::In(_) if self.matches_missing() => {
                Predicate::OrNothing(Box::new(self))
            }
            _ => self,
        }
    }

    /// The test itself, whatever nothing counts for.
    pub(super) fn tested(&self) -> &Predicate {
        if let Predicate::OrNothing(inner) = self { inner } else { self }
    }

    /// Whether the predicate holds at a place.
    pub(crate) fn matches(&self, place: PredicatePlace<'_, '_>) -> Result<bool> {
        match self {
            Predicate::Not(inner) => Ok(!inner.matches(place)?),
            Predicate::All(all) => {
                for predicate in all {
                    if !predicate.matches(place)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Predicate::OrNothing(inner) => {
                let mut leads_to_nothing = true;
                let matches = place.any(inner.leaf_arrays(), &mut |value, _| {
                    checkpoint()?;
                    leads_to_nothing = false;
                    inner.matches_single(value)
                })?;
                Ok(matches || leads_to_nothing)
            }
            _ => place.any(self.leaf_arrays(), &mut |value, _| {
                checkpoint()?;
                self.matches_single(value)
            }),
        }
    }

    /// [`Predicate::matches`] at a field that the path ends with or goes on from.
    #[inline]
    pub(crate) fn matches_field(&self, field: RawElement<'_>, path: &FieldPath) -> Result<bool> {
        if field.tag() == ARRAY || path.is_dotted() {
            return self.matches(PredicatePlace::Field(field, path));
        }
        match self {
            Predicate::Compare(compare) => Ok(compare.matches_element(field)),
            Predicate::In(list) => list.matches_element(field),
            Predicate::Exists => Ok(true),
            Predicate::Type(types) => Ok(types.has_tag(field.tag())),
            _ => self.matches_single(Some(field.value())),
        }
    }

    /// Whether the predicate holds for exactly this value: its items are not looked at.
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
            Predicate::OrNothing(inner) => inner.matches_single(value)?,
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

    /// Whether the predicate holds when the path leads to a missing value.
    pub(crate) fn matches_missing(&self) -> bool {
        // Nothing that can fail looks at a missing value.
        self.matches_single(None).unwrap_or(false)
    }

    pub(crate) fn leaf_arrays(&self) -> LeafArrays {
        match self {
            Predicate::Size(_) | Predicate::ElemMatch(_) => LeafArrays::Whole,
            _ => LeafArrays::Items,
        }
    }
}

/// Counts no further than one above the wanted number.
fn has_count(items: RawDoc<'_>, wanted: usize) -> bool {
    items.iter().take(wanted.saturating_add(1)).count() == wanted
}
