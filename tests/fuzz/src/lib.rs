//! What must hold for every input, one file a target.
//!
//! Owns the properties. Each target is a function of bytes: [`inputs`] makes of them what its code
//! takes, so that most inputs get past the parsers. `tests/fuzz/run` has libFuzzer look for bytes that
//! break one, the everyday tests run each over its `corpus` and some thousand inputs of their own.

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
mod request;
mod script;
mod settings;
mod state;
mod stranger;
mod update;

/// Panics when something does not hold for the input.
pub type FuzzTarget = fn(&[u8]);

/// Every target by its name, which is that of its file and of its directory in `corpus`.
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
    ("request", request::check),
    ("script", script::check),
    ("settings", settings::check),
    ("stranger", stranger::check),
    ("update", update::check),
];

pub fn target(name: &str) -> Option<FuzzTarget> {
    TARGETS.iter().find(|(known, _)| *known == name).map(|(_, target)| *target)
}
