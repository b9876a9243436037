//! Geometry for geospatial queries and for `2d` and `2dsphere` indexes.
//!
//! Parses GeoJSON and legacy coordinate pairs ([`Location`]), evaluates containment, intersection
//! and distance, and computes index cells: S2 cells on the sphere and [`PlaneGrid`] cells on the
//! plane. The storage layer depends on this crate to build index entries.
//!
//! Cell coverings are approximate, so a query uses them only to find candidates and always rechecks
//! the document.
//!
//! This crate has no knowledge of commands or error codes; callers convert its errors.

mod budget;
mod cell_filter;
mod cells;
mod geojson;
mod location;
mod near;
mod plane;
mod point;
mod predicate;
mod sphere;
#[cfg(test)]
mod tests;

pub use budget::GeometryBudget;
pub use cell_filter::GeoCellFilter;
pub use cells::CellRange;
pub use location::Location;
pub use near::{DistanceMeasure, NearQuery};
pub use plane::{FlatArea, FlatBounds, PlaneGrid};
pub use point::FlatPoint;
pub use predicate::{GeoPredicate, GeoRelation};
pub use sphere::SphereShape;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// A geometry that cannot be used. The message is returned to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GeometryError {
    #[error("{0}")]
    Invalid(String),
    /// The shape exceeds its [`GeometryBudget`], so its validity is unknown.
    #[error("the shape has too many overlapping edges, or too many vertices")]
    TooComplex,
    /// The caller's check for interruption has ended the computation.
    #[error("the geometry computation was interrupted")]
    Interrupted,
}

impl GeometryError {
    fn new(message: impl Into<String>) -> GeometryError {
        GeometryError::Invalid(message.into())
    }
}

type Result<T> = std::result::Result<T, GeometryError>;

/// Runs a computation that calls S2. A shape that trips an S2 assertion causes an error instead of a panic. The abort of
/// an operation, which unwinds without a message, passes through.
fn catch_panic<T>(compute: impl FnOnce() -> Result<T>) -> Result<T> {
    match catch_unwind(AssertUnwindSafe(compute)) {
        Ok(result) => result,
        Err(payload) if payload.is::<&str>() || payload.is::<String>() => {
            Err(GeometryError::new("the S2 library cannot process this geometry"))
        }
        Err(abort) => resume_unwind(abort),
    }
}
