//! The query language, as pure functions over BSON bytes: no I/O, no clock, no randomness of its own.
//!
//! Owns parsing and evaluating filters, updates, projections, sorts, expressions and pipeline stages,
//! and choosing an index from a filter and index descriptions. What depends on the world (the time,
//! `let` variables, a random seed) comes in through [`Constants`], fixed when the command began.
//! An operator is added in one file of its family's folder and one line of that family's table.
//!
//! Each module imports only from the rows below it, and from those to its right:
//!
//! ```text
//! update, query_shape, pipeline
//! plan, projection, filter, expression, sort
//! regex_pattern, collation, context, spill
//! document, limits
//! ```

mod collation;
mod context;
mod document;
pub mod expression;
pub mod filter;
mod limits;
pub mod pipeline;
pub mod plan;
pub mod projection;
mod query_shape;
mod regex_pattern;
pub mod sort;
pub mod spill;
pub mod update;

pub use collation::collation;
pub use context::clock::TickingClock;
pub use context::constants::{Constants, StageOrigin};
pub use context::metadata::{MetadataKind, RequestedMetadata};
pub use context::random::RandomStream;
pub use context::scripts;
pub use context::variable_scope::VariableScope;
pub use context::vocabulary::Vocabulary;
pub use context::workspace::{DiskUse, Workspace};
pub use document::field_path::{check_field_path, depth_below};
pub use document::path;
pub use document::row::PipelineRow;
pub use limits::interruption;
pub use plan::NeededFields;
pub use query_shape::QueryShape;
pub use quire_collation::{Collation, ValueOrder};
pub use quire_geometry::PlaneGrid;
pub use quire_text::{TextLanguage, TextSearch};
