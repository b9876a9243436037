//! The bytes by which values are told apart in groups, sets and joins.

use crate::expression::Evaluated;
use quire_bson::RawValue;
use quire_collation::ValueOrder;

/// Appends the bytes of a value: equal for equal values, whatever their numeric type.
pub(crate) fn append_key(key: &mut Vec<u8>, value: RawValue<'_>, order: &ValueOrder) {
    quire_keys::encode_value(key, order.key(value).value());
}

/// The same for what an expression gave.
pub(crate) fn append_evaluated_key(key: &mut Vec<u8>, value: &Evaluated<'_>, order: &ValueOrder) {
    value.look(|value| append_key(key, value, order));
}
