//! MongoDB's query language, as pure functions over BSON bytes, without I/O, clocks or sources of
//! randomness.
//!
//! Parses and evaluates filters, updates, projections, sorts, expressions and pipeline stages, and
//! selects indexes. External inputs (the time, `let` variables, a random seed) come from
//! [`Constants`], which is fixed when the command starts. To add an operator, add a file next to
//! the related operators and a line to their operator table.
//!
//! In this diagram, each module imports only from the rows below it, and from the modules to its
//! right:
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
pub use context::metadata::{MetadataKind, RequestedMetadata, SearchState};
pub use context::random::RandomStream;
pub use context::scripts;
pub use context::variable_scope::VariableScope;
pub use context::vocabulary::Vocabulary;
pub use context::workspace::{DiskUse, Workspace};
pub use document::field_path::{check_field_path, depth_below};
pub use document::path;
pub use document::row::PipelineRow;
pub use limits::{abort, background_job, helper_threads, interruption};
pub use plan::NeededFields;
pub use query_shape::QueryShape;
pub use quire_collation::{Collation, ValueOrder};
pub use quire_geometry::PlaneGrid;
pub use quire_text_index::{TextLanguage, TextSearch};
