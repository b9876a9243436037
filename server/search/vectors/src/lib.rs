//! Immutable columns of quantised vectors, with an optional HNSW graph.
//!
//! A column returns estimates, which the caller re-scores with [`Vector::score`]. Long operations
//! call `proceed` about every 100 µs, and return `None` when it returns false.
//! See `docs/src/design/0016-vector-index.md`.

mod builder;
mod center;
mod codec;
mod column;
mod estimate;
mod graph;
mod graph_builder;
mod kernels;
mod merge;
mod options;
mod progress;
mod search;
#[cfg(test)]
mod tests;
mod vector;

pub use builder::ColumnBuilder;
pub use column::Column;
pub use estimate::Estimate;
pub use options::{ColumnOptions, GraphOptions, Quantization, Similarity};
pub use vector::Vector;
