//! Spherical shapes: validates geometries and converts them to S2 types.

mod covering;
mod edge_position;
mod relation;

use crate::budget::FEW_EDGES;
use crate::point::out_of_bounds;
use crate::{FlatPoint, GeometryError, Result, catch_panic};
use s2rst::s1::Angle;
use s2rst::s2::crossing_edge_query::CrossingType;
use s2rst::s2::polyline::Polyline;
use s2rst::s2::shape_util::{find_self_intersection, visit_crossing_edge_pairs};
use s2rst::s2::{Cap, LatLng, Loop, Point, Polygon};
use std::ops::ControlFlow;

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
    Line(Polyline),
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

        // S2's exact arithmetic takes thousands of times longer for coordinates such as 1e-300.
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
    pub(crate) fn strict_polygon(rings: &[Vec<FlatPoint>]) -> Result<SphereShape> {
        let [border] = rings else {
            return Err(GeometryError::new("Only one simple loop is allowed in a big polygon"));
        };
        let polygon = checked(vec![ring(border)?])?;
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

    pub(crate) fn count_lines_and_polygons(&self) -> usize {
        self.parts.iter().filter(|part| !matches!(part, SpherePart::Point(_))).count()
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

    pub(crate) fn line(points: &[FlatPoint]) -> Result<SpherePart> {
        let vertices = vertices(points)?;
        if vertices.len() < 2 {
            return Err(GeometryError::new(
                "GeoJSON LineString must have at least 2 different vertices",
            ));
        }
        check_edges(vertices.iter().zip(vertices.iter().skip(1)))?;
        Ok(SpherePart::Line(Polyline::new(vertices)))
    }

    /// Creates a polygon from an exterior ring and holes. The interior is the smaller side of the
    /// ring.
    pub(crate) fn polygon(rings: &[Vec<FlatPoint>]) -> Result<SpherePart> {
        let loops = rings.iter().map(|points| {
            let mut ring = ring(points)?;
            ring.normalize();
            Ok(ring)
        });
        let loops = loops.collect::<Result<Vec<Loop>>>()?;
        if let Some((border, holes)) = loops.split_first()
            && !holes.iter().all(|hole| border.contains_nested(hole))
        {
            return Err(GeometryError::new(
                "Secondary loops not contained by first exterior loop - secondary loops must be holes",
            ));
        }
        checked(loops).map(|polygon| SpherePart::Polygon(Box::new(polygon)))
    }
}

/// Converts points to S2 vertices, dropping consecutive duplicates.
fn vertices(points: &[FlatPoint]) -> Result<Vec<Point>> {
    let mut vertices = Vec::with_capacity(points.len());
    for point in points {
        vertices.push(SpherePoint::new(*point)?.at);
    }
    vertices.dedup();
    Ok(vertices)
}

/// Validates a closed ring and converts it to an S2 loop.
fn ring(points: &[FlatPoint]) -> Result<Loop> {
    let mut vertices = vertices(points)?;
    if points.first() != points.last() {
        return Err(GeometryError::new("Loop is not closed"));
    }
    vertices.pop();
    if vertices.len() < 3 {
        return Err(GeometryError::new("Loop must have at least 3 different vertices"));
    }
    check_edges(vertices.iter().zip(vertices.iter().cycle().skip(1)))?;
    catch_panic(|| Loop::new(vertices)).ok_or_else(invalid)
}

/// Rejects edges between antipodal points, which have no unique shortest path.
fn check_edges<'v>(mut edges: impl Iterator<Item = (&'v Point, &'v Point)>) -> Result<()> {
    match edges.any(|(from, to)| *from == Point(-to.0)) {
        true => Err(GeometryError::new("an edge cannot connect antipodal points")),
        false => Ok(()),
    }
}

/// Builds a polygon, rejecting rings that cross or share an edge.
fn checked(loops: Vec<Loop>) -> Result<Polygon> {
    let polygon = catch_panic(|| Polygon::from_loops(loops)).ok_or_else(invalid)?;
    if catch_panic(|| has_excessive_crossings(&polygon)) != Some(false) {
        return Err(GeometryError::new("Polygon isn't valid: its edges cross"));
    }
    match catch_panic(|| find_self_intersection(polygon.shape_index())) {
        Some(None) => Ok(polygon),
        Some(Some(error)) => Err(GeometryError::new(format!("Polygon isn't valid: {error}"))),
        None => Err(invalid()),
    }
}

/// Returns whether a polygon has far more pairs of touching edges than a valid one can.
/// `find_self_intersection` collects all such pairs before examining any, which takes quadratic
/// memory.
fn has_excessive_crossings(polygon: &Polygon) -> bool {
    let index = polygon.shape_index();
    let edges = index.num_edges();
    if edges <= FEW_EDGES {
        return false;
    }
    let mut pairs = 0_usize;
    let flow = visit_crossing_edge_pairs(index, CrossingType::All, &mut |_, _, is_interior| {
        pairs += 1;
        let is_excessive = is_interior || pairs > 4 * edges + FEW_EDGES * FEW_EDGES;
        if is_excessive { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    flow.is_break()
}

fn invalid() -> GeometryError {
    GeometryError::new("Polygon isn't valid")
}
