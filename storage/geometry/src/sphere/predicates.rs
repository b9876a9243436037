//! S2's predicates on a few points, each charged to the budget.
//!
//! They are exact. If floating-point arithmetic cannot decide, S2 repeats the computation with big integers, which takes
//! about a hundred times longer. These wrappers detect the same cases and charge for them.

use crate::{GeometryBudget, Result};
use s2rst::r2;
use s2rst::s2::edge_clipping::{
    FACE_CLIP_ERROR_UV_COORD, INTERSECTS_RECT_ERROR_UV_DIST, clip_to_padded_face,
    edge_intersects_rect,
};
use s2rst::s2::edge_crossings::{self, Crossing};
use s2rst::s2::predicates::MAX_DETERMINANT_ERROR;
use s2rst::s2::shape::Edge;
use s2rst::s2::wedge_relations::{WedgeRel, wedge_relation};
use s2rst::s2::{Cell, Point, point_measures};

/// The cost of testing on which side of a great circle two points are.
const SIDE_COST: usize = 2;

/// The cost of a predicate that floating-point arithmetic decides.
const INEXACT_COST: usize = 12;

/// The cost of one determinant or cross product in exact arithmetic.
const EXACT_COST: usize = 128;

/// S2 may compute exactly if a determinant or a squared cross product is smaller than this, whatever its operands.
const NEGLIGIBLE_PRODUCT: f64 = 1e-28;

/// The path of a ring through one of its vertices.
#[derive(Clone, Copy)]
pub(super) struct Corner {
    pub(super) before: Point,
    pub(super) vertex: Point,
    pub(super) after: Point,
}

impl Corner {
    pub(super) fn reversed(self) -> Corner {
        Corner { before: self.after, vertex: self.vertex, after: self.before }
    }

    /// Returns the change of direction in radians, which is positive for a left turn.
    pub(super) fn turn_angle(self, budget: &GeometryBudget) -> Result<f64> {
        let Corner { before, vertex, after } = self;
        budget.charge(INEXACT_COST + orientation_cost(before, vertex, after))?;
        Ok(point_measures::turn_angle(before, vertex, after).radians())
    }

    /// Returns whether the vertex counts as a point on the left side. S2 assigns each vertex to one side.
    pub(super) fn is_vertex_on_left(self, budget: &GeometryBudget) -> Result<bool> {
        let Corner { before, vertex, after } = self;
        let axis = vertex.reference_dir();
        let axis_cost =
            orientation_cost(before, vertex, axis) + orientation_cost(axis, vertex, after);
        budget.charge(INEXACT_COST + axis_cost + orientation_cost(before, vertex, after))?;
        Ok(edge_crossings::angle_contains_vertex(before, vertex, after))
    }

    /// Returns whether two paths through the same vertex cross there.
    pub(super) fn crosses(self, other: Corner, budget: &GeometryBudget) -> Result<bool> {
        debug_assert!(self.vertex == other.vertex);
        budget.charge(8 * EXACT_COST)?;

        let overlaps = |other: Corner| {
            wedge_relation(self.before, self.vertex, self.after, other.before, other.after)
                == WedgeRel::ProperlyOverlaps
        };
        Ok(overlaps(other) && overlaps(other.reversed()))
    }
}

/// Returns `Cross` if the edges cross between their ends, and `MaybeCross` if they have a common vertex.
pub(super) fn crossing(one: Edge, other: Edge, budget: &GeometryBudget) -> Result<Crossing> {
    if is_clearly_on_one_side(one, other) {
        budget.charge(SIDE_COST)?;
        return Ok(Crossing::DoNotCross);
    }

    let side_costs = |edge: Edge, ends: Edge| {
        orientation_cost(edge.v0, edge.v1, ends.v0) + orientation_cost(edge.v0, edge.v1, ends.v1)
    };
    budget.charge(INEXACT_COST + side_costs(one, other) + side_costs(other, one))?;
    Ok(edge_crossings::crossing_sign(one.v0, one.v1, other.v0, other.v1))
}

/// Returns whether a path changes sides at an edge of a boundary. The result is consistent with
/// [`Corner::is_vertex_on_left`] if they have a common vertex.
pub(super) fn changes_side(path: Edge, edge: Edge, budget: &GeometryBudget) -> Result<bool> {
    Ok(match crossing(path, edge, budget)? {
        Crossing::Cross => true,
        Crossing::DoNotCross => false,
        // The charge for a common vertex includes this test.
        Crossing::MaybeCross => edge_crossings::vertex_crossing(path.v0, path.v1, edge.v0, edge.v1),
    })
}

/// Returns whether an edge meets a cell, or misses it by no more than the rounding error.
pub(super) fn meets_cell(edge: Edge, cell: &Cell, budget: &GeometryBudget) -> Result<bool> {
    const ERROR_MAX: f64 = FACE_CLIP_ERROR_UV_COORD + INTERSECTS_RECT_ERROR_UV_DIST;

    let is_degenerate = edge.v0.0.cross(edge.v1.0).norm2() < NEGLIGIBLE_PRODUCT;
    budget.charge(INEXACT_COST + usize::from(is_degenerate) * EXACT_COST)?;

    let rectangle = cell.bound_uv().expanded(r2::Point::new(ERROR_MAX, ERROR_MAX));
    let clipped = clip_to_padded_face(edge.v0, edge.v1, cell.face(), ERROR_MAX);
    Ok(clipped.is_some_and(|(from, to)| edge_intersects_rect(from, to, rectangle)))
}

/// Returns whether floating-point arithmetic proves that `other` does not touch the great circle through `edge`.
fn is_clearly_on_one_side(edge: Edge, other: Edge) -> bool {
    let normal = edge.v0.0.cross(edge.v1.0);
    let (first, second) = (normal.dot(other.v0.0), normal.dot(other.v1.0));
    first.min(second) > MAX_DETERMINANT_ERROR || first.max(second) < -MAX_DETERMINANT_ERROR
}

/// Returns the extra cost of finding the orientation of three points, if they are nearly collinear or coincident.
fn orientation_cost(a: Point, b: Point, c: Point) -> usize {
    // This is over twice the error bound of S2's `stable_sign`, which decides all other cases.
    const RELATIVE_ERROR: f64 = 8.0 * f64::EPSILON;

    let (to_a, to_b) = (a.0 - c.0, b.0 - c.0);
    let determinant = to_a.cross(to_b).dot(c.0);
    let error = RELATIVE_ERROR * (to_a.norm2() * to_b.norm2()).sqrt() + NEGLIGIBLE_PRODUCT;
    usize::from(determinant.abs() <= error) * EXACT_COST
}
