//! Zero-copy BSON: borrowed views, validation, building and comparison.
//!
//! This is the only crate that depends on the `bson` crate. Hot paths use [`RawDoc`], a view over
//! bytes validated once on input. [`Document`] and [`Bson`] are for computed values (update
//! operators, expressions, replies off the hot path).
//!
//! Nothing here does I/O, panics on any input, or recurses deeper than [`validate::DEPTH_MAX`].

mod build;
pub mod compare;
pub mod decimal;
pub mod difference;
mod duplicates;
mod field_name;
pub mod fields;
mod hooks;
mod layout;
pub mod number;
mod raw;
mod scratch;
mod shell_text;
pub mod validate;

pub use bson::oid::ObjectId;
pub use bson::spec::BinarySubtype;
pub use bson::{
    Binary, Bson, DateTime, DbPointer, Decimal128, Document, JavaScriptCodeWithScope, Regex,
    Timestamp, bson, doc,
};

pub use build::{ArrayBuilder, DocBuf, DocBuilder, ParentDocument};
pub use compare::{canonical_type, canonical_type_of_tag, compare, compare_bson, compare_docs};
pub use decimal::Decimal;
pub use duplicates::first_duplicate;
pub use field_name::FieldName;
pub use fields::FieldReader;
pub use hooks::{
    call_checkpoint_hook, call_decode_hook, call_long_step_hook, set_checkpoint_hook,
    set_decode_hook, set_long_step_hook,
};
pub use number::{Number, as_exact_i64};
pub use raw::{Elements, RawDoc, RawElement, RawValue};
pub use scratch::ScratchBuffer;
pub use shell_text::{hex_text, shell_text, shell_value, uuid_text};
pub use validate::{DocumentLimits, InvalidBson, validate};
