//! Bounding boxes in three dimensions. Unlike latitudes and longitudes, they need no special cases for the poles and the
//! antimeridian.

use s2rst::r3::Vector;
use s2rst::s1::ChordAngle;
use s2rst::s2::shape::Edge;
use s2rst::s2::{Cap, Point};

/// Exceeds the rounding error of any computation in this module.
const ROUNDING_MARGIN: f64 = 1e-14;

/// An axis-aligned box that contains a part of the unit sphere.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    low: Vector,
    high: Vector,
}

impl Bounds {
    pub(super) fn of_edge(edge: Edge) -> Bounds {
        let (from, to) = (edge.v0.0, edge.v1.0);
        // An arc is at most this far from its chord.
        let bulge = (to - from).norm2() / 4.0;
        Bounds { low: Vector::min(from, to), high: Vector::max(from, to) }.expanded(bulge)
    }

    pub(super) fn of_cap(cap: Cap) -> Bounds {
        let center = cap.center().0;
        Bounds { low: center, high: center }.expanded(cap.chord_radius().length2().sqrt())
    }

    fn expanded(self, distance: f64) -> Bounds {
        let margin = distance + ROUNDING_MARGIN;
        let margins = Vector::new(margin, margin, margin);
        Bounds { low: self.low - margins, high: self.high + margins }
    }

    pub(super) fn union(self, other: Bounds) -> Bounds {
        Bounds { low: Vector::min(self.low, other.low), high: Vector::max(self.high, other.high) }
    }

    pub(super) fn intersects(&self, other: &Bounds) -> bool {
        let is_below =
            |low: Vector, high: Vector| (low.x <= high.x) & (low.y <= high.y) & (low.z <= high.z);
        is_below(self.low, other.high) & is_below(other.low, self.high)
    }

    /// Returns whether the box may touch the plane through the origin with this normal. The normal's length must be at
    /// most 1.
    pub(super) fn touches_plane(&self, normal: Vector) -> bool {
        normal.dot(self.center()).abs() <= normal.abs().dot(self.half_size()) + ROUNDING_MARGIN
    }

    /// Returns a cap that contains the box's part of the sphere.
    pub(super) fn cap(&self) -> Cap {
        if self.center().norm2() < ROUNDING_MARGIN {
            return Cap::full();
        }

        let center = self.center().normalize();
        let to_farthest_corner = (center - self.center()).abs() + self.half_size();
        let radius = ChordAngle::from_length2(to_farthest_corner.norm2().min(4.0));
        Cap::from_center_chord_angle(Point(center), radius)
    }

    fn center(&self) -> Vector {
        (self.low + self.high) * 0.5
    }

    fn half_size(&self) -> Vector {
        (self.high - self.low) * 0.5
    }
}
