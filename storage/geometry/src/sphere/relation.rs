//! Containment, intersection and distance between spherical shapes.

use super::edge_position::{contains_line, contains_polygon, intersects_line, intersects_polygon};
use super::{SpherePart, SpherePoint, SphereShape};
use crate::catch_panic;
use s2rst::s2::edge_crosser::EdgeCrosser;
use s2rst::s2::edge_crossings::Crossing;
use s2rst::s2::polyline::Polyline;
use s2rst::s2::shape_index_region::ShapeIndexRegion;
use s2rst::s2::{Cap, Cell, Polygon, Region};

impl SphereShape {
    /// Returns whether every part of `other` lies within some part of this shape.
    pub(crate) fn contains(
        &self,
        other: &SphereShape,
        is_stopped: &mut dyn FnMut() -> bool,
    ) -> bool {
        let has = |inner: &SpherePart| {
            self.parts.iter().any(|outer| is_stopped() || outer.contains(inner, is_stopped))
        };
        other.parts.iter().all(has)
    }

    pub(crate) fn intersects(
        &self,
        other: &SphereShape,
        is_stopped: &mut dyn FnMut() -> bool,
    ) -> bool {
        let meets = |one: &SpherePart| {
            other.parts.iter().any(|another| is_stopped() || one.intersects(another, is_stopped))
        };
        self.parts.iter().any(meets)
    }

    /// Returns the angular distance from a point to the nearest part of the shape, in radians.
    pub(crate) fn distance(&self, from: SpherePoint) -> f64 {
        let distances = self.parts.iter().map(|part| part.distance(from));
        distances.fold(f64::INFINITY, f64::min)
    }
}

impl SpherePart {
    fn contains(&self, inner: &SpherePart, is_stopped: &mut dyn FnMut() -> bool) -> bool {
        match (self, inner) {
            (SpherePart::Cap(cap), SpherePart::Point(point)) => cap.contains_point(&point.at),
            (SpherePart::Cap(cap), inner) => is_in_cap(*cap, inner),
            // Test the polygon's interior first, because that is the common case. A point on its
            // boundary also counts as contained.
            (SpherePart::Polygon(polygon), SpherePart::Point(point)) => {
                polygon.contains_point(&point.at) || self.meets(*point)
            }
            (SpherePart::Polygon(outer), SpherePart::Polygon(inner)) => {
                may_intersect(outer, &**inner)
                    && catch_panic(|| contains_polygon(outer, inner, is_stopped)).unwrap_or(false)
            }
            (SpherePart::Polygon(polygon), SpherePart::Line(line)) => {
                may_intersect(polygon, line)
                    && catch_panic(|| contains_line(polygon, line, is_stopped)).unwrap_or(false)
            }
            (SpherePart::Polygon(_), SpherePart::Cap(_))
            | (SpherePart::Point(_) | SpherePart::Line(_), _) => false,
        }
    }

    fn intersects(&self, other: &SpherePart, is_stopped: &mut dyn FnMut() -> bool) -> bool {
        match (self, other) {
            (part, SpherePart::Point(point)) | (SpherePart::Point(point), part) => {
                part.meets(*point)
            }
            (SpherePart::Line(one), SpherePart::Line(another)) => {
                catch_panic(|| lines_intersect(one, another, is_stopped)).unwrap_or(false)
            }
            (SpherePart::Polygon(one), SpherePart::Polygon(another)) => {
                may_intersect(one, &**another)
                    && catch_panic(|| intersects_polygon(one, another, is_stopped)).unwrap_or(false)
            }
            (SpherePart::Polygon(polygon), SpherePart::Line(line))
            | (SpherePart::Line(line), SpherePart::Polygon(polygon)) => {
                may_intersect(polygon, line)
                    && catch_panic(|| intersects_line(polygon, line, is_stopped)).unwrap_or(false)
            }
            (SpherePart::Cap(_), _) | (_, SpherePart::Cap(_)) => false,
        }
    }

    /// Returns whether the shape touches the point's leaf cell (about 1 cm wide). This tolerance is
    /// needed because a point is rarely exactly on a line.
    fn meets(&self, point: SpherePoint) -> bool {
        let cell = Cell::from_point(point.at);
        match self {
            SpherePart::Point(other) => Cell::from_point(other.at).id() == cell.id(),
            SpherePart::Line(line) => line.intersects_cell(&cell),
            SpherePart::Polygon(polygon) => {
                ShapeIndexRegion::new(polygon.shape_index()).intersects_cell(&cell)
            }
            SpherePart::Cap(cap) => cap.contains_point(&point.at),
        }
    }

    fn distance(&self, from: SpherePoint) -> f64 {
        let from = from.at;
        let distance = catch_panic(|| match self {
            SpherePart::Point(point) => from.distance(point.at).radians(),
            SpherePart::Line(line) => from.distance(line.project(from).0).radians(),
            SpherePart::Polygon(polygon) => from.distance(polygon.project_point(from)).radians(),
            SpherePart::Cap(cap) => {
                (from.distance(cap.center()) - cap.angle_radius()).radians().max(0.0)
            }
        });
        distance.unwrap_or(f64::INFINITY)
    }
}

/// Returns whether two lines cross or share a vertex. It takes quadratic time, like [`Polyline::intersects`], but
/// can be stopped.
fn lines_intersect(
    one: &Polyline,
    another: &Polyline,
    is_stopped: &mut dyn FnMut() -> bool,
) -> bool {
    if !one.rect_bound().intersects(another.rect_bound()) {
        return false;
    }

    (1..one.num_vertices()).any(|end| {
        let mut crosser =
            EdgeCrosser::with_start(one.vertex(end - 1), one.vertex(end), another.vertex(0));
        let mut ends = another.vertices_vec().iter().skip(1);
        ends.any(|end| is_stopped() || crosser.chain_crossing_sign(*end) != Crossing::DoNotCross)
    })
}

/// Returns whether `inner` lies within the cap, by checking that it does not enter the cap's
/// complement.
fn is_in_cap(cap: Cap, inner: &SpherePart) -> bool {
    if cap.is_full() {
        return true;
    }
    let beyond = cap.complement();
    let center = beyond.center();
    let nearest = catch_panic(|| match inner {
        SpherePart::Line(line) => center.distance(line.project(center).0),
        SpherePart::Polygon(polygon) => center.distance(polygon.project_point(center)),
        SpherePart::Point(point) => center.distance(point.at),
        SpherePart::Cap(other) => center.distance(other.center()) - other.angle_radius(),
    });
    nearest.is_some_and(|nearest| nearest >= beyond.angle_radius())
}

/// Returns false if the bounding rectangles are disjoint, as a fast rejection test.
fn may_intersect(polygon: &Polygon, other: &impl Region) -> bool {
    polygon.rect_bound().intersects(other.rect_bound())
}
