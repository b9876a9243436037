//! Polygons on the sphere: their validation, and the test whether they contain a point.
//!
//! A point is inside if a path from a reference point outside crosses the boundary an odd number of times (the
//! crossing number algorithm). S2's predicates assign each point of the boundary to exactly one side.

use super::edge_tree::EdgeTree;
use super::predicates::{Corner, changes_side, crossing};
use crate::{GeometryBudget, GeometryError, Result};
use s2rst::s2::edge_crossings::Crossing;
use s2rst::s2::shape::Edge;
use s2rst::s2::{Cap, CellId, Point};
use std::ops::Range;

/// A bound on the rounding error of one turn angle, from S2's `GetCurvatureMaxError`.
const TURN_ANGLE_ERROR: f64 = 11.25 * f64::EPSILON;

/// A closed chain of at least three vertices, whose interior is on its left. Consecutive vertices differ.
pub(super) struct Ring(pub(super) Vec<Point>);

impl Ring {
    /// Reverses the ring if its interior exceeds a hemisphere.
    pub(super) fn normalized(mut self, budget: &GeometryBudget) -> Result<Ring> {
        // By the Gauss-Bonnet theorem, the area is 2π minus the sum of the turn angles.
        let mut total_turn = 0.0;
        for number in 0..self.0.len() {
            total_turn += self.corner(number).turn_angle(budget)?;
        }

        if total_turn < -TURN_ANGLE_ERROR * self.0.len() as f64 {
            self.0.reverse();
        }
        Ok(self)
    }

    fn corner(&self, number: usize) -> Corner {
        let vertex = |offset: usize| self.0[(number + offset) % self.0.len()];
        Corner { before: vertex(0), vertex: vertex(1), after: vertex(2) }
    }

    fn edges(&self) -> impl Iterator<Item = Edge> {
        self.0.iter().zip(self.0.iter().cycle().skip(1)).map(|(from, to)| Edge::new(*from, *to))
    }

    /// Tests a point against all edges.
    fn contains(&self, point: Point, budget: &GeometryBudget) -> Result<bool> {
        let start = self.corner(0);
        let mut is_inside = start.is_vertex_on_left(budget)?;
        for path in paths(start.vertex, point) {
            for edge in self.edges() {
                is_inside ^= changes_side(path, edge, budget)?;
            }
        }
        Ok(is_inside)
    }
}

/// A valid polygon. Its interior is on the left of each edge.
#[derive(Debug)]
pub(crate) struct Polygon {
    /// The edges of the exterior ring, followed by those of each hole.
    boundary: EdgeTree,
    /// The numbers of each ring's edges.
    rings: Vec<Range<usize>>,
    reference: Point,
    contains_reference: bool,
    cap: Cap,
}

impl Polygon {
    /// Returns the interior of `exterior` without the interiors of the `holes`. Fails if the rings cross or share an
    /// edge, or if a hole is not in the remaining interior.
    pub(super) fn new(
        exterior: Ring,
        mut holes: Vec<Ring>,
        budget: &GeometryBudget,
    ) -> Result<Polygon> {
        // Cell ids follow a Hilbert curve, so nearby holes share nodes of the tree.
        holes.sort_by_cached_key(|hole| CellId::from_point(&hole.0[0]));

        let mut edges = Vec::from_iter(exterior.edges());
        let mut rings = Vec::with_capacity(1 + holes.len());
        rings.push(0..edges.len());
        for hole in &holes {
            let first = edges.len();
            edges.extend(hole.edges().map(|edge| Edge::new(edge.v1, edge.v0)));
            edges[first..].reverse();
            rings.push(first..edges.len());
        }
        let boundary = EdgeTree::new(edges);

        // A central reference point keeps the paths to other points short.
        let reference = boundary.cap().center();
        let mut contains_reference = exterior.contains(reference, budget)?;
        for hole in &holes {
            contains_reference ^= hole.contains(reference, budget)?;
        }

        let mut polygon =
            Polygon { boundary, rings, reference, contains_reference, cap: Cap::full() };
        polygon.check_edges(budget)?;
        polygon.check_holes(budget)?;

        // All points outside the boundary's cap are on the same side.
        if !polygon.contains(Point(-reference.0), budget)? {
            polygon.cap = polygon.boundary.cap();
        }
        Ok(polygon)
    }

    pub(super) fn boundary(&self) -> &EdgeTree {
        &self.boundary
    }

