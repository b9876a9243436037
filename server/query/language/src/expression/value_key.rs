//! Canonical key encoding of values for groups, sets and joins.

use crate::expression::Evaluated;
use crate::limits::abort::on_checkpoint;
use quire_bson::RawValue;
use quire_collation::ValueOrder;

/// Appends a value's key. Values that compare equal get the same key, regardless of numeric type.
pub(crate) fn append_key(key: &mut Vec<u8>, value: RawValue<'_>, order: &ValueOrder) {
    on_checkpoint();
    quire_keys::encode_value(key, order.key(value).value());
}

pub(crate) fn append_evaluated_key(key: &mut Vec<u8>, value: &Evaluated<'_>, order: &ValueOrder) {
    value.with_raw(|value| append_key(key, value, order));
}
