//! Key encoding: order-preserving encoding of BSON values, index specifications, and the key layout
//! of the data store.
//!
//! Everything here is part of the on-disk format: stored keys must keep their order forever, so any
//! change requires a new format version. The crate performs no I/O.

mod index_kind;
mod index_spec;
mod keyspace;
mod ordered;
mod range;

pub use index_kind::{IndexKind, WildcardScope, is_within};
pub use index_spec::{
    FIELDS_MAX, FieldOrder, IndexField, IndexSpec, PATH_FIELD, SpecError, array_position,
    encode_field, is_wildcard,
};
pub use keyspace::{Key, KeySpace, SESSION_BYTES};
pub use ordered::{
    Bracket, MISSING_TYPE, Order, decode_integer, decode_value, encode_value,
    encode_value_descending, encode_with, is_nullish, leading_number, skip_value, value_type,
};
pub use range::{Range, successor};
