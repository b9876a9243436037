//! Places and shapes, as the geospatial operators ask for them.
//!
//! Owns how they are written ([`Location`]: GeoJSON, and pairs of numbers from before it), which of them
//! lie in or meet an area ([`GeoQuestion`]), how far they are from a point ([`NearQuestion`]), and the cells
//! under which they stand in an index. It stands below storage because index entries are made of these
//! cells: on the sphere those of the S2 library, on the plane those of a [`PlaneGrid`].
//!
//! Two conditions on one place need not agree to the last bit about a border, so a query always looks at
//! the document too, and cells only have to lead there.
//!
//! Knows nothing of commands and indexes, and no error code: the words for a client are found above.

mod budget;
mod cell_check;
mod cells;
mod geojson;
mod location;
mod near;
mod plane;
mod point;
mod question;
mod sphere;
#[cfg(test)]
mod tests;

pub use budget::GeometryBudget;
pub use cell_check::CellCheck;
pub use cells::CellRange;
pub use location::Location;
pub use near::{DistanceMeasure, NearQuestion};
pub use plane::{FlatArea, FlatBounds, PlaneGrid};
pub use point::FlatPoint;
pub use question::{GeoQuestion, GeoRelation};
pub use sphere::SphereShape;

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Why something is no place or shape. The text is what clients read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct GeometryError(String);

impl GeometryError {
    fn new(why: impl Into<String>) -> GeometryError {
        GeometryError(why.into())
    }
}

type Result<T> = std::result::Result<T, GeometryError>;

/// What a computation on shapes comes to. The library asserts what it takes for granted; should a shape
/// ever defeat it, that shape is refused or not found, and no server goes down by it.
fn guarded<T>(compute: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(compute)).ok()
}
