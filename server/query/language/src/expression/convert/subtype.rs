//! The BinData `subtype` argument of `$convert`.

use crate::expression::numeric::exact_i32;
use crate::expression::value::{is_number, type_name};
use quire_bson::{BinarySubtype, Bson};
use quire_errors::{CommandError, Result};

pub(super) fn uuid() -> Bson {
    Bson::Int32(4)
}

/// Parses a BinData subtype. Called only if the input is not null.
pub(super) fn read(subtype: &Bson) -> Result<BinarySubtype> {
    if !is_number(subtype) {
        return Err(CommandError::location(
            4_341_108,
            format!(
                "For BinData, $convert's 'subtype' argument must be a number, but is {}",
                type_name(Some(subtype))
            ),
        ));
    }
    let Some(code) = exact_i32(subtype) else {
        return Err(CommandError::location(
            4_341_106,
            "In $convert, numeric 'subtype' argument is not an integer",
        ));
    };
    match u8::try_from(code) {
        Ok(known @ (0..=9 | 128..)) => Ok(BinarySubtype::from(known)),
        _ => Err(CommandError::location(
            4_341_107,
            format!(
                "In $convert, numeric value for 'subtype' does not correspond to a BinData type: \
                 {code}"
            ),
        )),
    }
}
