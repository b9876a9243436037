//! The value types for which `$lookup` can use a range scan.

use quire_bson::{RawElement, RawValue};

const INT32: u8 = 0x10;
const INT64: u8 = 0x12;
const OBJECT_ID: u8 = 0x07;
const DATE: u8 = 0x09;

/// A group of BSON types whose values are comparable in a range filter and adjacent in an index
/// (MongoDB's type bracketing).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RangeKind {
    Number,
    String,
    ObjectId,
    Date,
}

impl RangeKind {
    pub(super) fn of(value: RawValue<'_>) -> Option<RangeKind> {
        match value {
            RawValue::Int32(_) | RawValue::Int64(_) => Some(RangeKind::Number),
            // NaN is outside every numeric range.
            RawValue::Double(number) if !number.is_nan() => Some(RangeKind::Number),
            RawValue::String(_) => Some(RangeKind::String),
            RawValue::ObjectId(_) => Some(RangeKind::ObjectId),
            RawValue::DateTime(_) => Some(RangeKind::Date),
            _ => None,
        }
    }
}

/// A join key mapped to an integer that sorts in the same order. It is read directly from the bytes
/// of an integer, date or ObjectId, the most common join key types.
#[derive(Clone, Copy)]
pub(super) struct RangeOrdinal {
    pub(super) kind: RangeKind,
    pub(super) at: i128,
}

impl RangeOrdinal {
    #[inline]
    pub(super) fn of(field: RawElement<'_>) -> Option<RangeOrdinal> {
        let bytes = field.value_bytes();
        let (kind, at) = match field.tag() {
            INT32 => (RangeKind::Number, i32::from_le_bytes(*bytes.first_chunk()?).into()),
            INT64 => (RangeKind::Number, i64::from_le_bytes(*bytes.first_chunk()?).into()),
            DATE => (RangeKind::Date, i64::from_le_bytes(*bytes.first_chunk()?).into()),
            OBJECT_ID => {
                let (first, last) = bytes.split_first_chunk()?;
                let first = i128::from(u64::from_be_bytes(*first)) << 32;
                (RangeKind::ObjectId, first | i128::from(u32::from_be_bytes(*last.first_chunk()?)))
            }
            _ => return None,
        };
        Some(RangeOrdinal { kind, at })
    }
}
