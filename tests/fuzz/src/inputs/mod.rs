//! Structure-aware generators that build requests, peer messages and log entries from fuzzer bytes.
//!
//! Each byte is one choice, so mutating a byte changes one thing. Exhausted input selects the first
//! alternative, which is always small. Operators come from the server's own tables, so new ones are
//! fuzzed automatically.

mod choices;
mod effects;
mod expressions;
mod filters;
mod messages;
mod stages;
mod updates;
mod values;

pub use choices::Choices;
pub use effects::{create_index, effect, layout};
pub use expressions::{NAMED_ARGUMENTS, expression};
pub use filters::{PATHS, filter};
pub use messages::message;
pub use stages::{OTHER_COLLECTIONS, sort, stages};
pub use updates::{array_filters, update};
pub use values::{document, scalar, stored, text, value};
