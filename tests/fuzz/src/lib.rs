//! Fuzz targets, one per file.
//!
//! Each target checks properties of a byte string. [`inputs`] turns the bytes into structured
//! values, so that most inputs get past the parsers. `tests/fuzz/run` runs the targets under
//! libFuzzer; the regular tests run each on its `corpus` and on a few thousand generated inputs.

mod bson;
mod collation;
mod collections;
mod column;
mod entry;
mod expression;
mod filter;
mod frame;
pub mod inputs;
mod key;
mod limits;
mod login;
mod memory;
mod message;
mod pipeline;
mod plan;
mod pre_auth;
mod request;
mod script;
mod settings;
mod state;
mod update;

/// A fuzz target. Panics if the input violates a property.
pub type FuzzTarget = fn(&[u8]);

/// All targets by name. The name matches the source file and the directory in `corpus`.
pub const TARGETS: &[(&str, FuzzTarget)] = &[
    ("bson", bson::check),
    ("collation", collation::check),
    ("column", column::check),
    ("entry", entry::check),
    ("expression", expression::check),
    ("filter", filter::check),
    ("frame", frame::check),
    ("key", key::check),
    ("login", login::check),
    ("message", message::check),
    ("pipeline", pipeline::check),
    ("plan", plan::check),
    ("pre_auth", pre_auth::check),
    ("request", request::check),
    ("script", script::check),
    ("settings", settings::check),
    ("update", update::check),
];

pub fn target(name: &str) -> Option<FuzzTarget> {
    TARGETS.iter().find(|(known, _)| *known == name).map(|(_, target)| *target)
}
