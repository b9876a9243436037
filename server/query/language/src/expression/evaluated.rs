//! Expression results that borrow from the document where possible, to avoid copies.

use super::datum::Datum;
use super::memory::checkpoint_if_large;
use super::value::Value;
use quire_bson::{Bson, DocBuf, Number, RawValue};
use quire_errors::Result;

/// The result of evaluating an expression: missing, borrowed or owned.
#[derive(Debug)]
pub enum Evaluated<'d> {
    Missing,
    Borrowed(RawValue<'d>),
    Owned(Bson),
    /// A computed string, array or object, which is encoded or decoded on demand.
    Computed(Datum<'d>),
}

impl<'d> Evaluated<'d> {
    #[inline]
    pub(super) fn of(value: Datum<'d>) -> Result<Evaluated<'d>> {
        Ok(match value {
            Datum::Missing => Evaluated::Missing,
            Datum::Raw(value) => Evaluated::of_stored(value)?,
            computed => {
                computed.check_decoded_size()?;
                computed.check_depth()?;
                Evaluated::Computed(computed)
            }
        })
    }

    /// Borrows a stored value for a stage that may decode or hash all of it.
    #[inline]
    pub(crate) fn of_stored(value: RawValue<'d>) -> Result<Evaluated<'d>> {
        checkpoint_if_large(value)?;
        Ok(Evaluated::Borrowed(value))
    }

    pub fn into_value(self) -> Value {
        match self {
            Evaluated::Missing => None,
            Evaluated::Borrowed(value) => Some(value.to_bson()),
            Evaluated::Owned(value) => Some(value),
            Evaluated::Computed(value) => value.decoded(),
        }
    }

    pub fn number(&self) -> Option<Number> {
        match self {
            Evaluated::Missing | Evaluated::Computed(_) => None,
            Evaluated::Borrowed(value) => Number::from_raw(*value),
            Evaluated::Owned(value) => Number::from_bson(value),
        }
    }

    /// Calls a closure with the raw value. A missing value is passed as null.
    pub fn with_raw<R>(&self, with_raw: impl FnOnce(RawValue<'_>) -> R) -> R {
        match self {
            Evaluated::Missing => with_raw(RawValue::Null),
            Evaluated::Borrowed(value) => with_raw(*value),
            Evaluated::Computed(value) => value.with_raw(with_raw),
            Evaluated::Owned(value) => match RawValue::from_scalar(value) {
                Some(value) => with_raw(value),
                None => {
                    let holder = DocBuf::of_value(value);
                    with_raw(
                        holder.as_raw().nth(0).map_or(RawValue::Null, |element| element.value()),
                    )
                }
            },
        }
    }
}

impl From<Value> for Evaluated<'_> {
    fn from(value: Value) -> Self {
        value.map_or(Evaluated::Missing, Evaluated::Owned)
    }
}
