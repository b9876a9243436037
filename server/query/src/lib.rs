//! The query language, as pure functions over BSON bytes: no I/O, no clock, no randomness of its own.
//!
//! Owns parsing and evaluating filters, updates, projections, sorts, expressions and pipeline stages,
//! and choosing an index from a filter and index descriptions. What depends on the world (the time,
//! `let` variables, a random seed) comes in through [`Constants`], fixed when the command began.
//! An operator is added in one file of its family's folder and one line of that family's table.

mod clock;
mod collation;
mod constants;
mod details;
pub mod expression;
mod field_path;
mod field_set;
pub mod filter;
pub mod interruption;
mod merge_sort;
mod name_map;
mod needed;
pub mod path;
pub mod pipeline;
pub mod plan;
pub mod projection;
mod query_shape;
mod render;
mod row;
pub mod scripts;
pub mod sort;
pub mod spill;
pub mod update;
mod value_key;
mod variable_scope;
mod vocabulary;
mod working_memory;
mod workspace;

pub use clock::TickingClock;
pub use collation::collation;
pub use constants::{Constants, StageOrigin};
pub use details::{AskedDetails, RowDetail};
pub use expression::RandomStream;
pub use field_path::{check_field_path, depth_below};
pub use needed::NeededFields;
pub use query_shape::QueryShape;
pub use quire_collation::{Collation, ValueOrder};
pub use quire_geometry::PlaneGrid;
pub use quire_text::{TextLanguage, TextSearch};
pub use row::PipelineRow;
pub use variable_scope::VariableScope;
pub use vocabulary::Vocabulary;
pub use workspace::{DiskUse, Workspace};
