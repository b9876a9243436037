//! Filters geospatial index entries by their cell id before fetching documents.
//!
//! Index ranges cover more than the query region, because each extra range costs a seek. A point is
//! indexed under its leaf cell, which locates it almost exactly, so most false positives can be
//! discarded from the index key alone.

use crate::plane::GridRegion;
use s2rst::s2::{Cap, CellId};

/// A predicate on the cell ids found in a geospatial index scan.
#[derive(Clone, Copy, Debug)]
pub struct GeoCellFilter(CheckedArea);

#[derive(Clone, Copy, Debug)]
enum CheckedArea {
    Plane(GridRegion),
    Sphere(SphereRing),
}

/// An annulus on the sphere. Both circles have a margin larger than a leaf cell, so there are no
/// false negatives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SphereRing {
    pub(crate) within: Option<Cap>,
    pub(crate) beyond: Option<Cap>,
}

impl GeoCellFilter {
    pub(crate) fn on_plane(region: GridRegion) -> GeoCellFilter {
        GeoCellFilter(CheckedArea::Plane(region))
    }

    pub(crate) fn on_sphere(ring: SphereRing) -> GeoCellFilter {
        GeoCellFilter(CheckedArea::Sphere(ring))
    }

    /// Returns whether a geometry indexed under `cell` may match. If a matching geometry is indexed
    /// under several cells, this returns true for at least one of them.
    pub fn may_match(&self, cell: i64) -> bool {
        match &self.0 {
            CheckedArea::Plane(region) => region.may_contain(cell),
            CheckedArea::Sphere(SphereRing { within, beyond }) => {
                let cell = CellId(cell.cast_unsigned());
                // Keep invalid cells, and non-leaf cells, which belong to lines and polygons.
                if !cell.is_leaf() || !cell.is_valid() {
                    return true;
                }
                let point = cell.to_point();
                within.is_none_or(|circle| circle.contains_point(point))
                    && !beyond.is_some_and(|circle| circle.contains_point(point))
            }
        }
    }
}
