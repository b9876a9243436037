//! Order-preserving (memcomparable) encoding of BSON values, similar to MongoDB's KeyString.
//!
//! Encoded values sort as [`quire_bson::compare`] orders them, and equal values encode identically:
//! `1`, `1.0` and the decimal `1.00` are the same key. The encoding is prefix-free, so values can
//! be concatenated and a prefix range contains exactly the entries with those values. Most values
//! can be recovered from their encoding plus a separately stored type tag ([`decode_value`]).
//!
//! | class | value | body |
//! |---|---|---|
//! | 04 | min key | |
//! | 08 | undefined | |
//! | 0C | null | |
//! | 10 | NaN | |
//! | 11 | negative number | magnitude, all bits inverted |
//! | 12 | zero | |
//! | 13 | positive number | magnitude ([`number`]) |
//! | 18 | string, symbol | text |
//! | 1C | document | per element: class of its canonical type, name as text, value; then 00 |
//! | 20 | array | per item: value; then 00 |
//! | 24 | binary | length (one byte, or FF and four), subtype, bytes |
//! | 28 | object id | 12 bytes |
//! | 2C, 2D | false, true | |
//! | 30 | date | int64, big-endian, sign bit inverted |
//! | 34 | timestamp | seconds, increment: uint32 big-endian |
//! | 38 | regex | pattern as text, options as text |
//! | 3C | db pointer | length uint32 big-endian, namespace, 12 bytes |
//! | 40 | code | text |
//! | 44 | code with scope | text, then the body of a document |
//! | 7F | max key | |
//!
//! Text escapes 00 as 01 01 and 01 as 01 02, and is terminated by 00. The descending encoding
//! inverts every bit, so its class byte is above 7F and identifies the direction.

mod decode;
mod encode;
mod number;
mod skip;

pub use decode::{MISSING_TYPE, decode_integer, decode_value, value_type};
pub use encode::{encode_value, encode_value_descending, encode_with};
pub use number::leading_number;
pub use skip::{is_nullish, skip_value};

use quire_bson::{RawValue, canonical_type};

mod class {
    pub(super) const END: u8 = 0x00;
    pub(super) const MIN_KEY: u8 = 0x04;
    pub(super) const UNDEFINED: u8 = 0x08;
    pub(super) const NULL: u8 = 0x0C;
    pub(super) const NAN: u8 = 0x10;
    pub(super) const NEGATIVE: u8 = 0x11;
    pub(super) const ZERO: u8 = 0x12;
    pub(super) const POSITIVE: u8 = 0x13;
    pub(super) const TEXT: u8 = 0x18;
    pub(super) const DOCUMENT: u8 = 0x1C;
    pub(super) const ARRAY: u8 = 0x20;
    pub(super) const BINARY: u8 = 0x24;
    pub(super) const OBJECT_ID: u8 = 0x28;
    pub(super) const FALSE: u8 = 0x2C;
    pub(super) const TRUE: u8 = 0x2D;
    pub(super) const DATE: u8 = 0x30;
    pub(super) const TIMESTAMP: u8 = 0x34;
    pub(super) const REGEX: u8 = 0x38;
    pub(super) const DB_POINTER: u8 = 0x3C;
    pub(super) const CODE: u8 = 0x40;
    pub(super) const CODE_WITH_SCOPE: u8 = 0x44;
    pub(super) const MAX_KEY: u8 = 0x7F;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
}

/// Type bracketing: the range of leading key bytes of one canonical BSON type. Comparison operators
/// match only within their operand's bracket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bracket {
    pub first: u8,
    pub last: u8,
}

impl Bracket {
    pub fn of(value: RawValue<'_>, order: Order) -> Bracket {
        let (first, last) = classes(canonical_type(value));
        match order {
            Order::Ascending => Bracket { first, last },
            Order::Descending => Bracket { first: !last, last: !first },
        }
    }
}

/// Returns the first and last leading byte that encoded keys of a canonical BSON type can have.
fn classes(canonical: u8) -> (u8, u8) {
    let one = match canonical {
        0 => class::MIN_KEY,
        1 => class::UNDEFINED,
        5 => class::NULL,
        10 => return (class::NAN, class::POSITIVE),
        15 => class::TEXT,
        20 => class::DOCUMENT,
        25 => class::ARRAY,
        30 => class::BINARY,
        35 => class::OBJECT_ID,
        40 => return (class::FALSE, class::TRUE),
        45 => class::DATE,
        47 => class::TIMESTAMP,
        50 => class::REGEX,
        55 => class::DB_POINTER,
        60 => class::CODE,
        65 => class::CODE_WITH_SCOPE,
        _ => class::MAX_KEY,
    };
    (one, one)
}

#[cfg(test)]
mod tests;
