//! Compares a polygon with a line or another polygon, one edge at a time.

use super::edge_tree::EdgeTree;
use super::polygon::Polygon;
use super::predicates::{changes_side, crossing};
use crate::{GeometryBudget, Result};
use s2rst::s2::Cap;
use s2rst::s2::edge_crossings::Crossing;
use s2rst::s2::shape::Edge;

/// Where an edge lies relative to a polygon.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EdgePosition {
    /// In the interior, except perhaps for its ends.
    Inside,
    Outside,
    /// Outside, except for an end that is a vertex of the polygon.
    Touching,
    /// Partly inside, and partly outside.
    Crossing,
    /// It is one of the polygon's edges, which have the interior on their left.
    Shared,
    Reversed,
}

use EdgePosition::{Inside, Outside, Reversed, Shared, Touching};

/// The line may run along the polygon's boundary.
pub(super) fn contains_line(
    polygon: &Polygon,
    line: &EdgeTree,
    budget: &GeometryBudget,
) -> Result<bool> {
    are_all_edges(line, &[Inside, Shared, Reversed], polygon, budget)
}

/// A common vertex is an intersection.
pub(super) fn intersects_line(
    polygon: &Polygon,
    line: &EdgeTree,
    budget: &GeometryBudget,
) -> Result<bool> {
    Ok(!are_all_edges(line, &[Outside], polygon, budget)?)
}

pub(super) fn contains_polygon(
    outer: &Polygon,
    inner: &Polygon,
    budget: &GeometryBudget,
) -> Result<bool> {
    // The second test finds a hole of `outer` within `inner`.
    Ok(are_all_edges(inner.boundary(), &[Inside, Shared], outer, budget)?
        && are_all_edges(outer.boundary(), &[Outside, Touching, Shared], inner, budget)?)
}

/// Polygons that have only boundary points in common do not intersect.
pub(super) fn intersects_polygon(
    one: &Polygon,
    another: &Polygon,
    budget: &GeometryBudget,
) -> Result<bool> {
    let apart = [Outside, Touching, Reversed];
    let are_apart = are_all_edges(one.boundary(), &apart, another, budget)?
        && are_all_edges(another.boundary(), &apart, one, budget)?;
    Ok(!are_apart)
}

/// Returns whether each of the `edges` has one of the `allowed` positions relative to `polygon`.
fn are_all_edges(
    edges: &EdgeTree,
    allowed: &[EdgePosition],
    polygon: &Polygon,
    budget: &GeometryBudget,
) -> Result<bool> {
    let doubtful_area = if allowed.contains(&Outside) { polygon.cap() } else { Cap::full() };
    // The end of the previous edge, if that edge was allowed and met none of the polygon's.
    let mut clear_end = None;

    let has_forbidden = edges.any_within(doubtful_area, budget, |_, edge| {
        let met = edges_met(edge, polygon, budget)?;
        let has_same_position = met.is_empty() && clear_end == Some(edge.v0);
        clear_end = met.is_empty().then_some(edge.v1);

        Ok(!has_same_position && !allowed.contains(&position(edge, &met, polygon, budget)?))
    })?;
    Ok(!has_forbidden)
}

/// Returns the polygon's edges that cross `edge` or share a vertex with it.
fn edges_met(edge: Edge, polygon: &Polygon, budget: &GeometryBudget) -> Result<Vec<Edge>> {
    let mut met = Vec::new();
    polygon.boundary().any_along(edge, budget, |_, other| {
        if crossing(edge, other, budget)? != Crossing::DoNotCross {
            met.push(other);
        }
        Ok(false)
    })?;
    Ok(met)
}

fn position(
    edge: Edge,
    met: &[Edge],
    polygon: &Polygon,
    budget: &GeometryBudget,
) -> Result<EdgePosition> {
    // S2 assigns each vertex of a polygon to one side of its boundary. The edge leaves that side if it "crosses" an
    // odd number of the edges at this vertex.
    let mut is_inside = polygon.contains(edge.v0, budget)?;
    for other in met.iter().copied() {
        if other == edge {
            return Ok(Shared);
        }
        if other == Edge::new(edge.v1, edge.v0) {
            return Ok(Reversed);
        }
        if crossing(edge, other, budget)? == Crossing::Cross {
            return Ok(EdgePosition::Crossing);
        }
        if other.v0 == edge.v0 || other.v1 == edge.v0 {
            is_inside ^= changes_side(edge, other, budget)?;
        }
    }

    Ok(match (is_inside, met.is_empty()) {
        (true, _) => Inside,
        (false, true) => Outside,
        (false, false) => Touching,
    })
}
