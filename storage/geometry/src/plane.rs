//! Planar geometry: legacy query shapes and the cell grid of `2d` indexes.

mod area;
mod grid;

pub(crate) use area::center_and_radius;
pub use area::{FlatArea, FlatBounds};
pub(crate) use grid::GridRegion;
pub use grid::PlaneGrid;
