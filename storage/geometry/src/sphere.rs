//! Spherical shapes: validates geometries and converts them to S2 points.
//!
//! S2 supplies the cells and the exact predicates on a few points. All loops over a shape are in this module, so that
//! the [`GeometryBudget`] can measure and interrupt them.

mod bounds;
mod covering;
mod edge_position;
mod edge_tree;
mod polygon;
mod predicates;
mod relation;

use crate::point::out_of_bounds;
use crate::{FlatPoint, GeometryBudget, GeometryError, Result, catch_panic};
use edge_tree::EdgeTree;
use polygon::{Polygon, Ring};
use s2rst::s1::Angle;
use s2rst::s2::shape::Edge;
use s2rst::s2::{Cap, LatLng, Point};

/// The cost of converting a vertex, and adding its edge to an [`EdgeTree`].
const VERTEX_COST: usize = 16;

/// About a tenth of a nanometre.
const NEGLIGIBLE_DEGREES: f64 = 1e-15;

/// A shape on the sphere. GeoJSON multi-geometries and collections have several parts.
#[derive(Debug)]
pub struct SphereShape {
    parts: Vec<SpherePart>,
    is_strict: bool,
}

#[derive(Debug)]
pub(crate) enum SpherePart {
    Point(SpherePoint),
    Line(Box<EdgeTree>),
    Polygon(Box<Polygon>),
    /// A spherical cap (`$centerSphere`). Only valid as a query shape.
    Cap(Cap),
}

/// A point with both its original coordinates and its S2 representation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpherePoint {
    pub(crate) degrees: FlatPoint,
    pub(crate) at: Point,
}

impl SpherePoint {
    pub(crate) fn new(degrees: FlatPoint) -> Result<SpherePoint> {
        if !degrees.is_on_sphere() {
            return Err(out_of_bounds(degrees));
        }

        // Rounding bounds the size of the integers in S2's exact arithmetic, and thus the cost of a predicate.
        let rounded = |angle: f64| if angle.abs() < NEGLIGIBLE_DEGREES { 0.0 } else { angle };
        let at = LatLng::from_degrees(rounded(degrees.y), rounded(degrees.x)).to_point();
        Ok(SpherePoint { degrees, at })
    }
}

impl SphereShape {
    pub(crate) fn of(parts: Vec<SpherePart>) -> SphereShape {
        SphereShape { parts, is_strict: false }
    }

    pub(crate) fn point(degrees: FlatPoint) -> Result<SphereShape> {
        Ok(SphereShape::of(vec![SpherePart::point(degrees)?]))
    }

    pub(crate) fn cap(center: FlatPoint, radius: f64) -> Result<SphereShape> {
        let center = SpherePoint::new(center)?;
        let radius = Angle::from_radians(radius.min(std::f64::consts::PI));
        Ok(SphereShape::of(vec![SpherePart::Cap(Cap::from_center_angle(center.at, radius))]))
    }

    /// Creates a big polygon, whose interior is to the left of its ring and may exceed a
    /// hemisphere.
    pub(crate) fn strict_polygon(
        rings: &[Vec<FlatPoint>],
        budget: &GeometryBudget,
    ) -> Result<SphereShape> {
        let [border] = rings else {
            return Err(GeometryError::new("Only one simple loop is allowed in a big polygon"));
        };
        let polygon = catch_panic(|| Polygon::new(ring(border, budget)?, Vec::new(), budget))?;
        Ok(SphereShape { parts: vec![SpherePart::Polygon(Box::new(polygon))], is_strict: true })
    }

    /// Returns whether this is a strict-winding (big) polygon. These are valid in queries, but
    /// stored ones are neither indexed nor matched.
    pub fn is_strict(&self) -> bool {
        self.is_strict
    }

    /// Returns whether the shape includes a polygon or cap, as `$geoWithin` requires.
    pub(crate) fn has_area(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, SpherePart::Polygon(_) | SpherePart::Cap(_)))
    }

    pub(crate) fn is_circle(&self) -> bool {
        matches!(self.parts.as_slice(), [SpherePart::Cap(_)])
    }

    pub(crate) fn as_point(&self) -> Option<FlatPoint> {
        match self.parts.as_slice() {
            [SpherePart::Point(point)] => Some(point.degrees),
            _ => None,
        }
    }

    pub(crate) fn into_parts(self) -> Vec<SpherePart> {
        self.parts
    }
}

impl SpherePart {
    pub(crate) fn point(degrees: FlatPoint) -> Result<SpherePart> {
        SpherePoint::new(degrees).map(SpherePart::Point)
    }

    pub(crate) fn line(points: &[FlatPoint], budget: &GeometryBudget) -> Result<SpherePart> {
        let vertices = vertices(points, budget)?;
        if vertices.len() < 2 {
            return Err(GeometryError::new(
                "GeoJSON LineString must have at least 2 different vertices",
            ));
        }

        let edges = vertices.windows(2).map(|ends| Edge::new(ends[0], ends[1]));
        Ok(SpherePart::Line(Box::new(EdgeTree::new(edges.collect()))))
    }

    /// Creates a polygon from an exterior ring and holes. The interior is the smaller side of the
    /// ring.
    pub(crate) fn polygon(rings: &[Vec<FlatPoint>], budget: &GeometryBudget) -> Result<SpherePart> {
        let Some((exterior, holes)) = rings.split_first() else {
            return Err(GeometryError::new("Polygon has no loops"));
        };

        let normalized = |points: &Vec<FlatPoint>| ring(points, budget)?.normalized(budget);
        let polygon = catch_panic(|| {
            let exterior = normalized(exterior)?;
            let holes = holes.iter().map(normalized).collect::<Result<_>>()?;
            Polygon::new(exterior, holes, budget)
        })?;
        Ok(SpherePart::Polygon(Box::new(polygon)))
    }
}

/// Converts points to S2 vertices, dropping consecutive duplicates. Rejects an edge between antipodal points, which
/// have no unique shortest path.
fn vertices(points: &[FlatPoint], budget: &GeometryBudget) -> Result<Vec<Point>> {
    let mut vertices = Vec::with_capacity(points.len());
    for point in points {
        budget.charge(VERTEX_COST)?;
        vertices.push(SpherePoint::new(*point)?.at);
    }
    vertices.dedup();

    if vertices.windows(2).any(|ends| ends[0] == Point(-ends[1].0)) {
        return Err(GeometryError::new("an edge cannot connect antipodal points"));
    }
    Ok(vertices)
}

/// Converts a closed ring, whose last point repeats the first.
fn ring(points: &[FlatPoint], budget: &GeometryBudget) -> Result<Ring> {
    let mut vertices = vertices(points, budget)?;
    if points.first() != points.last() {
        return Err(GeometryError::new("Loop is not closed"));
    }

    vertices.pop();
    if vertices.len() < 3 {
        return Err(GeometryError::new("Loop must have at least 3 different vertices"));
    }
    Ok(Ring(vertices))
}