    /// Returns a cap that contains the polygon, and the leaf cells that it meets.
    pub(super) fn cap(&self) -> Cap {
        self.cap
    }

    pub(super) fn contains(&self, point: Point, budget: &GeometryBudget) -> Result<bool> {
        if !self.cap.contains_point(point) {
            return Ok(false);
        }

        let mut is_inside = self.contains_reference;
        for path in paths(self.reference, point) {
            self.boundary.any_along(path, budget, |_, edge| {
                is_inside ^= changes_side(path, edge, budget)?;
                Ok(false)
            })?;
        }
        Ok(is_inside)
    }

    /// Fails if two edges cross or are the same, or if a ring passes through a vertex twice.
    fn check_edges(&self, budget: &GeometryBudget) -> Result<()> {
        for (number, edge) in self.boundary.edges().iter().copied().enumerate() {
            self.boundary.any_along(edge, budget, |other_number, other| {
                if other_number <= number {
                    return Ok(false);
                }

                if edge.v1 == other.v1 {
                    self.check_common_vertex(number, other_number, budget)?;
                } else if !have_common_vertex(edge, other)
                    && crossing(edge, other, budget)? == Crossing::Cross
                {
                    return Err(invalid("its edges cross"));
                }
                Ok(false)
            })?;
        }
        Ok(())
    }

    /// Checks two edges that end in the same vertex. Different rings may touch there.
    fn check_common_vertex(&self, one: usize, other: usize, budget: &GeometryBudget) -> Result<()> {
        if self.ring_of(one).contains(&other) {
            return Err(invalid("a loop has duplicate vertices"));
        }

        let (one, other) = (self.corner_after(one), self.corner_after(other));
        if one.before == other.before || one.before == other.after {
            return Err(invalid("two loops share an edge"));
        }
        if one.crosses(other, budget)? {
            return Err(invalid("two loops cross at a vertex"));
        }
        Ok(())
    }

    /// Fails unless each hole lies in the area that the other rings enclose. The rings do not cross, so one edge of a
    /// hole decides that.
    fn check_holes(&self, budget: &GeometryBudget) -> Result<()> {
        for hole in &self.rings[1..] {
            let corner = self.corner_after(hole.start);
            let is_vertex_in_hole = corner.reversed().is_vertex_on_left(budget)?;
            let mut is_enclosed = self.contains(corner.vertex, budget)? ^ is_vertex_in_hole;

            // The vertex may also belong to other rings, whose side the edge can leave.
            let path = Edge::new(corner.vertex, corner.after);
            self.boundary.any_along(path, budget, |number, edge| {
                if !hole.contains(&number) && (edge.v0 == path.v0 || edge.v1 == path.v0) {
                    is_enclosed ^= changes_side(path, edge, budget)?;
                }
                Ok(false)
            })?;

            if !is_enclosed {
                return Err(GeometryError::new(
                    "Secondary loops not contained by first exterior loop - secondary loops must be holes, and cannot be nested",
                ));
            }
        }
        Ok(())
    }

    fn ring_of(&self, edge: usize) -> &Range<usize> {
        &self.rings[self.rings.partition_point(|ring| ring.end <= edge)]
    }

    fn corner_after(&self, edge: usize) -> Corner {
        let ring = self.ring_of(edge);
        let next = if edge + 1 == ring.end { ring.start } else { edge + 1 };
        let edges = self.boundary.edges();
        Corner { before: edges[edge].v0, vertex: edges[edge].v1, after: edges[next].v1 }
    }
}

/// Returns the edges of a path between two points. One edge cannot connect antipodal points, so a long path has two.
fn paths(from: Point, to: Point) -> impl Iterator<Item = Edge> {
    let is_long = from.0.dot(to.0) < -0.5;
    let turn = is_long.then(|| Point(from.0.ortho()));
    let first = turn.map(|turn| Edge::new(from, turn));
    let last = Edge::new(first.map_or(from, |first| first.v1), to);
    first.into_iter().chain([last])
}

fn have_common_vertex(one: Edge, other: Edge) -> bool {
    [one.v0, one.v1].iter().any(|vertex| *vertex == other.v0 || *vertex == other.v1)
}

fn invalid(reason: &str) -> GeometryError {
    GeometryError::new(format!("Polygon isn't valid: {reason}"))
}

#[cfg(test)]
mod tests;
